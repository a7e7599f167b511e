package broker

import (
	"math"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// tally is the depth of the partitions of a topic that this node leads.
type tally struct {
	model.Counts
	oldestReadyAt int64 // Unix milliseconds; 0 = there is no ready message
	blockedBy     string
	partial       bool // a partition is not counted
}

// topicHistory is the last tally of a topic and its samples.
type topicHistory struct {
	tally
	before    model.Counts   // the depth before the first sample
	samples   []model.Sample // at most model.HistoryPoints, only for beats in which something changed
	index     int            // in the ledger's entries
	countedAt int64          // on Broker.now
	readAt    int64          // on Broker.now: when commit times were last read; 0 = never
	unread    bool           // the tally would gain from reading the disk
}

// add records traffic and the current depth in the sample of a beat. It reports whether there was anything to record.
func (h *topicHistory) add(beat, produced, delivered, acked int64) bool {
	n, depth := len(h.samples), h.before
	if n > 0 {
		depth = h.samples[n-1].Counts()
	}
	if produced+delivered+acked == 0 && depth == withDepth(model.Sample{}, h.Counts).Counts() {
		return false
	}
	if n > 0 && int64(h.samples[n-1].Beat) > beat+1 { // the clock was set back
		h.before, h.samples, n = depth, nil, 0
	}
	if n == 0 || int64(h.samples[n-1].Beat) < beat {
		h.expire(beat)
		h.samples = append(h.samples, model.Sample{Beat: narrow(beat)})
	}
	s := &h.samples[len(h.samples)-1]
	s.Produced = narrow(int64(s.Produced) + produced)
	s.Delivered = narrow(int64(s.Delivered) + delivered)
	s.Acked = narrow(int64(s.Acked) + acked)
	*s = withDepth(*s, h.Counts)
	return true
}

// backdate sets the depth of the whole history so far. It is for messages that were there before the node started.
func (h *topicHistory) backdate(depth model.Counts) {
	h.before = withDepth(model.Sample{}, depth).Counts()
	for i := range h.samples {
		h.samples[i] = withDepth(h.samples[i], depth)
	}
}

// expire drops the samples that are too old for a history that ends with beat.
func (h *topicHistory) expire(beat int64) {
	kept := h.last(beat, model.HistoryPoints)
	dropped := len(h.samples) - len(kept)
	if dropped == 0 {
		return
	}
	h.before = h.samples[dropped-1].Counts()
	if h.samples = slices.Delete(h.samples, 0, dropped); len(kept) == 0 {
		h.samples = nil
	}
}

// last returns the samples of the n beats that end with beat.
func (h *topicHistory) last(beat int64, n int) []model.Sample {
	i := len(h.samples)
	for i > 0 && int64(h.samples[i-1].Beat) > beat-int64(n) {
		i--
	}
	return h.samples[i:]
}

func withDepth(s model.Sample, c model.Counts) model.Sample {
	s.Ready, s.Leased, s.Delayed = narrow(c.Ready), narrow(c.Leased), narrow(c.Delayed)
	return s
}

func narrow(n int64) uint32 { return uint32(min(max(n, 0), math.MaxUint32)) }
