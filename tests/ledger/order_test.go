package ledger

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// orderStory writes a history of key "k", whose message n has offset n. Each request takes 1 ms, and 1 ms passes
// between requests. Leases last 10 s.
type orderStory struct {
	*OrderHistory
	now time.Time
}

func (s *orderStory) call() Call {
	s.now = s.now.Add(2 * time.Millisecond)
	return Call{s.now.Add(-time.Millisecond), s.now}
}

func (s *orderStory) wait(d time.Duration) { s.now = s.now.Add(d) }

func (s *orderStory) fail() { c := s.call(); s.Failed(c.Sent, c.Answered) }

func (s *orderStory) produce(n int, o Outcome) { s.Produced(s.call(), "k", fmt.Sprint(n), o) }

func (s *orderStory) get(offsets ...int64) (ls []*OrderLease) {
	for _, n := range offsets {
		ls = append(ls, &OrderLease{Key: "k", ID: fmt.Sprint(n), Offset: n})
	}
	s.Delivered(s.call(), "consumer", 10*time.Second, ls)
	return ls
}

func (s *orderStory) do(op OrderOp, o Outcome, ls ...*OrderLease) {
	for _, l := range ls {
		s.Settled(s.call(), l, op, o)
	}
}

func (s *orderStory) ack(ls ...*OrderLease) { s.do(OrderAck, Applied, ls...) }

func TestOrderHistory(t *testing.T) {
	const atOnce, order = "leased at once", "out of order"
	for _, c := range []struct {
		name, want string
		tell       func(*orderStory)
	}{
		{"in order", "", func(s *orderStory) { s.ack(s.get(0, 1)...); s.ack(s.get(2)...) }},
		{"later one acked first", "", func(s *orderStory) { b := s.get(0, 1); s.ack(b[1], b[0]); s.get(2) }},
		{"nack releases the batch", "", func(s *orderStory) { s.do(OrderNack, Applied, s.get(0, 1)[0]); s.get(0, 1) }},
		{"expiry", "", func(s *orderStory) { s.get(0, 1); s.wait(10 * time.Second); s.get(0) }},
		{"expiry releases an extended lease", "", func(s *orderStory) {
			b := s.get(0, 1)
			s.wait(9 * time.Second)
			s.do(OrderExtend, Applied, b[1])
			s.wait(time.Second)
			s.get(0, 1)
		}},
		{"ack without a response", "", func(s *orderStory) { s.do(OrderAck, Unknown, s.get(0)...); s.get(1) }},
		{"failure ends leases", "", func(s *orderStory) { s.get(0); s.fail(); s.get(0) }},
		{"failure undoes the last acks", "", func(s *orderStory) { s.ack(s.get(0, 1)...); s.fail(); s.ack(s.get(0)...); s.get(1) }},
		{"failed produce lands late", "", func(s *orderStory) { s.produce(1, Unknown); s.produce(0, Applied); s.get(0, 1) }},

		{"second lease of a message", atOnce, func(s *orderStory) { s.get(0); s.get(0) }},
		{"rest of a batch is still leased", atOnce, func(s *orderStory) { s.ack(s.get(0, 1)[0]); s.get(1) }},
		{"extended lease", atOnce, func(s *orderStory) {
			b := s.get(0)
			s.wait(9 * time.Second)
			s.do(OrderExtend, Applied, b...)
			s.wait(9 * time.Second)
			s.get(0)
		}},
		{"old failure", atOnce, func(s *orderStory) { s.fail(); s.get(0); s.get(0) }},
		{"overtakes an expired message", order, func(s *orderStory) { s.get(0); s.wait(time.Minute); s.get(1) }},
		{"overtakes a nacked message", order, func(s *orderStory) { s.do(OrderNack, Applied, s.get(0)...); s.get(1) }},
		{"late ack", order, func(s *orderStory) { b := s.get(0); s.wait(time.Minute); s.do(OrderAck, Rejected, b...); s.get(1) }},
		{"reversed batch", order, func(s *orderStory) { s.get(1, 0) }},
		{"acked message returns", order, func(s *orderStory) { s.ack(s.get(0)...); s.get(0) }},
		{"old ack lost", order, func(s *orderStory) { s.ack(s.get(0)...); s.wait(time.Minute); s.fail(); s.get(0) }},
		{"overtakes after a failure", order, func(s *orderStory) {
			s.ack(s.get(0)...)
			s.fail()
			s.do(OrderNack, Applied, s.get(0)...)
			s.get(1)
		}},
		{"commits swapped", "committed after", func(s *orderStory) { s.produce(1, Applied); s.produce(0, Applied); s.get(0, 1) }},
		{"skipped", "never 0", func(s *orderStory) { s.produce(0, Applied); s.produce(1, Applied); s.get(1) }},
		{"two partitions", "rerouted", func(s *orderStory) { s.get(0, 1)[1].Partition = 1 }},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := &orderStory{NewOrderHistory(time.Second), time.Unix(1, 0)}
			c.tell(s)
			if got := strings.Join(s.Check(), "\n"); !strings.Contains(got, c.want) || c.want == "" && got != "" {
				t.Errorf("want %q, got %q", c.want, got)
			}
		})
	}
}
