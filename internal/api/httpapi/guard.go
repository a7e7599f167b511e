package httpapi

import (
	"net/http"
	"strings"
)

// clientHeader is the header a browser page cannot send across sites without a
// preflight, which is never approved.
const clientHeader = "X-Narad-Client"

// crossSite reports whether a state-changing request carries none of the marks
// that a page on another site cannot put on one (CSRF-1 to CSRF-7).
func crossSite(r *http.Request) bool {
	switch r.Method {
	case "POST", "PUT", "PATCH":
	default:
		return false
	}
	return !trustedType(r.Header.Get("Content-Type")) && r.Header.Get(clientHeader) == ""
}

// fromBrowser reports whether a request has a mark that browsers add and that a page cannot remove (CSRF-6).
// Fetch metadata is sent only to secure origins, so the user agent counts too.
func fromBrowser(r *http.Request) bool {
	return r.Header.Get("Sec-Fetch-Site") != "" || r.Header.Get("Origin") != "" || strings.HasPrefix(r.Header.Get("User-Agent"), "Mozilla/")
}

// trustedType reports whether a media type, parameters aside, is one that an
// HTML form cannot send.
func trustedType(v string) bool {
	if v == "application/octet-stream" || v == typeJSON {
		return true
	}
	v, _, _ = strings.Cut(v, ";")
	v = strings.Trim(v, " \t")
	return strings.EqualFold(v, "application/octet-stream") || strings.EqualFold(v, typeJSON)
}
