package httpapi

import (
	"fmt"
	"strings"
	"testing"
	"time"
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

func TestBODY9PurgeAndSeekIgnoreNothing(t *testing.T) {
	n := newNode(t, nil)
	n.create(t, "t")
	n.do(t, "POST", "/v1/topics/t/produce?committed=true", "1").expect(t, 200, "{")
	n.do(t, "POST", "/v1/topics/t/purge?acked-only=true", "").expect(t, 400, "acked_only")
	n.do(t, "POST", "/v1/topics/t/purge", `{"acked_only":true}`).expect(t, 400, "no body")
	n.do(t, "POST", "/v1/topics/t/seek?partitions=1", `{"to":"newest"}`).expect(t, 400, "want partition")
	n.do(t, "POST", "/v1/topics/t/purge", "{}").expect(t, 200, `"purged":1`)
}

func TestBODY9ADeleteIgnoresNoParameter(t *testing.T) {
	n := newNode(t, nil)
	n.create(t, "t")
	n.do(t, "DELETE", "/v1/topics/t?partition=1", "").expect(t, 400, "want force")
	n.do(t, "DELETE", "/v1/topics/t?force=true&dry_run=true", "").expect(t, 400, "dry_run")
	n.do(t, "DELETE", "/v1/topics/t?force=true", "").expect(t, 204, "")
}

func TestQ35ASeekRefusesATimeThatCannotBeMeant(t *testing.T) {
	n := newNode(t, nil)
	n.create(t, "t")
	n.do(t, "POST", "/v1/topics/t/produce?committed=true", "1").expect(t, 200, "{")
	seek := func(to any, status int, text string) {
		t.Helper()
		n.do(t, "POST", "/v1/topics/t/seek", fmt.Sprintf(`{"to":"%v"}`, to)).expect(t, status, text)
	}
	now := time.Now()
	seek(now.Add(time.Hour).Format(time.RFC3339), 400, "in the future")
	seek(now.UnixMicro(), 400, "in the future")
	seek(now.Unix(), 400, "no seconds and no offset")
	seek(unixMillisMin-1, 400, "no seconds and no offset")
	n.do(t, "POST", "/v1/topics/t/purge", "").expect(t, 200, `"purged":1`)
	for _, to := range []any{0, unixMillisMin, now.Add(seekAheadMax).UnixMilli(), "newest"} {
		seek(to, 200, "offsets")
	}
}
