package httpapi

import (
	"strings"
	"testing"
)

func TestQ32Q35PurgeAndSeekAreAudited(t *testing.T) {
	n := newNode(t, nil)
	n.create(t, "t")
	n.do(t, "POST", "/v1/topics/t/produce?committed=true", "1").expect(t, 200, "{")
	n.do(t, "POST", "/v1/topics/t/purge?storage=true", "").expect(t, 200, "{")
	n.do(t, "POST", "/v1/topics/t/seek?partition=1", `{"to":"oldest"}`).expect(t, 200, "{")
	for _, want := range []string{
		`"event":"topic.purge","actor":"","target":"t","status":200,"outcome":"ok","partition":-1,"storage":true,"purged":1,`,
		`"event":"topic.seek","actor":"","target":"t","status":200,"outcome":"ok","partition":1,"to":"oldest"`,
	} {
		if !strings.Contains(n.log.String(), want) {
			t.Errorf("the log lacks %s", want)
		}
	}
}
