package disk

import "bytes"

// LaterVersion returns the version of data that begins with a later version of magic, else 0. The
// last byte of magic is its version, a digit. A later version may have any length and checksum.
//
// intact checks a copy of b that has the known version byte restored. If it passes, only the version
// byte differs from what was written, so b is damaged and not a later version.
func LaterVersion(b []byte, magic string, intact func([]byte) bool) int {
	at := len(magic) - 1
	if len(b) <= at || string(b[:at]) != magic[:at] || b[at] <= magic[at] || b[at] > '9' {
		return 0
	}
	known := bytes.Clone(b)
	if known[at] = magic[at]; intact(known) {
		return 0
	}
	return int(b[at] - '0')
}

// LaterFact is LaterVersion for a fact (see EncodeFact).
func LaterFact(magic [4]byte, b []byte) int {
	return LaterVersion(b, string(magic[:]), func(known []byte) bool {
		_, ok := DecodeFact(magic, known)
		return ok
	})
}
