package catalog

import (
	"crypto/sha256"
	"fmt"
	"reflect"
	"testing"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
	"go.uber.org/goleak"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const node = "narad-0"

func topicNamed(name string, partitions int) model.Topic {
	return model.Topic{
		Name: name, ID: model.NewIncarnation(), Partitions: partitions, RetentionMS: 604_800_000,
		VisibilityTimeoutMS: 30_000, MaxInFlight: 1024, MaxAckedAhead: 1024, CreatedAt: 1_700_000_000,
	}
}

func create(name string) CreateTopic {
	return CreateTopic{Topic: topicNamed(name, 3), Owners: []string{node, node, node}}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// machine is a state machine without Raft, on a real database.
type machine struct {
	*Machine
	t    testing.TB
	next uint64
}

func newMachine(t testing.TB, dir string) *machine {
	t.Helper()
	f, err := Open(Options{Dir: dir, Build: "test", Knows: NewestType, Clock: clock.Real(), Logger: telemetry.Discard()})
	must(t, err)
	t.Cleanup(func() {
		sameRows(t, f)
		f.Close()
	})
	return &machine{Machine: f, t: t, next: f.applied.Load() + 1}
}

// sameRows checks that every write kept the sum of the rows.
func sameRows(t testing.TB, f *Machine) {
	_ = f.view(func(tx *bbolt.Tx) error { // fails once the database was closed
		if sum, err := sumRows(tx); err != nil || sum != f.rows {
			t.Errorf("rows add up to %x, kept is %x, %v", sum, f.rows, err)
		}
		return nil
	})
}

// logOf makes the next log entry; it is not applied.
func (m *machine) logOf(c Command) *raft.Log {
	b, err := Encode(c)
	must(m.t, err)
	l := &raft.Log{Index: m.next, Term: 1, Type: raft.LogCommand, Data: b}
	m.next++
	return l
}

// do applies one command and returns its refusal.
func (m *machine) do(c Command) error {
	m.t.Helper()
	return m.Apply(m.logOf(c)).(Outcome).Err
}

func (m *machine) ok(cs ...Command) {
	m.t.Helper()
	for _, c := range cs {
		if err := m.do(c); err != nil {
			m.t.Fatalf("%s %+v: %v", TypeOf(c), c, err)
		}
	}
}

// hash sums the data buckets, without the bookkeeping.
func (m *machine) hash() string {
	m.t.Helper()
	return hashOf(m.t, m.Machine)
}

func hashOf(t testing.TB, f *Machine) string {
	t.Helper()
	h := sha256.New()
	must(t, f.view(func(tx *bbolt.Tx) error {
		for _, name := range dataBuckets {
			fmt.Fprintf(h, "[%s]", name)
			if err := tx.Bucket(name).ForEach(func(k, v []byte) error {
				fmt.Fprintf(h, "%q=%q;", k, v)
				return nil
			}); err != nil {
				return err
			}
		}
		return nil
	}))
	return fmt.Sprintf("%x", h.Sum(nil))
}

// sameViews compares the catalog with one rebuilt from the database.
func (m *machine) sameViews() {
	m.t.Helper()
	must(m.t, m.db.View(func(tx *bbolt.Tx) error {
		ch, err := readAll(tx, m.views)
		if err != nil {
			return err
		}
		n := 0
		m.Range(func(v *model.TopicView) bool {
			n++
			plain := *v // without the counters, which no database holds
			if want := ch.topics[v.Name]; want != nil {
				plain.SchemaCounter = want.SchemaCounter
			}
			if want := ch.topics[v.Name]; want == nil || !reflect.DeepEqual(*want, plain) {
				m.t.Errorf("view of %q is %+v, the database says %+v", v.Name, v, want)
			}
			return true
		})
		if n != len(ch.topics) {
			m.t.Errorf("%d views, %d topics in the database", n, len(ch.topics))
		}
		if got := fmt.Sprint(*m.members.Load()); got != fmt.Sprint(ch.members) {
			m.t.Errorf("members %s, the database says %v", got, ch.members)
		}
		if got := m.schemaBytes.Load(); got != ch.schemaBytes {
			m.t.Errorf("%d bytes of schemas counted, the database holds %d", got, ch.schemaBytes)
		}
		owned, held := map[string]int{}, map[string]int{}
		for _, v := range ch.topics {
			for p, id := range v.Owners {
				holders := map[string]bool{id: true}
				if set := v.SetOf(p); set != nil {
					for _, id := range set.Replicas {
						holders[id] = true
					}
				}
				delete(holders, "")
				for id := range holders {
					held[id]++
				}
				if id != "" {
					owned[id]++
				}
			}
		}
		if fmt.Sprint(owned) != fmt.Sprint(m.owned) {
			m.t.Errorf("owned counts %v, want %v", m.owned, owned)
		}
		for id, n := range held {
			if got := m.HeldCopies(id); got != n {
				m.t.Errorf("%q holds %d copies by the counts, want %d", id, got, n)
			}
		}
		return nil
	}))
}
