package console

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"
)

func consoleOf(files map[string]string) *Console {
	fsys := fstest.MapFS{}
	for name, content := range files {
		fsys[name] = &fstest.MapFile{Data: []byte(content)}
	}
	return &Console{files: func() (map[string]file, error) { return loadFiles(fsys) }}
}

// send makes a request with pairs of header names and values.
func send(c *Console, method, target string, headers ...string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(method, target, nil), httptest.NewRecorder()
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	c.ServeHTTP(w, r)
	return w
}

var sample = map[string]string{
	"web/index.html": "page", "web/lib/a.js": "module", "web/a.css": "style", "web/a.svg": "icon", "web/types.d.ts": "types", "outside.js": "outside",
}

func TestCON2_OnlyExactPathsOfKnownTypesAreServed(t *testing.T) {
	c := consoleOf(sample)
	for target, want := range map[string][2]string{
		"/console/":             {"page", "text/html; charset=utf-8"},
		"/console/index.html":   {"page", "text/html; charset=utf-8"},
		"/console/lib/a.js?v=1": {"module", "text/javascript; charset=utf-8"},
		"/console/a.css":        {"style", "text/css; charset=utf-8"},
		"/console/a.svg":        {"icon", "image/svg+xml"},
	} {
		w := send(c, "GET", target, "Range", "bytes=0-1")
		if got := [2]string{w.Body.String(), w.Header().Get("Content-Type")}; w.Code != 200 || got != want {
			t.Errorf("GET %s: %d %q, want 200 %q", target, w.Code, got, want)
		}
		if w := send(c, "HEAD", target); w.Code != 200 || w.Body.Len() != 0 {
			t.Errorf("HEAD %s: %d %q", target, w.Code, w.Body)
		}
	}
	for _, name := range []string{"missing.js", "lib", "lib/", "/a.css", "./a.css", "lib/../a.css", "../outside.js", "%2e%2e/outside.js", "lib%2Fa.js", "types.d.ts"} {
		if w := send(c, "GET", Path+name); w.Code != 404 {
			t.Errorf("GET %s: %d, want 404", name, w.Code)
		}
	}
	if w := send(c, "POST", Path); w.Code != 405 || w.Header().Get("Allow") != "GET, HEAD" {
		t.Errorf("POST: %d %v", w.Code, w.Header())
	}
}

func TestCON3_EveryResponseHasTheSecurityHeaders(t *testing.T) {
	c := consoleOf(sample)
	for _, w := range []*httptest.ResponseRecorder{
		send(c, "GET", Path), send(c, "GET", Path+"a.svg"), send(c, "GET", Path+"missing"), send(c, "PUT", Path), send(c, "GET", "/console"),
	} {
		h := w.Header()
		policy := h.Get("Content-Security-Policy")
		for _, directive := range []string{"default-src 'none';", "script-src 'self';", "style-src 'self';", "connect-src 'self';", "frame-ancestors 'none';", "require-trusted-types-for 'script'"} {
			if !strings.Contains(policy, directive) {
				t.Errorf("%d: the policy %q lacks %s", w.Code, policy, directive)
			}
		}
		if h.Get("X-Frame-Options") != "DENY" || h.Get("X-Content-Type-Options") != "nosniff" || h.Get("Referrer-Policy") != "no-referrer" {
			t.Errorf("%d: %v", w.Code, h)
		}
	}
}

func TestCON4_AFileIsSentAgainOnlyIfItChanged(t *testing.T) {
	first := send(consoleOf(sample), "GET", Path).Header()
	if first.Get("Cache-Control") != "no-cache" {
		t.Errorf("Cache-Control: %q", first.Get("Cache-Control"))
	}
	if w := send(consoleOf(sample), "GET", Path, "If-None-Match", first.Get("ETag")); w.Code != 304 || w.Body.Len() != 0 {
		t.Errorf("the same release: %d %q", w.Code, w.Body)
	}
	upgraded := consoleOf(map[string]string{"web/index.html": "new page"})
	if w := send(upgraded, "GET", Path, "If-None-Match", first.Get("ETag")); w.Code != 200 || w.Body.String() != "new page" {
		t.Errorf("another release: %d %q", w.Code, w.Body)
	}
}

func TestCON5_OnlyBrowsersAtTheRootAreRedirected(t *testing.T) {
	const firefox = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"
	for _, tc := range []struct {
		method, target, accept string
		want                   bool
	}{
		{"GET", "/", firefox, true},
		{"GET", "/?from=mail", "text/html", true},
		{"GET", "/", "", false},
		{"GET", "/", "*/*", false},
		{"GET", "/", "application/json, text/html", false},
		{"GET", "/", "text/html;q=0", false},
		{"GET", "/", "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2", false},
		{"HEAD", "/", firefox, false},
		{"POST", "/", firefox, false},
		{"GET", "/v1/topics", firefox, false},
	} {
		r := httptest.NewRequest(tc.method, tc.target, nil)
		r.Header.Set("Accept", tc.accept)
		if got := IsBrowserAtRoot(r); got != tc.want {
			t.Errorf("%+v: got %v", tc, got)
		}
	}
}

// A file of a type that contentTypes lacks would be in the binary, and yet return 404.
func TestEveryEmbeddedFileIsServed(t *testing.T) {
	c := New()
	err := fs.WalkDir(embedded, webDir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strings.HasSuffix(name, ".d.ts") {
			return err
		}
		if w := send(c, "GET", Path+strings.TrimPrefix(name, webDir+"/")); w.Code != http.StatusOK {
			t.Errorf("%s: %d", name, w.Code)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
