package remote

import (
	"net/http"
	"strings"
	"testing"
)

func TestREM10BlindStillWarnsOfAnAdmin(t *testing.T) {
	g := newRig(t)
	g.restart(func(o *Options) { o.Config.AllowedHosts = nil })
	g.serve(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == usersPath {
			say(w, 503, "a page")
		} else {
			olderRelease{}.ServeHTTP(w, r)
		}
	})
	if v := g.check(); v.Class != "" || len(v.Warnings) != 1 || !strings.Contains(v.Warnings[0], "admin") {
		t.Errorf("%q with %q, want a pass with that warning alone", v.Class, v.Warnings)
	}
}
