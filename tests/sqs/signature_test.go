package sqs

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"
)

// The harness signs with code of its own, so these checks compare two implementations.

// signList calls ListQueues, which needs no grant and no queue.
func (c *conn) signList(edits ...func(*request)) *response {
	c.Helper()
	return c.call("ListQueues", obj{"QueueNamePrefix": "a b+é/~*"}, edits...)
}

// signTamper changes a request after it is signed.
func signTamper(change func(*http.Request)) func(*request) {
	return func(r *request) { r.tamper = change }
}

// signReplace replaces text in the Authorization header and in the query.
func signReplace(old, new string) func(*request) {
	return signTamper(func(r *http.Request) {
		if header := r.Header.Get("Authorization"); header != "" {
			r.Header.Set("Authorization", strings.ReplaceAll(header, old, new))
		}
		r.URL.RawQuery = strings.ReplaceAll(r.URL.RawQuery, old, new)
	})
}

func signAged(age time.Duration) func(*request) {
	return func(r *request) { r.at = r.at.Add(-age) }
}

func signSecret(secret string) func(*request) {
	return func(r *request) { r.key.secret = secret }
}

// signInQuery presigns a request. One of the Query protocol becomes a GET.
func signInQuery(seconds int) func(*request) {
	return func(r *request) {
		if r.expires = seconds; r.header.Get("X-Amz-Target") == "" {
			r.method, r.query, r.body, r.header = "GET", string(r.body), nil, http.Header{}
		}
	}
}

func signNothing(r *request) { r.unsigned = true }

func TestSQS10FormsOfASignature(t *testing.T) {
	eachSecured(t, func(c *conn) {
		c.signList().ok()
		c.signList(signReplace(", ", ",")).ok()
		c.signList(signInQuery(7 * 24 * 3600)).ok()

		c.signList(signNothing).fails("MissingAuthenticationToken").mentions("not signed", "access key")
		c.signList(signNothing, signTamper(func(r *http.Request) { r.SetBasicAuth(c.user, c.password) })).
			fails("MissingAuthenticationToken").mentions("password", "access key")
		c.signList(signInQuery(7*24*3600+1)).fails("IncompleteSignature").mentions("X-Amz-Expires", "7 days")
		c.signList(signInQuery(600), signReplace("X-Amz-Signature", "Other")).fails("IncompleteSignature").mentions("X-Amz-Signature")
		c.signList(signReplace("SignedHeaders", "Other")).fails("IncompleteSignature").mentions("SignedHeaders")
		c.signList(signReplace("/aws4_request", "")).fails("IncompleteSignature").mentions("aws4_request")
		c.signList(signReplace("SHA256", "SHA1")).fails("IncompleteSignature").mentions("AWS4-HMAC-SHA256")
		c.signList(signTamper(func(r *http.Request) { r.Header.Del("X-Amz-Date") })).fails("IncompleteSignature").mentions("X-Amz-Date")
	})
}

// A health check or a test of a password that asks for / gets the response of the native API.
func TestSQS4UnsignedRequestWithoutAnActionIsNative(t *testing.T) {
	eachSecured(t, func(c *conn) {
		for _, path := range []string{"/", "/000000000000/q"} {
			get := func(edit func(*request)) *response {
				r := c.request("ListQueues", nil)
				r.method, r.path, r.header, r.body = "GET", path, http.Header{}, nil
				edit(r)
				return c.do(r)
			}
			c.equal(strings.HasPrefix(get(signNothing).is(401).header.Get("WWW-Authenticate"), "Basic"), true)
			c.equal(c.native("GET "+path, "").is(404).body, "404 page not found\n")
			c.equal(get(func(*request) {}).is(404).body, "<UnknownOperationException/>")
			c.equal(get(signInQuery(600)).is(404).body, "<UnknownOperationException/>")
			get(func(r *request) { r.query, r.unsigned = "Action=ListQueues", true }).fails("MissingAuthenticationToken")
		}
	})
}

func TestSQS11SignatureCoversTheRequest(t *testing.T) {
	eachSecured(t, func(c *conn) {
		q := c.newQueue()
		odd := func(r *request) {
			r.path = "/000000000000/%71" + q.name[1:] // the same queue; the path is encoded once more
			r.query = "z=1&a-=%7e&a=2&a=10&a.b&%C3%A9=x+y%20z"
			r.header["X-Note"] = []string{"a   b", "c"}
		}
		send := func(edits ...func(*request)) *response {
			return q.call("SendMessage", obj{"MessageBody": "signed"}, append(edits, odd)...)
		}
		for what, change := range map[string]func(*http.Request){
			"path":   func(r *http.Request) { r.URL.RawPath = "" },
			"query":  func(r *http.Request) { r.URL.RawQuery += "&b=1" },
			"header": func(r *http.Request) { r.Header["X-Note"] = []string{"c", "a b"} },
			"body, with the digest of the signed one": func(r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				r.Header.Set("X-Amz-Content-Sha256", fmt.Sprintf("%x", sha256.Sum256(body)))
				r.Body, r.GetBody = io.NopCloser(strings.NewReader(strings.Replace(string(body), "signed", "forged", 1))), nil
			},
		} {
			c.Log("changing the", what)
			send(signTamper(change)).fails("SignatureDoesNotMatch")
		}
		send(func(r *request) { r.header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD") }).ok()
		c.equal(q.receiveOne().str("Body"), "signed")
		c.equal(len(q.receive()), 0)
	})
}

func TestSQS12WrongSecretOrKey(t *testing.T) {
	eachSecured(t, func(c *conn) {
		c.signList().ok() // the signing key is cached from here on
		c.signList(signSecret(c.key.secret + "x")).fails("SignatureDoesNotMatch").mentions("check the secret access key")
		c.signList(signSecret(""), signInQuery(600)).fails("SignatureDoesNotMatch").mentions("check the secret access key")
		c.signList(func(r *request) { r.key.id += "x" }).fails("InvalidClientTokenId").mentions("check the access key id")
		c.signList().ok()
	})
}

func TestSQS13SignedHeaders(t *testing.T) {
	eachSecured(t, func(c *conn) {
		signing := func(names string) func(*request) {
			return func(r *request) {
				r.header.Set("Amz-Sdk-Request", "attempt=1; max=3")
				r.signed = strings.Split(names, ";")
			}
		}
		target := ""
		if c.protocol == protoJSON {
			target = ";x-amz-target"
			c.signList(signing("host;x-amz-date")).fails("IncompleteSignature").mentions("x-amz-target")
		}
		c.signList(signing("host;x-amz-date" + target)).ok()
		c.signList(signing("amz-sdk-request;content-length;content-type;host;x-amz-date" + target)).ok()
		c.signList(signing("x-amz-date" + target + ";host")).ok()
		c.signList(signing("x-amz-date" + target)).fails("IncompleteSignature").mentions("host")
		c.signList(func(r *request) { r.host = "queue.example" }).ok()
	})
}

func TestSQS14DateAndScope(t *testing.T) {
	eachSecured(t, func(c *conn) {
		// The margins leave room for a slow machine. Package sigv4 tests the exact bounds.
		c.signList(signAged(10 * time.Minute)).ok()
		c.signList(signAged(-14 * time.Minute)).ok()
		old := c.signList(signAged(16*time.Minute)).fails("SignatureDoesNotMatch").mentions("Signature expired", "15 minutes", "check the clocks")
		if _, err := http.ParseTime(old.header.Get("Date")); err != nil {
			c.Fatal("no Date to correct a clock by:", err)
		}
		c.signList(signAged(-20*time.Minute)).fails("SignatureDoesNotMatch").mentions("not yet current", "check the clocks")

		c.signList(signAged(6*24*time.Hour), signInQuery(7*24*3600)).ok()
		c.signList(signAged(-14*time.Minute), signInQuery(1)).ok()
		c.signList(signAged(2*time.Minute), signInQuery(60)).fails("SignatureDoesNotMatch").mentions("Signature expired", "sign it again")
		c.signList(signAged(-20*time.Minute), signInQuery(3600)).fails("SignatureDoesNotMatch").mentions("not yet current")

		c.signList(func(r *request) { r.region = "elasticmq" }).ok()
		c.signList(func(r *request) { r.service = "sns" }).fails("SignatureDoesNotMatch").mentions(`"sns"`, `"sqs"`)

		token := func(r *request) { r.header.Set("X-Amz-Security-Token", "anything") }
		c.signList(token).ok()
		c.signList(token, signTamper(func(r *http.Request) { r.Header.Set("X-Amz-Security-Token", "other") })).fails("SignatureDoesNotMatch")
	})
}

func TestSQS15BehindAProxy(t *testing.T) {
	eachSecured(t, func(c *conn) {
		node, err := url.Parse(c.server.url)
		if err != nil {
			c.Fatal(err)
		}
		through := func(rewrite func(*httputil.ProxyRequest)) *conn {
			proxy := httptest.NewServer(&httputil.ReverseProxy{Transport: harnessClient.Transport, Rewrite: func(p *httputil.ProxyRequest) {
				p.SetURL(node)
				p.SetXForwarded()
				p.Out.Host = p.In.Host
				rewrite(p)
			}})
			c.Cleanup(proxy.Close)
			via := c.on(c.server.node)
			via.server.url = proxy.URL
			return via
		}
		through(func(*httputil.ProxyRequest) {}).signList().ok()
		through(func(p *httputil.ProxyRequest) { p.Out.Host = "narad.internal" }).signList().
			fails("SignatureDoesNotMatch").mentions(`host "narad.internal"`, "proxy")
		through(func(p *httputil.ProxyRequest) { p.Out.URL.Path = "/" }).signList(func(r *request) { r.path = "/sqs/" }).
			fails("SignatureDoesNotMatch").mentions(`path "/"`, "proxy")
	})
}

func TestSQS103AnySignatureWithSecurityOff(t *testing.T) {
	each(t, func(c *conn) {
		c.signList(signNothing).ok()
		c.signList(signAged(1000 * 24 * time.Hour)).ok()
		c.signList(signAged(time.Hour), signInQuery(1)).ok()
		c.signList(signReplace("Credential", "Other")).ok()
		c.signList(func(r *request) { r.service, r.key = "s3", accessKey{"x", ""} }).ok()
	})
}

// signedWire is one connection, over which a check sends the headers and the body of a request apart.
type signedWire struct {
	c    *conn
	conn net.Conn
	in   *bufio.Reader
	last *request
}

func (c *conn) signDial() *signedWire {
	c.Helper()
	nc, err := net.Dial("tcp", strings.TrimPrefix(c.server.url, "http://"))
	if err != nil {
		c.Fatal(err)
	}
	c.Cleanup(func() { _ = nc.Close() })
	return &signedWire{c: c, conn: nc, in: bufio.NewReader(nc)}
}

// offer sends the headers of a request with a body of the given length; -1 is chunked. It returns the
// node's refusal, or status 100 once the node has begun to read the body.
func (w *signedWire) offer(r *request, length int) *response {
	w.c.Helper()
	req := &http.Request{URL: &url.URL{}, Header: r.header.Clone()}
	if w.last = r; !r.unsigned {
		r.sign(req)
	}
	framing := fmt.Sprint("Content-Length: ", length)
	if length < 0 {
		framing = "Transfer-Encoding: chunked"
	}
	var head strings.Builder
	_ = req.Header.Write(&head) // a Builder does not fail
	return w.write(fmt.Sprintf("POST / HTTP/1.1\r\nHost: %s\r\nExpect: 100-continue\r\n%s\r\n%s\r\n", r.host, framing, &head))
}

// finish sends the body of the request that was offered.
func (w *signedWire) finish() *response {
	w.c.Helper()
	return w.write(string(w.last.body))
}

func (w *signedWire) write(text string) *response {
	w.c.Helper()
	_, err := io.WriteString(w.conn, text)
	if err = cmp.Or(err, w.conn.SetReadDeadline(time.Now().Add(patience))); err != nil {
		w.c.Fatal(err)
	}
	resp, err := http.ReadResponse(w.in, nil)
	if err != nil {
		w.c.Fatal(err)
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		w.c.Fatal(err)
	}
	r := &response{c: w.c, what: w.last.action, status: resp.StatusCode, header: resp.Header, body: string(body), isJSON: w.c.protocol == protoJSON}
	if r.status != http.StatusContinue {
		r.decode()
	}
	return r
}

func TestSQS16RefusalsComeBeforeTheBody(t *testing.T) {
	eachSecured(t, func(c *conn) {
		for _, tc := range []struct {
			code string
			edit func(*request)
		}{
			{"MissingAuthenticationToken", signNothing},
			{"IncompleteSignature", func(r *request) { r.signed = []string{"x-amz-date"} }},
			{"SignatureDoesNotMatch", signAged(time.Hour)},
			{"SignatureDoesNotMatch", func(r *request) { r.service = "s3" }},
			{"InvalidClientTokenId", func(r *request) { r.key.id = "unknown" }},
		} {
			r := c.request("ListQueues", nil)
			tc.edit(r)
			c.signDial().offer(r, 8<<20).fails(tc.code)
		}
	})
}

func TestSQS16UnverifiedBodiesAreBounded(t *testing.T) {
	eachOn(t, signWatched, func(c *conn) {
		const free, most = 16 << 10, 8 << 20
		user := c.newUser()
		list := func(by *conn, size int) *request {
			return by.request("ListQueues", obj{"Padding": strings.Repeat("x", size)})
		}
		forged := list(user, 0)
		forged.key.secret = "wrong"

		var held []*signedWire
		for i, size := range []int{most - (free + 1), free + 1} {
			held = append(held, c.signDial())
			held[i].offer(forged, size).is(100)
		}
		c.signDial().offer(forged, free+1).fails("RequestThrottled").mentions("access key", "retry")
		c.signDial().offer(forged, free).is(100)
		c.signDial().offer(list(c, 0), free+1).is(100) // another key
		c.newKey(user.user)                            // a change of users frees nothing

		// A connection is exempt after a correct signature, and not after a wrong one.
		w := c.signDial()
		w.offer(forged, len(forged.body)).is(100)
		w.finish().fails("SignatureDoesNotMatch")
		w.offer(forged, -1).fails("RequestThrottled")
		w = c.signDial()
		for _, r := range []*request{list(user, 0), list(user, 2*free)} {
			w.offer(r, len(r.body)).is(100)
			w.finish().ok()
		}

		for _, w := range held {
			_ = w.conn.Close()
		}
		c.eventually("all of the key's share to be free", func() bool { return c.signDial().offer(forged, most).status == 100 })
	})
}
