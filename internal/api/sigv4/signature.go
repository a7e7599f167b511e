// Package sigv4 reads and verifies AWS Signature Version 4, in a header or presigned in the query.
//
// Verification has two steps, so that a server can reject most bad requests without reading their
// bodies. Parse needs only the request line and the headers, and checks the form, the scope and the
// date. Signature.Verify needs the body and the secret.
//
// No error repeats the access key id, the signature or the query. A client that has swapped its id
// and its secret sends the secret as the id, and a presigned query is itself a credential.
package sigv4

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// Algorithm is the only signing algorithm, and the scheme of the Authorization header.
const Algorithm = "AWS4-HMAC-SHA256"

const (
	// skewMax is how far a signature's date may be from the node's clock (SQS-14).
	skewMax = 15 * time.Minute
	// expiresMax is the longest life of a presigned request (SQS-10).
	expiresMax = 7 * 24 * time.Hour
	// signedHeadersMax bounds the work of verifying one request. SDKs sign about ten headers.
	signedHeadersMax = 64
	// quotedMax is how many characters of a client's text an error repeats.
	quotedMax = 200
)

const (
	terminator = "aws4_request"
	timeLayout = "20060102T150405Z"
	dayLength  = len("20060102")
)

// Fault is the kind of an Error.
type Fault int

// The faults.
const (
	Missing    Fault = iota + 1 // the request has no signature
	Incomplete                  // the signature cannot be read
	Mismatch                    // the signature, its scope or its date is wrong
)

// Error says why a signature was rejected. Its text is meant for the client.
type Error struct {
	Fault Fault
	Text  string
}

func (e *Error) Error() string { return e.Text }

func failf(fault Fault, format string, args ...any) error {
	return &Error{Fault: fault, Text: fmt.Sprintf(format, args...)}
}

// quote makes a client's text safe to repeat in an error.
func quote(s string) string { return fmt.Sprintf("%+.*q", quotedMax, s) }

// Signature is a request's claim to be signed with an access key. Its strings share memory with the request.
type Signature struct {
	KeyID string

	scope   string // <day>/<region>/<service>/aws4_request
	date    string // in timeLayout
	headers string // the names of the signed headers, joined by ";"
	hex     string
}

// fields are the parts of a signature as the client sent them.
type fields struct {
	credential, headers, signature, date string

	presigned          bool
	algorithm, expires string // of a presigned request only
}

// Parse reads the signature of a request for the given service, and checks all that needs neither the
// secret nor the body. A signature in the Authorization header wins over one in the query. Errors are *Error.
func Parse(r *http.Request, service string, now time.Time) (Signature, error) {
	f, err := readFields(r)
	if err != nil {
		return Signature{}, err
	}
	id, scope, _ := strings.Cut(f.credential, "/")
	if id == "" || strings.Count(scope, "/") != 3 || !strings.HasSuffix(scope, "/"+terminator) {
		return Signature{}, failf(Incomplete, "the credential must be <access key id>/<yyyymmdd>/<region>/%s/%s", service, terminator)
	}
	if err := checkSignedHeaders(r, f.headers); err != nil {
		return Signature{}, err
	}
	if err := f.checkDate(now); err != nil {
		return Signature{}, err
	}
	day, rest, _ := strings.Cut(scope, "/")
	_, rest, _ = strings.Cut(rest, "/") // any region will do
	switch signedFor, _, _ := strings.Cut(rest, "/"); {
	case day != f.date[:dayLength]:
		return Signature{}, failf(Mismatch, "the credential's date must be the day of X-Amz-Date, %s; check that the client uses UTC for both", f.date[:dayLength])
	case signedFor != service:
		return Signature{}, failf(Mismatch, "the request is signed for the service %s; it must be signed for %q", quote(signedFor), service)
	}
	return Signature{KeyID: id, scope: scope, date: f.date, headers: f.headers, hex: f.signature}, nil
}

// Present reports whether a request has a signature, well-formed or not.
func Present(r *http.Request) bool {
	f, _ := queryFields(r.URL.RawQuery)
	return f.presigned || strings.HasPrefix(r.Header.Get("Authorization"), "AWS")
}

func readFields(r *http.Request) (fields, error) {
	scheme, params, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if scheme == Algorithm {
		return headerFields(params, r.Header.Get("X-Amz-Date"))
	}
	f, err := queryFields(r.URL.RawQuery)
	switch {
	case f.presigned:
		return f, err
	case strings.HasPrefix(scheme, "AWS"):
		return f, failf(Incomplete, "the Authorization header must be %q followed by Credential, SignedHeaders and Signature", Algorithm)
	case strings.EqualFold(scheme, "Basic"):
		return f, failf(Missing, "the request is not signed, and a username and password are not accepted here; sign it with an access key (Signature Version 4)")
	}
	return f, failf(Missing, "the request is not signed; sign it with an access key (Signature Version 4), and check that no proxy drops the Authorization header")
}

// headerFields reads what follows the algorithm in an Authorization header.
func headerFields(params, date string) (fields, error) {
	f := fields{date: date}
	for param := range strings.SplitSeq(params, ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(param), "=")
		var field *string
		switch name {
		case "Credential":
			field = &f.credential
		case "SignedHeaders":
			field = &f.headers
		case "Signature":
			field = &f.signature
		}
		if field == nil || *field != "" {
			return f, errHeaderForm()
		}
		*field = value
	}
	if f.credential == "" || f.headers == "" || f.signature == "" {
		return f, errHeaderForm()
	}
	return f, nil
}

func errHeaderForm() error {
	return failf(Incomplete, "the Authorization header must have Credential, SignedHeaders and Signature, each once, separated by commas")
}

// queryFields reads a presigned query. The error counts only if the result says presigned.
func queryFields(query string) (f fields, err error) {
	for pair := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(pair, "=")
		var field *string
		switch name {
		case "X-Amz-Algorithm":
			field, f.presigned = &f.algorithm, true
		case "X-Amz-Credential":
			field, f.presigned = &f.credential, true
		case "X-Amz-Signature":
			field, f.presigned = &f.signature, true
		case "X-Amz-Date":
			field = &f.date
		case "X-Amz-Expires":
			field = &f.expires
		case "X-Amz-SignedHeaders":
			field = &f.headers
		default:
			continue
		}
		decoded, bad := url.QueryUnescape(value)
		if err == nil && (bad != nil || *field != "") {
			err = failf(Incomplete, "%s must be in the query once, percent-encoded", name)
		}
		*field = decoded
	}
	switch {
	case err != nil || !f.presigned:
	case f.algorithm != Algorithm:
		err = failf(Incomplete, "X-Amz-Algorithm must be %s", Algorithm)
	case f.credential == "" || f.headers == "" || f.signature == "":
		err = failf(Incomplete, "a presigned request must have X-Amz-Credential, X-Amz-SignedHeaders and X-Amz-Signature")
	}
	return f, err
}

// checkSignedHeaders makes sure that the signature covers the host and the action (SQS-13).
func checkSignedHeaders(r *http.Request, names string) error {
	if n := strings.Count(names, ";") + 1; n > signedHeadersMax {
		return failf(Incomplete, "%d headers are signed; at most %d may be", n, signedHeadersMax)
	}
	var host, target bool
	for name := range strings.SplitSeq(names, ";") {
		name = strings.ToLower(name)
		host = host || name == "host"
		target = target || name == "x-amz-target"
	}
	switch {
	case !host:
		return failf(Incomplete, "the signed headers must include host")
	case !target && r.Header["X-Amz-Target"] != nil:
		return failf(Incomplete, "the signed headers must include x-amz-target, because the request has that header")
	}
	return nil
}

// checkDate applies SQS-14. Some SDKs look for the first words of these errors before they correct their clock.
func (f *fields) checkDate(now time.Time) error {
	signed, err := time.Parse(timeLayout, f.date)
	if err != nil || len(f.date) != len(timeLayout) { // Parse also takes fractions of a second
		return failf(Incomplete, "X-Amz-Date must be the time of signing in UTC, as yyyymmddThhmmssZ")
	}
	life := skewMax
	if f.presigned {
		seconds, err := strconv.ParseUint(f.expires, 10, 32)
		if life = time.Duration(seconds) * time.Second; err != nil || life > expiresMax {
			return failf(Incomplete, "X-Amz-Expires must be a number of seconds, at most %d (7 days)", expiresMax/time.Second)
		}
	}
	const clocks = "the node's time, %s; check the clocks of the client and the node"
	switch {
	case signed.After(now.Add(skewMax)):
		return failf(Mismatch, "Signature not yet current: %s is more than 15 minutes after "+clocks, f.date, stamp(now))
	case !now.After(signed.Add(life)):
		return nil
	case f.presigned:
		return failf(Mismatch, "Signature expired: the presigned request was good until %s, and the node's time is %s; sign it again, or check the clocks of the signer and the node",
			stamp(signed.Add(life)), stamp(now))
	}
	return failf(Mismatch, "Signature expired: %s is more than 15 minutes before "+clocks, f.date, stamp(now))
}

func stamp(t time.Time) string { return t.UTC().Format(timeLayout) }
