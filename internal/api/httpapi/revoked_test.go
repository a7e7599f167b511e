package httpapi

import (
	"context"
	"fmt"
	"io"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/service/admin"
)

// meanwhile is an empty part of a body or a backup, at which something happens.
type meanwhile func()

func (f meanwhile) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

// archiveOf is a cluster whose backup is what a reader gives.
type archiveOf struct {
	admin.Nodes
	parts io.Reader
}

func (a archiveOf) Backup(_ context.Context, to io.Writer, _ []string) (string, error) {
	_, err := io.Copy(to, a.parts)
	return "", err
}

type streamRecorder struct{ *httptest.ResponseRecorder }

func (streamRecorder) SetWriteDeadline(time.Time) error { return nil }

func TestAUTH5NoBackupPurgeOrSeekOutlastsItsRight(t *testing.T) {
	n := newSecuredNode(t, nil)
	n.do(t, "POST", "/v1/topics", `{"name":"t"}`, as("admin")).expect(t, 201, `"t"`)
	grant := model.Grant{Action: model.ActionAdmin}
	post := func(user, path string, body io.Reader) streamRecorder {
		n.user(t, user, false, grant)
		req, got := httptest.NewRequest("POST", path, body), streamRecorder{httptest.NewRecorder()}
		req.SetBasicAuth(user, user+"-pw")
		req.Header.Set("Content-Type", "application/json")
		n.api.ServeHTTP(got, req)
		return got
	}
	for status, revoke := range map[int]func(string) catalog.Command{
		401: func(user string) catalog.Command { return catalog.DeleteUser{Username: user} },
		403: func(user string) catalog.Command { return catalog.SetGrants{Username: user} },
	} {
		revokedBetween := func(user, before, after string) io.Reader {
			return io.MultiReader(strings.NewReader(before), meanwhile(func() { n.propose(t, revoke(user)) }), strings.NewReader(after))
		}
		for route, rest := range map[string]string{"purge": `}`, "seek": `"to":"newest"}`} {
			user := fmt.Sprint(route, status)
			if got := post(user, "/v1/topics/t/"+route, revokedBetween(user, "{", rest)); got.Code != status {
				t.Errorf("%s: %d %s, want %d", route, got.Code, got.Body, status)
			}
		}
		be, user := n.be, fmt.Sprint("backup", status)
		be.Nodes = archiveOf{parts: revokedBetween(user, "before", " and after")}
		n.open(be)
		if got := post(user, "/v1/cluster/backup", nil).Body.String(); got != "before" {
			t.Errorf("%s got %q", user, got)
		}
	}
}
