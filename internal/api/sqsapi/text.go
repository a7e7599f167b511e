package sqsapi

import (
	"crypto/md5"
	"encoding/hex"
	"unicode/utf8"
)

// tokenMax is the length of the longest group, deduplication id or receive attempt id (SQS-57).
const tokenMax = 128

// isText reports whether s has only characters that a message may have, which are those of XML (SQS-50).
func isText[T ~string | ~[]byte](s T) bool { return firstNonText(s) < 0 }

// firstNonText returns the index of the first byte of s that does not begin such a character, or -1.
func firstNonText[T ~string | ~[]byte](s T) int {
	for i := 0; i < len(s); {
		if b := s[i]; b-' ' < utf8.RuneSelf-' ' || b == '\t' || b == '\n' || b == '\r' {
			for i++; len(s)-i >= 8 && plainASCII(s[i:i+8]); {
				i += 8
			}
			continue
		}
		var encoded [utf8.UTFMax]byte
		r, size := utf8.DecodeRune(encoded[:copy(encoded[:], s[i:])])
		if size == 1 || r == 0xFFFE || r == 0xFFFF { // size 1 is a control character, a surrogate or bad UTF-8
			return i
		}
		i += size
	}
	return -1
}

// plainASCII reports whether all of the 8 bytes of s are from 0x20 to 0x7F. A byte above that range has its
// high bit set, and the first byte below it gets that bit in the subtraction.
func plainASCII[T ~string | ~[]byte](s T) bool {
	_ = s[7]
	w := uint64(s[0]) | uint64(s[1])<<8 | uint64(s[2])<<16 | uint64(s[3])<<24 | uint64(s[4])<<32 | uint64(s[5])<<40 | uint64(s[6])<<48 | uint64(s[7])<<56
	return (w|(w-0x2020202020202020))&0x8080808080808080 == 0
}

// isToken reports whether s is 1 to tokenMax of the ASCII characters from ! to ~ (SQS-57).
func isToken[T ~string | ~[]byte](s T) bool {
	if len(s) == 0 || len(s) > tokenMax {
		return false
	}
	for i := range len(s) {
		if s[i] < '!' || s[i] > '~' {
			return false
		}
	}
	return true
}

// isWordCharacter reports whether r is one of A-Z a-z 0-9 _ -.
func isWordCharacter(r rune) bool {
	return 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '_' || r == '-'
}

// bodyDigest returns the digest of a message body (SQS-53).
func bodyDigest(body []byte) string {
	sum := md5.Sum(body)
	return hex.EncodeToString(sum[:])
}
