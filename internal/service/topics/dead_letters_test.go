package topics

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

func (g *rig) createWith(t *testing.T, name string, s settings) *model.TopicView {
	t.Helper()
	v, err := g.Create(t.Context(), CreateRequest{Name: name, TopicSettings: s})
	must(t, err)
	return v
}

func TestQ5DefaultNamesAreLegalAndDistinct(t *testing.T) {
	g, seen := newRig(t), map[string]bool{}
	for _, n := range []int{195, 196, 199, model.TopicNameMax} {
		name := strings.Repeat("x", n)
		dead := g.createWith(t, name, settings{MaxDeliveries: ptr(1)}).DeadLetterTopic
		if must(t, model.ValidateTopicName(dead)); seen[dead] || g.lookup(dead) == nil || (dead == name+".dead") != (n == 195) {
			t.Errorf("a name of %d bytes has the dead-letter topic %q", n, dead)
		}
		seen[dead] = true
	}
}

func TestQ5CreatedTopicKeepsMessagesAtLeastAsLongAsItsSource(t *testing.T) {
	g := newRig(t)
	for source, want := range map[int64]int64{0: 0, model.DeadRetentionMSMin - 1: model.DeadRetentionMSMin, model.DeadRetentionMSMin + 1: model.DeadRetentionMSMin + 1} {
		v := g.createWith(t, fmt.Sprint("t", source), settings{MaxDeliveries: ptr(1), RetentionMS: &source})
		if got := g.lookup(v.DeadLetterTopic).RetentionMS; got != want {
			t.Errorf("retention %d for a source with %d, want %d", got, source, want)
		}
	}
}

func TestQ5AFailedCreateLeavesNoDeadLetterTopic(t *testing.T) {
	g := newRig(t)
	_, err := g.Create(t.Context(), CreateRequest{Name: "t", Parent: "missing", TopicSettings: settings{MaxDeliveries: ptr(1)}})
	if !errors.Is(err, model.ErrTopicNotFound) || g.lookup("t.dead") != nil || g.store.Format() != model.DataFormat2 {
		t.Errorf("%v; dead-letter topic %+v, format %d", err, g.lookup("t.dead"), g.store.Format())
	}
	g.createWith(t, "T.DEAD", settings{})
	if _, err := g.Create(t.Context(), CreateRequest{Name: "t", TopicSettings: settings{MaxDeliveries: ptr(1)}}); !errors.Is(err, model.ErrConflict) || g.lookup("t") != nil {
		t.Errorf("with the name taken in another case: %v", err)
	}
}

func TestQ7DeleteNamesABoundedNumberOfSources(t *testing.T) {
	g := newRig(t)
	g.createWith(t, "dead", settings{})
	for i := range sourcesNamedMax + 1 {
		g.createWith(t, fmt.Sprintf("s%02d", i), settings{DeadLetterTopic: ptr("dead")})
		err := g.Delete(t.Context(), "dead", as(""))
		if want := fmt.Sprintf("s%02d;", i); !errors.Is(err, model.ErrConflict) || !strings.Contains(err.Error(), want) && !strings.Contains(err.Error(), "s19 and 1 more;") {
			t.Fatalf("with %d sources: %v", i+1, err)
		}
	}
}

// A front end with other rules than the native API may ask for cycles, and delete by force.
func TestQ7CyclesAndDeletesOnRequest(t *testing.T) {
	g := newRig(t)
	g.createWith(t, "a", settings{MaxDeliveries: ptr(1)})
	g.createWith(t, "b", settings{DeadLetterTopic: ptr("a")})
	for target, text := range map[string]string{"b": "a.dead -> b -> a -> a.dead", "a.dead": "must differ"} {
		r := AlterRequest{TopicSettings: settings{DeadLetterTopic: &target}}
		if _, err := g.Alter(t.Context(), "a.dead", r); !strings.Contains(fmt.Sprint(err), text) {
			t.Errorf("%v, want %q", err, text)
		}
		r.AllowCycle = true
		v, err := g.Alter(t.Context(), "a.dead", r)
		if must(t, err); (v.DeadLetterTarget(g.store.Topic) == nil) != (target == "a.dead") {
			t.Errorf("dead letters for %s go to %+v", target, v.DeadLetterTarget(g.store.Topic))
		}
		_, err = g.Alter(t.Context(), "a.dead", AlterRequest{TopicSettings: settings{MaxDeliveries: ptr(2)}})
		must(t, err) // the cycle is not this request's
	}
	must(t, g.Abandon(t.Context(), "a.dead", "", as("")))
	if a := g.lookup("a"); a.DeadLetterTopic != "a.dead" || a.DeadLetterTarget(g.store.Topic) != nil {
		t.Errorf("after its dead-letter topic was deleted: %+v", a)
	}
}

func TestQ7ConcurrentAltersCloseNoCycle(t *testing.T) {
	g := newRig(t)
	g.createWith(t, "a", settings{})
	g.createWith(t, "b", settings{})
	errs := make(chan error)
	for source, target := range map[string]string{"a": "b", "b": "a"} {
		go func() {
			_, err := g.Alter(t.Context(), source, AlterRequest{TopicSettings: settings{DeadLetterTopic: &target}})
			errs <- err
		}()
	}
	if first, second := <-errs, <-errs; (first == nil) == (second == nil) {
		t.Errorf("%v and %v, want one to fail", first, second)
	}
}
