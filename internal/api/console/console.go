// Package console serves the web console: the static files in web/, which are embedded in the binary.
//
// The files hold no data, so they need no credentials and are served from the moment the API port is open. The pages
// get their data from the public API, like any other client. docs/spec/console.md has the rules.
package console

import (
	"bytes"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/api/httpserver"
)

// Path is where the console's first page is served.
const Path = "/console/"

const pathWithoutSlash = "/console"

// contentSecurityPolicy lets a page load only this origin's files, and call only this origin. Trusted Types make the
// browser reject every assignment of a string to innerHTML and its like (CON-3).
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

// Console serves the console's files. It reads and hashes them at the first request, so an unused console costs
// nothing. Safe for concurrent use.
type Console struct {
	files func() (map[string]file, error)
}

// New returns a Console of the embedded files.
func New() *Console {
	return &Console{files: sync.OnceValues(func() (map[string]file, error) { return loadFiles(embedded) })}
}

// Handles reports whether the path of a request belongs to the console.
func Handles(r *http.Request) bool {
	path, _ := httpserver.Target(r)
	return path == pathWithoutSlash || strings.HasPrefix(path, Path)
}

// javaAccept begins the default Accept header of Java's HttpURLConnection, which is no browser.
const javaAccept = "text/html, image/gif, image/jpeg,"

// IsBrowserAtRoot reports whether a request is a GET of / that prefers HTML, as a browser's does (CON-5).
func IsBrowserAtRoot(r *http.Request) bool {
	if path, _ := httpserver.Target(r); path != "/" || r.Method != http.MethodGet {
		return false
	}
	accept := r.Header.Get("Accept")
	first, _, _ := strings.Cut(accept, ",")
	return strings.EqualFold(strings.TrimSpace(first), "text/html") && !strings.HasPrefix(accept, javaAccept)
}

// ServeHTTP serves a request that Handles or IsBrowserAtRoot has accepted.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	httpserver.Stranger(r.Context()) // the client has proved nothing, so its connection may be evicted (AUTH-18)
	h := w.Header()
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("X-Frame-Options", "DENY")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")

	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		h.Set("Allow", "GET, HEAD")
		http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
		return
	}
	path, _ := httpserver.Target(r)
	name, found := strings.CutPrefix(path, Path)
	if !found {
		h.Set("Location", Path[1:]) // relative, so that it keeps a proxy's path prefix
		w.WriteHeader(http.StatusFound)
		return
	}
	c.serveFile(w, r, name)
}

// serveFile sends the file of this name, which is compared as it was sent: no path is cleaned or decoded.
func (c *Console) serveFile(w http.ResponseWriter, r *http.Request, name string) {
	files, err := c.files()
	if err != nil {
		http.Error(w, "the console's files cannot be read: "+err.Error(), http.StatusInternalServerError)
		return
	}
	if name == "" {
		name = "index.html"
	}
	f, found := files[name]
	if !found {
		http.NotFound(w, r)
		return
	}
	h := w.Header()
	h.Set("Content-Type", f.contentType)
	h.Set("ETag", f.etag)
	h.Set("Cache-Control", "no-cache") // revalidated at each use, so a reload after an upgrade gets the new files
	r.Header.Del("Range")              // the files are small, and always sent whole
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(f.content))
}
