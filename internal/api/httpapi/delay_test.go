package httpapi

import (
	"bytes"
	"testing"
)

func TestQ10Q13ADelayAndATTLInDays(t *testing.T) {
	if d, err := delayQuery("delay=1d12h"); err != nil || d.MS != 36*3600_000 {
		t.Errorf("delay=1d12h: %+v, %v", d, err)
	}
	hours, _ := withQueryTTL(nil, "ttl=48h")
	if days, err := withQueryTTL(nil, "ttl=2d"); err != nil || !bytes.Equal(days, hours) {
		t.Errorf("ttl=2d: %x, %v; want %x", days, err, hours)
	}
	s := serveFake(t, &fake{}, nil)
	for query, status := range map[string]int{
		"delay=366d": 202, "delay=367d": 400, "delay=-1d": 400, "delay=-1d48h": 400, "delay=d": 400, "delay=1day": 400, "delay=106751d2562047h": 400,
		"ttl=365d": 202, "ttl=366d": 400,
	} {
		if got := s.do(t, "POST", "/v1/topics/t/produce?"+query, "x"); got.status != status {
			t.Errorf("%s: %d %s, want %d", query, got.status, got.body, status)
		}
	}
}
