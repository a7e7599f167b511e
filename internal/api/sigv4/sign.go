package sigv4

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Signer is an access key with the scope that it signs for. Narad only verifies signatures; signing
// serves the tests and benchmarks of the packages that do.
type Signer struct {
	KeyID, Secret string
	Region        string // "" = us-east-1
	Service       string // "" = sqs
}

// Sign sets X-Amz-Date and Authorization on a request that will be sent with body. It signs Host,
// Content-Type and every X-Amz- header. A query that cannot be decoded gets an empty signature.
func Sign(r *http.Request, body []byte, by Signer, now time.Time) {
	r.Header.Set("X-Amz-Date", stamp(now))
	s := by.begin(r, now)
	r.Header.Set("Authorization", Algorithm+" Credential="+s.KeyID+"/"+s.scope+", SignedHeaders="+s.headers+", Signature="+by.finish(&s, r, body))
}

// Presign is like Sign, but adds the signature to the query. It is good until now plus expires.
func Presign(r *http.Request, body []byte, by Signer, now time.Time, expires time.Duration) {
	s := by.begin(r, now)
	if r.URL.RawQuery != "" {
		r.URL.RawQuery += "&"
	}
	r.URL.RawQuery += url.Values{
		"X-Amz-Algorithm": {Algorithm}, "X-Amz-Credential": {s.KeyID + "/" + s.scope}, "X-Amz-Date": {s.date},
		"X-Amz-Expires": {strconv.Itoa(int(expires / time.Second))}, "X-Amz-SignedHeaders": {s.headers},
	}.Encode()
	r.URL.RawQuery += "&X-Amz-Signature=" + by.finish(&s, r, body)
}

// begin chooses the scope and the headers to sign.
func (by Signer) begin(r *http.Request, now time.Time) Signature {
	r.Host = cmp.Or(r.Host, r.URL.Host)
	names := []string{"host"}
	for name := range r.Header {
		if name == "Content-Type" || strings.HasPrefix(name, "X-Amz-") {
			names = append(names, strings.ToLower(name))
		}
	}
	slices.Sort(names)
	date := stamp(now)
	scope := date[:dayLength] + "/" + cmp.Or(by.Region, "us-east-1") + "/" + cmp.Or(by.Service, "sqs") + "/" + terminator
	return Signature{KeyID: by.KeyID, scope: scope, date: date, headers: strings.Join(names, ";")}
}

func (by Signer) finish(s *Signature, r *http.Request, body []byte) string {
	signature, _ := s.compute(deriveKey(by.Secret, s.scope), r, body)
	return string(signature)
}
