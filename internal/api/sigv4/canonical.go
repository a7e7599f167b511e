package sigv4

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
)

// canonicalUsual is room for the canonical request of an SDK's call, which then needs no allocation.
const canonicalUsual = 1024

// signingKey signs the requests of one access key in one scope. It reuses its HMACs, because making
// one costs more than using it.
type signingKey struct{ macs sync.Pool } // of hash.Hash

// deriveKey hashes each part of the scope into the secret (SQS-12).
func deriveKey(secret, scope string) *signingKey {
	key := []byte("AWS4" + secret)
	for part := range strings.SplitSeq(scope, "/") {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(part))
		key = mac.Sum(nil)
	}
	return &signingKey{sync.Pool{New: func() any { return hmac.New(sha256.New, key) }}}
}

// sign returns the HMAC of text in hex. It overwrites text.
func (k *signingKey) sign(text []byte) []byte {
	mac := k.macs.Get().(hash.Hash)
	defer k.macs.Put(mac)
	mac.Reset()
	mac.Write(text)
	sum := mac.Sum(text[:0])
	return hex.AppendEncode(sum[len(sum):], sum)
}

// compute returns the signature that key gives the request, in hex (SQS-12).
func (s *Signature) compute(key *signingKey, r *http.Request, body []byte) ([]byte, error) {
	digest, err := hashCanonical(r, s.headers, body)
	if err != nil {
		return nil, err
	}
	text := make([]byte, 0, len(Algorithm)+len(s.date)+len(s.scope)+3+hex.EncodedLen(len(digest)))
	for _, line := range [...]string{Algorithm, s.date, s.scope} {
		text = append(append(text, line...), '\n')
	}
	return key.sign(hex.AppendEncode(text, digest[:])), nil
}

// hashCanonical returns the SHA-256 of the canonical request (SQS-11).
func hashCanonical(r *http.Request, signedHeaders string, body []byte) (digest [sha256.Size]byte, err error) {
	b := append(make([]byte, 0, canonicalUsual), r.Method...)
	b = appendEncoded(append(b, '\n'), rawPath(r), true)
	if b, err = appendQuery(append(b, '\n'), r.URL.RawQuery); err != nil {
		return digest, err
	}
	b = append(b, '\n')
	h := sha256.New()
	for name := range strings.SplitSeq(signedHeaders, ";") {
		h.Write(b) // line by line, because the list may name one large header many times
		b = appendHeader(b[:0], r, strings.ToLower(name))
	}
	b = append(append(b, '\n'), signedHeaders...)
	digest = sha256.Sum256(body)
	h.Write(hex.AppendEncode(append(b, '\n'), digest[:]))
	h.Sum(digest[:0])
	return digest, nil
}

// rawPath returns the path as it was on the wire.
func rawPath(r *http.Request) string {
	if path, _, _ := strings.Cut(r.RequestURI, "?"); strings.HasPrefix(path, "/") {
		return path
	}
	return cmp.Or(r.URL.EscapedPath(), "/") // a request in absolute form, or one that is yet to be sent
}

// appendQuery appends the canonical query. It decodes as a form is decoded, "+" to a space, so two
// queries with one signature also have one meaning.
func appendQuery(b []byte, query string) ([]byte, error) {
	type param struct{ name, value string }
	var params []param
	for pair := range strings.SplitSeq(query, "&") {
		rawName, rawValue, _ := strings.Cut(pair, "=")
		if pair == "" || rawName == "X-Amz-Signature" {
			continue
		}
		name, nameErr := url.QueryUnescape(rawName)
		value, valueErr := url.QueryUnescape(rawValue)
		if nameErr != nil || valueErr != nil {
			return nil, failf(Incomplete, "the signature cannot be checked, because the query has a %% without two hex digits after it")
		}
		params = append(params, param{encode(name), encode(value)})
	}
	slices.SortFunc(params, func(a, b param) int {
		return cmp.Or(strings.Compare(a.name, b.name), strings.Compare(a.value, b.value))
	})
	for i, p := range params {
		if i > 0 {
			b = append(b, '&')
		}
		b = append(append(append(b, p.name...), '='), p.value...)
	}
	return b, nil
}

func encode(s string) string { return string(appendEncoded(nil, s, false)) }

// appendEncoded percent-encodes all but the unreserved characters of RFC 3986 and, in a path, "/".
func appendEncoded(b []byte, s string, path bool) []byte {
	const digits = "0123456789ABCDEF"
	for i := range len(s) {
		switch c := s[i]; {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '-', c == '_', c == '.', c == '~', path && c == '/':
			b = append(b, c)
		default:
			b = append(b, '%', digits[c>>4], digits[c&15])
		}
	}
	return b
}

// appendHeader appends the canonical line of a header. An absent header counts as empty, because some
// HTTP libraries drop the empty headers that an SDK has signed.
func appendHeader(b []byte, r *http.Request, name string) []byte {
	b = append(append(b, name...), ':')
	if name == "host" { // net/http keeps it out of the map
		return append(appendTrimmed(b, r.Host), '\n')
	}
	for i, value := range headerValues(r, name) {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendTrimmed(b, value)
	}
	return append(b, '\n')
}

// headerValues returns the values of any header but Host. The name is in lower case.
func headerValues(r *http.Request, name string) []string {
	switch name {
	case "transfer-encoding": // net/http keeps it out of the map
		return r.TransferEncoding
	case "content-type": // these three spare the usual request the allocation of a key
		return r.Header["Content-Type"]
	case "x-amz-date":
		return r.Header["X-Amz-Date"]
	case "x-amz-target":
		return r.Header["X-Amz-Target"]
	}
	return r.Header.Values(name)
}

// appendTrimmed appends a header's value without white space around it, and with one space for each run of spaces.
func appendTrimmed(b []byte, value string) []byte {
	value = strings.Trim(value, " \t")
	for i := range len(value) {
		if value[i] != ' ' || value[i-1] != ' ' {
			b = append(b, value[i])
		}
	}
	return b
}
