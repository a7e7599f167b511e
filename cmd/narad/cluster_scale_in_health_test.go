package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/narad-mq/narad/client"
)

func TestDEP11WhichPartitionsHoldUpARestart(t *testing.T) {
	for _, c := range [][4]string{
		{"abc", "abc", "", "<nil>"},
		{"abc", "ab", "", "t/0 has 2 of its 3 replicas in sync"},
		{"abc", "ab", "c", "<nil>"},
		{"abc", "ac", "c", "t/0 has 2 of its 3 replicas in sync"},
		{"abd", "ab", "c", "t/0 has 2 of its 3 replicas in sync"},
		{"abd", "abc", "", "<nil>"}, // a move from c to d
	} {
		p := client.Placement{Topic: "t", Replicas: strings.Split(c[0], ""), InSync: strings.Split(c[1], "")}
		want(t, fmt.Sprint(c[:3]), fmt.Sprint(underReplicated([]client.Placement{p}, c[2])), c[3])
	}
}

// An older release lists a killed member as alive; only asking the member itself tells.
func TestDEP11AKilledMemberThatIsListedAsAlive(t *testing.T) {
	cl, err := client.New(listing(t, always(`{"id":"narad-0","status":"alive","voter":true,"node_status":{}},
		{"id":"narad-1","status":"alive","voter":true,"status_error":"no answer within 2s"},
		{"id":"narad-2","status":"alive","voter":true,"node_status":{}}`)))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for _, healthy := range []string{healthyAll, healthyAllButLast} {
		err := (&scaleIn{set: "narad", replicas: 3, healthy: healthy}).checkMembers(t.Context(), cl)
		want(t, healthy, fmt.Sprint(err), "member narad-1 does not respond: no answer within 2s")
	}
}

func TestDEP11RequireHealthyTakesTwoValues(t *testing.T) {
	noLogin(t)
	t.Setenv(requireHealthyEnv, "yes")
	code, _, said := cli(t, "", "cluster", "scale-in", "narad", "--replicas=3", "--domain=h.q.svc.invalid", "--server", listing(t, always("")))
	if code != exitUsage || !strings.Contains(said, "want all or all-but-last") {
		t.Errorf("exit code %d: %s", code, said)
	}
}
