package membership

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

func probeOptions(s *script) ProbeOptions {
	return ProbeOptions{
		Self: Self{ID: "n0", APIAddr: "n0:1", RaftAddr: "n0:2", Empty: true}, EntryTypes: 37, Client: s, Clock: clock.Real(), Logger: telemetry.Discard(),
		Peers: []config.Peer{{ID: "n0", APIAddr: "n0:1"}, {ID: "n1", APIAddr: "n1:1"}, {ID: "n2", APIAddr: "n2:1"}},
	}
}

func TestProbe(t *testing.T) {
	for _, c := range []struct {
		name    string
		answers map[string]peer.JoinAnswer
		edit    func(*ProbeOptions)
		join    bool
		asked   int
	}{
		{"nobody answers: a new install", nil, nil, false, 2},
		{"412 is no evidence", map[string]peer.JoinAnswer{"n1:1": status(412), "n2:1": status(412)}, nil, false, 2},
		{"nor is a node that is not ready", map[string]peer.JoinAnswer{"n1:1": status(503), "n2:1": status(400)}, nil, false, 2},
		{"200", map[string]peer.JoinAnswer{"n1:1": status(412), "n2:1": staged()}, nil, true, 2},
		{"409", map[string]peer.JoinAnswer{"n1:1": status(409)}, nil, true, 2},
		{"421 without a leader", map[string]peer.JoinAnswer{"n2:1": see("")}, nil, true, 2},
		{"421 that names a leader", map[string]peer.JoinAnswer{"n1:1": see("n7:1"), "n2:1": see("n7:1"), "n7:1": staged()}, nil, true, 2},
		{"421 that names a peer", map[string]peer.JoinAnswer{"n1:1": see("n2:1"), "n2:1": staged()}, nil, true, 2},
		{"a volume with state asks nobody", map[string]peer.JoinAnswer{"n1:1": staged()}, func(o *ProbeOptions) { o.Self.Empty = false }, false, 0},
		{"no initial member asks nobody", nil, func(o *ProbeOptions) { o.Initial = []string{"n1", "n2"} }, true, 0},
		{"not among the peers", nil, func(o *ProbeOptions) { o.Self.ID = "n9" }, true, 0},
		{"no initial member, whatever is on its disk", nil, func(o *ProbeOptions) { o.Self.ID, o.Self.Empty = "n9", false }, true, 0},
		{"a node without peers", nil, func(o *ProbeOptions) { o.Peers = nil }, false, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := &script{answers: c.answers}
			o := probeOptions(s)
			if c.edit != nil {
				c.edit(&o)
			}
			join, err := Probe(context.Background(), o)
			if err != nil || join != c.join {
				t.Errorf("join %v, %v; want %v", join, err, c.join)
			}
			if len(s.asked) != c.asked || slices.Contains(s.asked, "n0:1") {
				t.Errorf("asked %v, want %d", s.asked, c.asked)
			}
			if want := (peer.JoinRequest{ID: "n0", RaftAddr: "n0:2", Empty: true, EntryTypes: 37, APIAddr: "n0:1"}); c.asked > 0 && s.request != want {
				t.Errorf("sent %+v, want %+v", s.request, want)
			}
		})
	}
}

// A node that another process stands for, or whose data is of another cluster, does not start.
func TestProbeRefuses(t *testing.T) {
	for code, want := range map[string]error{codeMemberRuns: model.ErrMemberRuns, codeOtherCluster: model.ErrOtherCluster} {
		s := &script{answers: map[string]peer.JoinAnswer{"n1:1": status(412), "n2:1": {Status: 409, Code: code, Reason: "both names"}}}
		if join, err := Probe(context.Background(), probeOptions(s)); join || !errors.Is(err, want) || !strings.Contains(err.Error(), "both names") {
			t.Errorf("%s: %v, %v", code, join, err)
		}
	}
}

// A volume with metadata starts unless most peers are members of other clusters, or one is of a cluster
// that went on without it; one that is silent or knows of no cluster says nothing.
func TestProbeHoldsAVolumeToItsCluster(t *testing.T) {
	own, other, before := model.NewID(), model.NewID(), model.NewID()
	for name, c := range map[string]struct {
		members map[string]model.ID
		former  model.ID // of each that answers
		refused bool
	}{
		"silence":                     {nil, model.ID{}, false},
		"no cluster yet":              {map[string]model.ID{"n1:1": {}, "n2:1": {}}, model.ID{}, false},
		"its own":                     {map[string]model.ID{"n1:1": own}, model.ID{}, false},
		"another, the rest is silent": {map[string]model.ID{"n2:1": other}, model.ID{}, false},
		"one of each":                 {map[string]model.ID{"n1:1": other, "n2:1": own}, model.ID{}, false},
		"all of another":              {map[string]model.ID{"n1:1": other, "n2:1": other}, model.ID{}, true},
		"one that went on without it": {map[string]model.ID{"n2:1": other}, own, true},
		"all of before its recovery":  {map[string]model.ID{"n1:1": before, "n2:1": before}, model.ID{}, false},
	} {
		o := probeOptions(&script{members: c.members, former: c.former})
		o.Self.Empty, o.Self.Identity.Cluster = false, own
		o.Former = func() ([]model.ID, error) { return []model.ID{before}, nil }
		_, err := Probe(t.Context(), o)
		if errors.Is(err, model.ErrOtherCluster) != c.refused || err != nil && !c.refused {
			t.Errorf("%s: %v", name, err)
		}
		if c.refused && !(strings.Contains(err.Error(), own.String()) && strings.Contains(err.Error(), other.String())) {
			t.Errorf("%v names not both clusters", err)
		}
	}
}

func TestProbeEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	o := probeOptions(&script{})
	if join, err := Probe(ctx, o); join || !errors.Is(err, context.Canceled) {
		t.Errorf("%v, %v", join, err)
	}
}

// The peers of a round are asked at once: together they take what one may take.
func TestProbeAsksAllAtOnce(t *testing.T) {
	arrived := make(chan struct{}, 2)
	both := make(chan struct{})
	go func() { <-arrived; <-arrived; close(both) }()
	o := probeOptions(nil)
	o.Client = joinerFunc(func(ctx context.Context) (peer.JoinAnswer, error) {
		arrived <- struct{}{}
		select {
		case <-both:
			return staged(), nil
		case <-ctx.Done():
			return peer.JoinAnswer{}, ctx.Err()
		}
	})
	if join, err := Probe(context.Background(), o); !join || err != nil {
		t.Errorf("%v, %v", join, err)
	}
}

func TestLifecycleConstants(t *testing.T) {
	p := lifecyclePace()
	got := []time.Duration{p.join, p.leaderless, p.led, p.beat, p.beatFirst, p.found, p.foundSilence, failingFor, failingEvery}
	want := []time.Duration{2 * time.Second, 15 * time.Second, 12 * time.Second, 5 * time.Second, 250 * time.Millisecond, 250 * time.Millisecond, 3 * time.Second, 10 * time.Second, time.Minute}
	if !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
	if counts := []int{hintsFollowed, leadersKept, failingBeats}; !slices.Equal(counts, []int{4, 8, 3}) {
		t.Errorf("%v", counts)
	}
	if c := (candidate{led: p.led - 1, ledMin: p.led}); !strings.Contains(c.deferral(), "12s") {
		t.Error(c.deferral())
	}
}
