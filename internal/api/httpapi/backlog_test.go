package httpapi

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/service/queue"
)

func TestQ32Q35PurgeAndSeekAreAudited(t *testing.T) {
	n := newNode(t, nil)
	n.create(t, "t")
	n.do(t, "POST", "/v1/topics/t/produce?committed=true", "1").expect(t, 200, "{")
	n.do(t, "POST", "/v1/topics/t/purge?storage=true", "").expect(t, 200, "{")
	n.do(t, "POST", "/v1/topics/t/seek?partition=1", `{"to":"oldest"}`).expect(t, 200, "{")
	for _, want := range []string{
		`"event":"topic.purge","actor":"","target":"t","status":200,"outcome":"ok","partition":-1,"storage":true,"leased":false,"purged":1,`,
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
	seek(now.Add(time.Hour).Unix(), 400, "in the future")
	seek(17, 400, "not an offset")
	seek(int64(1e11-1), 400, "not an offset")
	n.do(t, "POST", "/v1/topics/t/purge", "").expect(t, 200, `"purged":1`)
	for _, to := range []any{0, int64(1e11), now.Unix(), now.Add(queue.SeekAheadMax).UnixMilli(), "newest"} {
		seek(to, 200, "offsets")
	}
}

func TestQ35EveryRouteTakesTheUsualSpellingsOfATime(t *testing.T) {
	n := newNode(t, nil)
	n.create(t, "t")
	n.do(t, "POST", "/v1/topics/t/produce?committed=true&partition=0", "1").expect(t, 200, "{")
	var m struct{ Timestamp json.Number }
	if err := json.Unmarshal([]byte(n.do(t, "GET", "/v1/topics/t/consume", "").body), &m); err != nil {
		t.Fatal(err)
	}
	for _, at := range []string{"2020-12-26", "2020-12-26T10:00:00", "2020-12-26 10:00:00+00:00", "2020-12-26T10:00:00+05:30", m.Timestamp.String()} {
		sent := strings.ReplaceAll(at, " ", "%20") // and the plus as it is
		n.do(t, "GET", "/v1/topics/t/offsets?partition=0&at="+sent, "").expect(t, 200, `"offset":0`)
		n.do(t, "GET", "/v1/topics/t/consume?partition=0&since="+sent, "").expect(t, 200, `"offset":0`)
		n.do(t, "POST", "/v1/topics/t/seek?partition=0", `{"to":"`+at+`"}`).expect(t, 200, `"offset":0`)
	}
	n.do(t, "POST", "/v1/topics/t/seek?partition=0", `{"to":`+m.Timestamp.String()+`}`).expect(t, 200, `"offset":0`)
	n.do(t, "POST", "/v1/topics/t/seek", `{"to":true}`).expect(t, 400, "to must be a time like")
}
