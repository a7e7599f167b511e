package sqsapi

import (
	"net/http"
	"net/netip"
	"strings"

	"github.com/narad-mq/narad/internal/api/httpserver"
)

var errWebPage = &apiError{kind: accessDenied, message: "with security off, a request that a web page could have sent is refused: " +
	"sign it with any key in an Authorization header, use the JSON protocol, or send it to localhost without Origin and Sec-Fetch-Site"}

// fromWebPage reports whether a page in a browser could have sent a request, by a form, a link or an
// image. With security on, the signature is the guard instead (SQS-104).
func fromWebPage(r *http.Request) bool {
	if r.Header[targetHeader] != nil || strings.HasPrefix(r.Header.Get("Authorization"), "AWS4-HMAC-SHA256") {
		return false // another site needs a preflight for these, which is never approved
	}
	// Browsers send Sec-Fetch-Site with every request to a loopback host, but not to others over plain HTTP.
	return !isLoopback(r.Host) || r.Header["Origin"] != nil || r.Header["Sec-Fetch-Site"] != nil
}

// isLoopback reports whether the value of a Host header names this machine without the help of DNS.
func isLoopback(hostPort string) bool {
	host := strings.Trim(httpserver.RemoteHost(hostPort), "[]")
	if addr, err := netip.ParseAddr(host); err == nil {
		return addr.IsLoopback() && !addr.Is4In6() // browsers do not count ::ffff:127.0.0.1
	}
	return strings.EqualFold(host, "localhost")
}
