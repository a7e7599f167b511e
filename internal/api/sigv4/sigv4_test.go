package sigv4

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

var newYear = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// The golden requests were signed at newYear with the secret "secret". The first is the example of
// SQS-12, and botocore 1.29 signed the others.
const (
	goldenJSON = "POST / HTTP/1.1\nHost: localhost:7942\nContent-Type: application/x-amz-json-1.0\nContent-Length: 2\n" +
		"X-Amz-Date: 20260101T000000Z\nX-Amz-Target: AmazonSQS.ListQueues\n" +
		"Authorization: AWS4-HMAC-SHA256 Credential=AKID/20260101/us-east-1/sqs/aws4_request, SignedHeaders=content-type;host;x-amz-date;x-amz-target, " +
		"Signature=44b7ef28cfa83be86798c60ed10241c07b83258faba782dcbfc9ee2d676105b8\n\n{}"
	goldenForm = "POST /000000000000/jobs.fifo HTTP/1.1\nHost: localhost:7942\nContent-Type: application/x-www-form-urlencoded\nContent-Length: 21\n" +
		"X-Note:   a   b  \nX-Note: c\nX-Amz-Date: 20260101T000000Z\nX-Amz-Security-Token: tok/en=\n" +
		"Authorization: AWS4-HMAC-SHA256 Credential=AKID/20260101/eu-west-9/sqs/aws4_request, SignedHeaders=content-type;host;x-amz-date;x-amz-security-token;x-note, " +
		"Signature=c0051dec8cb254463a30737df2812ce4f4448585f71fee072c2ed9c96cdf563d\n\nAction=ReceiveMessage"
	goldenGet = "GET /000000000000/a%20b?Action=SendMessage&MessageBody=a+b%2Bc%2F%C3%A9~%2A%3D%26&A.10=x&A.1=&A=z&A-=y HTTP/1.1\nHost: localhost:7942\n" +
		"X-Amz-Date: 20260101T000000Z\n" +
		"Authorization: AWS4-HMAC-SHA256 Credential=AKID/20260101/us-east-1/sqs/aws4_request, SignedHeaders=host;x-amz-date, " +
		"Signature=d7a497a947ddcd9a5a2fc9ba405e829326314ef80c4c79b3c3a74008bd774d1e\n\n"
	goldenPresigned = "GET /?Action=ListQueues&QueueNamePrefix=a%20b&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=AKID%2F20260101%2Fus-east-1%2Fsqs%2Faws4_request" +
		"&X-Amz-Date=20260101T000000Z&X-Amz-Expires=3600&X-Amz-SignedHeaders=host" +
		"&X-Amz-Signature=309ba4cba6a8e0f047b9defe1222e7b36e69bbff79f97cb920526a43b57f4bd1 HTTP/1.1\nHost: localhost:7942\n\n"
)

var goldens = []string{goldenJSON, goldenForm, goldenGet, goldenPresigned}

// read parses a request as a server does.
func read(wire string) (*http.Request, []byte, error) {
	r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(wire)))
	if err != nil {
		return nil, nil, err
	}
	body, err := io.ReadAll(r.Body)
	return r, body, err
}

func check(r *http.Request, body []byte, secret string, now time.Time, cache *atomic.Value) error {
	s, err := Parse(r, "sqs", now)
	if err != nil {
		return err
	}
	return s.Verify(r, body, secret, cache)
}

func checkWire(t *testing.T, wire string, now time.Time) error {
	t.Helper()
	r, body, err := read(wire)
	if err != nil {
		t.Fatal(err)
	}
	return check(r, body, "secret", now, new(atomic.Value))
}

// expect checks that err has the fault and mentions the text. Fault 0 is success.
func expect(t *testing.T, err error, fault Fault, text string) {
	t.Helper()
	if e, _ := errors.AsType[*Error](err); (err == nil) != (fault == 0) || err != nil && (e == nil || e.Fault != fault || !strings.Contains(e.Text, text)) {
		t.Errorf("got %#v, want fault %d with %q", err, fault, text)
	}
}

func TestSQS12GoldenRequests(t *testing.T) {
	for _, wire := range goldens {
		expect(t, checkWire(t, wire, newYear), 0, "")
		r, body, _ := read(wire)
		expect(t, check(r, body, "secreT", newYear, new(atomic.Value)), Mismatch, "check the secret access key")
	}
}

func TestSQS10_SQS11ChangedRequests(t *testing.T) {
	const emptyDigest = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
	for _, tc := range []struct {
		name, wire, old, new string
		fault                Fault
		text                 string
	}{
		{"no spaces after commas", goldenJSON, ", ", ",", 0, ""},
		{"an unsigned header", goldenJSON, "Host:", "X-Forwarded-For: ::1\nHost:", 0, ""},
		{"a false digest is not read", goldenJSON, "Host:", "X-Amz-Content-Sha256: " + emptyDigest + "\nHost:", 0, ""},
		{"absolute form", goldenJSON, "POST / ", "POST http://localhost:7942 ", 0, ""},
		{"other spaces in a header", goldenForm, "a   b", "a b", 0, ""},
		{"repeats joined by a proxy", goldenForm, "  \nX-Note: c", ",c", 0, ""},
		{"another encoding of the query", goldenGet, "a+b%2Bc%2F%C3%A9~%2A", "%61%20b%2bc/%c3%a9%7E*", 0, ""},
		{"another order of the query", goldenGet, "A.10=x&A.1=", "A.1&&A.10=x", 0, ""},
		{"a proxy's password with a presigned query", goldenPresigned, "Host:", "Authorization: Basic YTpi\nHost:", 0, ""},

		{"method", goldenJSON, "POST", "PUT", Mismatch, "does not match"},
		{"host", goldenJSON, "localhost:7942", "localhost", Mismatch, `the host "localhost" and the path "/"`},
		{"path", goldenForm, "jobs.fifo", "jobs%2Efifo", Mismatch, `the path "/000000000000/jobs%2Efifo"`},
		{"body", goldenJSON, "{}", "[]", Mismatch, "does not match"},
		{"target", goldenJSON, "ListQueues", "PurgeQueue", Mismatch, "does not match"},
		{"a second target", goldenJSON, "Host:", "X-Amz-Target: AmazonSQS.PurgeQueue\nHost:", Mismatch, "does not match"},
		{"query", goldenJSON, "POST /", "POST /?a", Mismatch, "does not match"},
		{"a space for a plus", goldenGet, "%2B", "+", Mismatch, "does not match"},
		{"token", goldenForm, "tok/en", "tok/em", Mismatch, "does not match"},
		{"a dropped header", goldenForm, "X-Amz-Security-Token", "X-Other", Mismatch, `header "x-amz-security-token" did not arrive`},
		{"time", goldenJSON, "T000000Z", "T000001Z", Mismatch, "does not match"},
		{"region", goldenJSON, "us-east-1", "us-east-2", Mismatch, "does not match"},
		{"service", goldenJSON, "/sqs/", "/s3/", Mismatch, `service "s3"`},
		{"day", goldenJSON, "/20260101/", "/20251231/", Mismatch, "the day of X-Amz-Date"},
		{"last digit", goldenJSON, "05b8", "05b9", Mismatch, "does not match"},
		{"short signature", goldenJSON, "05b8", "", Mismatch, "does not match"},
		{"long signature", goldenJSON, "05b8", "05b800", Mismatch, "does not match"},
		{"life", goldenPresigned, "Expires=3600", "Expires=604800", Mismatch, "does not match"},
		{"a body under a presigned GET", goldenPresigned, "\n\n", "\nContent-Length: 1\nX-Amz-Content-Sha256: " + emptyDigest + "\n\nx", Mismatch, "does not match"},

		{"no signature", goldenJSON, "Authorization", "X-Other", Missing, "not signed"},
		{"a password", goldenJSON, "AWS4-HMAC-SHA256", "Basic", Missing, "password"},
		{"another algorithm", goldenJSON, "HMAC", "ECDSA", Incomplete, Algorithm},
		{"no credential", goldenJSON, "Credential=AKID/20260101/us-east-1/sqs/aws4_request, ", "", Incomplete, "Credential"},
		{"two signatures", goldenJSON, "Signature=", "Signature=1, Signature=", Incomplete, "each once"},
		{"an unknown part", goldenJSON, "Signature=", "X=1, Signature=", Incomplete, "each once"},
		{"no key id", goldenJSON, "AKID", "", Incomplete, "<access key id>"},
		{"no region", goldenJSON, "us-east-1/", "", Incomplete, "<region>"},
		{"terminator", goldenJSON, "aws4_request", "aws5_request", Incomplete, "aws4_request"},
		{"no date", goldenJSON, "X-Amz-Date:", "Date:", Incomplete, "X-Amz-Date"},
		{"a fraction of a second", goldenJSON, "000Z", "000.5Z", Incomplete, "X-Amz-Date"},
		{"host is not signed", goldenJSON, ";host", "", Incomplete, "include host"},
		{"the target is not signed", goldenGet, "Host:", "X-Amz-Target: AmazonSQS.PurgeQueue\nHost:", Incomplete, "x-amz-target"},
		{"a broken escape", goldenGet, "%26", "%2", Incomplete, "hex digits"},
		{"most signed headers", goldenGet, "host;", strings.Repeat("host;", signedHeadersMax-1), Mismatch, "does not match"},
		{"too many signed headers", goldenGet, "host;", strings.Repeat("host;", signedHeadersMax), Incomplete, "at most 64"},
		{"presigned: algorithm", goldenPresigned, "SHA256", "SHA1", Incomplete, "X-Amz-Algorithm"},
		{"presigned: no signature", goldenPresigned, "X-Amz-Signature", "Other", Incomplete, "X-Amz-Signature"},
		{"presigned: two lives", goldenPresigned, "?", "?X-Amz-Expires=9&", Incomplete, "X-Amz-Expires must be in the query once"},
		{"presigned: no life", goldenPresigned, "&X-Amz-Expires=3600", "", Incomplete, "X-Amz-Expires"},
		{"presigned: negative life", goldenPresigned, "=3600", "=-1", Incomplete, "X-Amz-Expires"},
		{"presigned: over 7 days", goldenPresigned, "=3600", "=604801", Incomplete, "7 days"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if !strings.Contains(tc.wire, tc.old) {
				t.Fatalf("the request has no %q", tc.old)
			}
			err := checkWire(t, strings.ReplaceAll(tc.wire, tc.old, tc.new), newYear)
			expect(t, err, tc.fault, tc.text)
			if text := fmt.Sprint(err); strings.Contains(text, "AKID") || strings.Contains(text, "44b7ef") || strings.Contains(text, "309ba4") {
				t.Errorf("the error repeats a credential: %s", text)
			}
		})
	}
}

func TestSQS14Dates(t *testing.T) {
	for _, tc := range []struct {
		wire  string
		age   time.Duration
		fault Fault
		text  string
	}{
		{goldenJSON, skewMax, 0, ""},
		{goldenJSON, skewMax + time.Second, Mismatch, "Signature expired: 20260101T000000Z is more than 15 minutes before the node's time, 20260101T001501Z; check the clocks"},
		{goldenJSON, -skewMax, 0, ""}, // the node is still in the day before
		{goldenJSON, -skewMax - time.Second, Mismatch, "Signature not yet current"},
		{goldenPresigned, time.Hour, 0, ""},
		{goldenPresigned, time.Hour + time.Second, Mismatch, "good until 20260101T010000Z"},
		{goldenPresigned, -skewMax, 0, ""},
		{goldenPresigned, -skewMax - time.Second, Mismatch, "Signature not yet current"},
	} {
		r, _, _ := read(tc.wire)
		_, err := Parse(r, "sqs", newYear.Add(tc.age).In(time.FixedZone("", 3600)))
		expect(t, err, tc.fault, tc.text)
	}
}

// net/http keeps Transfer-Encoding out of the header map, as it does Host.
func TestSQS13ChunkedRequest(t *testing.T) {
	r, _, err := read("POST / HTTP/1.1\nHost: a\nTransfer-Encoding: chunked\n\n0\r\n\r\n")
	if err != nil {
		t.Fatal(err)
	}
	if got := string(appendHeader(nil, r, "transfer-encoding")); got != "transfer-encoding:chunked\n" {
		t.Errorf("%q", got)
	}
}

func TestSignAndPresignMakeTheGoldenRequests(t *testing.T) {
	by := Signer{KeyID: "AKID", Secret: "secret"}
	want, body, _ := read(goldenJSON)
	r, _ := http.NewRequest("POST", "http://localhost:7942", nil)
	r.Header = http.Header{"Content-Type": {"application/x-amz-json-1.0"}, "X-Amz-Target": {"AmazonSQS.ListQueues"}}
	Sign(r, body, by, newYear)
	if got, want := r.Header.Get("Authorization"), want.Header.Get("Authorization"); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	want, _, _ = read(goldenPresigned)
	r, _ = http.NewRequest("GET", "http://localhost:7942/?Action=ListQueues&QueueNamePrefix=a%20b", nil)
	Presign(r, nil, by, newYear, time.Hour)
	if r.URL.RawQuery != want.URL.RawQuery {
		t.Errorf("got  %s\nwant %s", r.URL.RawQuery, want.URL.RawQuery)
	}
}

func signedIn(region, secret string) *http.Request {
	r, _ := http.NewRequest("GET", "http://localhost/", nil)
	Sign(r, nil, Signer{KeyID: "AKID", Secret: secret, Region: region}, newYear)
	return r
}

func cachedRegions(cache *atomic.Value) (regions string) {
	known, _ := cache.Load().([]cachedKey)
	for _, c := range known {
		regions += strings.Split(c.scope, "/")[1]
	}
	return regions
}

func TestCacheOfSigningKeys(t *testing.T) {
	var cache atomic.Value
	use := func(region, secret string, fault Fault, want string) {
		t.Helper()
		expect(t, check(signedIn(region, secret), nil, "secret", newYear, &cache), fault, "")
		if got := cachedRegions(&cache); got != want {
			t.Errorf("cached regions %q, want %q", got, want)
		}
	}
	const full = "abcdefgh"
	for i := range cachedScopesMax {
		use(full[i:i+1], "secret", 0, full[:i+1])
	}
	use("a", "secret", 0, full)
	use("a", "wrong", Mismatch, full)
	use("i", "wrong", Mismatch, full)
	use("i", "secret", 0, "bcdefghi")
	longest := strings.Repeat("r", cachedScopeMax-len("20260101//sqs/aws4_request"))
	use(longest+"r", "secret", 0, "bcdefghi")
	use(longest, "secret", 0, "cdefghi"+longest)

	// A cached key is not derived again.
	expect(t, check(signedIn("c", "secret"), nil, "not read", newYear, &cache), 0, "")
}

func TestCacheUnderConcurrentUse(t *testing.T) {
	var cache atomic.Value
	var wg sync.WaitGroup
	for g := range 4 {
		wg.Go(func() {
			for i := range 50 {
				expect(t, check(signedIn(fmt.Sprint((g+i)%10), "secret"), nil, "secret", newYear, &cache), 0, "")
			}
		})
	}
	wg.Wait()
	if got := cachedRegions(&cache); len(got) > cachedScopesMax {
		t.Errorf("cached regions %q", got)
	}
}

// FuzzVerify checks that no request panics, that errors are short and printable, that nothing passes
// under another secret, and that whatever is signed passes with its body and with no other.
func FuzzVerify(f *testing.F) {
	for _, wire := range goldens {
		f.Add(wire)
	}
	f.Fuzz(func(t *testing.T, wire string) {
		r, body, err := read(wire)
		if err != nil {
			return
		}
		err = check(r, body, "another secret", newYear, new(atomic.Value))
		e, ok := errors.AsType[*Error](err)
		if !ok || len(e.Text) > 40*quotedMax || strings.ContainsFunc(e.Text, func(c rune) bool { return c < ' ' || c > '~' }) {
			t.Fatalf("%#v", err)
		}
		Sign(r, body, Signer{KeyID: "AKID", Secret: "secret"}, newYear)
		err = check(r, body, "secret", newYear, new(atomic.Value))
		if e, _ := errors.AsType[*Error](err); e != nil && e.Fault != Incomplete { // a broken query, or too many headers
			t.Fatal(err)
		}
		if check(r, append(body, 0), "secret", newYear, new(atomic.Value)) == nil {
			t.Fatal("the signature fits another body")
		}
	})
}

func BenchmarkVerify(b *testing.B) {
	r, body, _ := read(goldenJSON)
	var cache atomic.Value
	b.ReportAllocs()
	for b.Loop() {
		if err := check(r, body, "secret", newYear, &cache); err != nil {
			b.Fatal(err)
		}
	}
}
