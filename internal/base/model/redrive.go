package model

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Bounds of redrive tasks. The state machine applies them, so they must never change.
const (
	RedrivesKept        = 10        // tasks of one topic, the active one included
	RedriveWindow       = 500       // messages of one partition that are claimed or passed over at one time
	RedrivePerSecondMax = 1_000_000 // the schedule counts microseconds
	RedriveTextBytesMax = 512       // of the text of a failure
)

// The errors of redrive requests.
var (
	ErrRedriveRunning  = errors.New("a redrive of this topic is already running")
	ErrRedriveNotFound = errors.New("no such redrive")
)

// RedriveState is the state of a redrive task.
type RedriveState string

// The states. A task is active in the first two.
const (
	RedriveRunning    RedriveState = "running"
	RedriveCancelling RedriveState = "cancelling" // messages that are already claimed are still being moved
	RedriveCompleted  RedriveState = "completed"
	RedriveCancelled  RedriveState = "cancelled"
	RedriveFailed     RedriveState = "failed"
)

// RedriveOptions are the parameters of a redrive task. A zero field is not used.
type RedriveOptions struct {
	To           string `json:"to,omitempty"` // "" = each message goes to the topic where it died
	MaxPerSecond int    `json:"max_per_second,omitempty"`
	Limit        int64  `json:"limit,omitempty"` // of moved messages
}

// Check returns ErrInvalid for options that are out of bounds.
func (o RedriveOptions) Check() error {
	switch {
	case o.MaxPerSecond < 0 || o.MaxPerSecond > RedrivePerSecondMax:
		return fmt.Errorf("%w: max_per_second %d, want 0 (no limit) to %d", ErrInvalid, o.MaxPerSecond, RedrivePerSecondMax)
	case o.Limit < 0:
		return fmt.Errorf("%w: limit %d, want 0 (all messages) or more", ErrInvalid, o.Limit)
	case len(o.To) > TopicNameStoredMax:
		return fmt.Errorf("%w: to has %d bytes, want the name of a topic", ErrInvalid, len(o.To))
	}
	return nil
}

// RedriveStatus is the part of a task that responses show.
type RedriveStatus struct {
	ID        ID           `json:"id"`
	State     RedriveState `json:"state"`
	StartedAt int64        `json:"started_at_ms"`
	RedriveOptions
	Total       int64  `json:"total"` // messages to move, counted at the start
	Moved       int64  `json:"moved"`
	Left        int64  `json:"left"`
	Failed      int64  `json:"failed"`                 // messages that stay in the topic
	LastFailure string `json:"last_failure,omitempty"` // why the latest of them failed
	Error       string `json:"error,omitempty"`        // why the whole task fails
}

// Redrive is a task that moves the messages of a topic to other topics. It is stored in the record of
// its topic, and changes only through its methods, which the metadata state machine calls.
type Redrive struct {
	RedriveStatus
	ToID  Incarnation `json:"to_id,omitempty"`
	User  string      `json:"user,omitempty"`   // whose grants apply; "" = started with security off
	AsNew bool        `json:"as_new,omitempty"` // moved messages get new ids

	DestinationGone bool `json:"destination_gone,omitempty"` // the task, or a message, failed because its destination was deleted

	NextTurn   int64             `json:"next_turn_us,omitempty"` // when MaxPerSecond allows the next claim to be sent, in Unix µs
	Partitions []RedriveProgress `json:"partitions,omitempty"`   // nil once the task has ended
}

// RedriveProgress says what a task still has to do in one partition.
type RedriveProgress struct {
	Steps  uint64        `json:"steps,omitempty"`  // applied so far
	Next   int64         `json:"next,omitempty"`   // the first offset that the task has not looked at
	End    int64         `json:"end,omitempty"`    // the log end at the start of the task
	Passed []int64       `json:"passed,omitempty"` // offsets below Next to look at again, ascending; consumers had them
	Left   int64         `json:"left,omitempty"`   // unsettled messages in Passed and from Next to End
	Claim  *RedriveClaim `json:"claim,omitempty"`
}

// RedriveClaim names messages that are about to be moved. It is recorded before the first of them is
// sent, so that whichever node leads the partition can repeat exactly the same commits.
type RedriveClaim struct {
	Offsets []int64             `json:"offsets"`
	Since   int64               `json:"since_ms"`   // none of them was sent before this time
	Spread  map[Incarnation]int `json:"partitions"` // the partition count of each destination
}

// Size returns the number of claimed messages. c may be nil.
func (c *RedriveClaim) Size() int64 {
	if c == nil {
		return 0
	}
	return int64(len(c.Offsets))
}

// Unvisited reports whether the task has yet to look at some of the partition's messages.
func (p *RedriveProgress) Unvisited() bool { return p.Next < p.End || len(p.Passed) > 0 }

func (p *RedriveProgress) check() error {
	n := int64(len(p.Passed)) + p.Claim.Size()
	lowest := min(p.Next, p.End, p.Left)
	for _, offset := range slices.Concat(p.Passed, cmp.Or(p.Claim, &RedriveClaim{}).Offsets) {
		lowest = min(lowest, offset)
	}
	if lowest < 0 || n > RedriveWindow {
		return fmt.Errorf("%w: redrive progress with %d offsets (at most %d), or a negative one", ErrInvalid, n, RedriveWindow)
	}
	return nil
}

// RedriveStep is a report from a partition's leader. It ends the partition's claim, if there is one,
// and may make the next.
type RedriveStep struct {
	Task      ID              `json:"task"`
	Partition int             `json:"partition"`
	Progress  RedriveProgress `json:"progress"` // the new value, with the Steps that the leader started from
	Moved     int64           `json:"moved,omitempty"`
	Failed    int64           `json:"failed,omitempty"`
	Failure   string          `json:"failure,omitempty"` // of the last failed message
	Error     string          `json:"error,omitempty"`   // makes the task fail

	DestinationGone bool `json:"destination_gone,omitempty"` // Error or a failure is due to a deleted destination
}

// ActiveRedrive returns the topic's active task, or nil.
func (t *Topic) ActiveRedrive() *Redrive {
	if len(t.Redrives) > 0 && t.Redrives[0].Active() {
		return &t.Redrives[0]
	}
	return nil
}

// StartRedrive adds a task, and forgets the oldest one beyond RedrivesKept.
func (t *Topic) StartRedrive(r Redrive) error {
	if t.ActiveRedrive() != nil {
		return ErrRedriveRunning
	}
	if err := r.Check(t.Partitions); err != nil {
		return err
	}
	r.State = RedriveRunning
	r.update()
	t.Redrives = slices.Concat([]Redrive{r}, t.Redrives[:min(len(t.Redrives), RedrivesKept-1)])
	return nil
}

// Check returns ErrInvalid if the task cannot belong to a topic with that many partitions.
func (r *Redrive) Check(partitions int) error {
	err := r.RedriveOptions.Check()
	if r.ID.IsZero() || len(r.Partitions) > partitions {
		err = fmt.Errorf("%w: redrive %q of %d partitions, the topic has %d", ErrInvalid, r.ID, len(r.Partitions), partitions)
	}
	for i := range r.Partitions {
		err = cmp.Or(err, r.Partitions[i].check())
	}
	return err
}

// Active reports whether the task has not ended.
func (r *Redrive) Active() bool { return r.State == RedriveRunning || r.State == RedriveCancelling }

func (r *Redrive) stopping() bool { return r.State != RedriveRunning || r.Error != "" }

// Room returns how many messages a partition may claim once it has reported moved more, and so ended
// its own claim. The claims of the other partitions count against the limit.
func (r *Redrive) Room(partition int, moved int64) int64 {
	if r.stopping() {
		return 0
	}
	if r.Limit == 0 {
		return RedriveWindow
	}
	room := r.Limit - r.Moved - moved
	for p := range r.Partitions {
		if p != partition {
			room -= r.Partitions[p].Claim.Size()
		}
	}
	return max(0, min(room, RedriveWindow))
}

// Cancel ends an active task as soon as it has no claims.
func (r *Redrive) Cancel() {
	r.State = RedriveCancelling
	r.update()
}

// Apply applies a step of an active task at the time now (Unix ms). It returns ErrConflict for a step
// that is out of date.
func (r *Redrive) Apply(s RedriveStep, now int64) error {
	if s.Partition < 0 || s.Partition >= len(r.Partitions) {
		return fmt.Errorf("%w: redrive step for partition %d of %d", ErrInvalid, s.Partition, len(r.Partitions))
	}
	p, claimed := &r.Partitions[s.Partition], s.Progress.Claim.Size()
	switch err := s.Progress.check(); {
	case err != nil:
		return err
	case s.Progress.Steps != p.Steps, claimed > r.Room(s.Partition, s.Moved):
		return fmt.Errorf("%w: the redrive has changed since this step was prepared", ErrConflict)
	case s.Moved < 0, s.Moved > p.Claim.Size(), s.Failed < 0, max(len(s.Failure), len(s.Error)) > RedriveTextBytesMax:
		return fmt.Errorf("%w: redrive step with %d moved and %d failed messages, or too long a text", ErrInvalid, s.Moved, s.Failed)
	}
	*p = s.Progress
	p.Steps++
	r.Moved, r.Failed = r.Moved+s.Moved, r.Failed+s.Failed
	r.LastFailure, r.Error = cmp.Or(s.Failure, r.LastFailure), cmp.Or(r.Error, s.Error)
	r.DestinationGone = r.DestinationGone || s.DestinationGone
	r.NextTurn = max(r.NextTurn, now*1000) + r.turn(claimed).Microseconds()
	r.update()
	return nil
}

// turn returns the share of the schedule that n messages take.
func (r *Redrive) turn(n int64) time.Duration {
	if r.MaxPerSecond == 0 {
		return 0
	}
	return time.Duration(n) * time.Second / time.Duration(r.MaxPerSecond)
}

// Wait returns how long after now (Unix ms) MaxPerSecond allows the next claim to be sent.
func (r *Redrive) Wait(now int64) time.Duration {
	if r.MaxPerSecond == 0 {
		return 0
	}
	return time.Duration(max(0, r.NextTurn-now*1000)) * time.Microsecond
}

// update derives Left from the partitions, and ends the task if nothing is claimed or left to do.
func (r *Redrive) update() {
	var claimed, left int64
	unvisited := false
	for i := range r.Partitions {
		p := &r.Partitions[i]
		claimed, left, unvisited = claimed+p.Claim.Size(), left+p.Left, unvisited || p.Unvisited()
	}
	if r.Left = claimed + left; r.Limit > 0 {
		r.Left, unvisited = min(r.Left, r.Limit-r.Moved), unvisited && r.Moved < r.Limit
	}
	r.Total = max(r.Total, r.Moved+r.Left) // the first count omits messages that wait for a retry
	switch {
	case claimed > 0, unvisited && !r.stopping():
		return
	case r.Error != "":
		r.State = RedriveFailed
	case r.State == RedriveCancelling:
		r.State = RedriveCancelled
	default:
		r.State, r.Left = RedriveCompleted, 0
	}
	r.Partitions, r.NextTurn = nil, 0
}
