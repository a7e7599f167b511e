package sender

import (
	"slices"

	"github.com/narad-mq/narad/internal/remote/remote"
)

// State is how a remote child, or one partition of it, stands: a remote.Class, or one of those below.
type State string

// The states that are no failure of a request.
const (
	Running State = "running" // sending, or nothing to send
	Paused  State = "paused"
	Unknown State = "unknown" // the partition's owner did not report

	SourceFailing State = "source_failing" // the cursor keeps failing on that owner
)

// harmless are the states that end by themselves or were asked for, best first.
var harmless = []State{Running, State(remote.Throttled), State(remote.Unavailable), Unknown, Paused}

// stateOf is the state that the outcome of a request leads to.
func stateOf(err error) State {
	switch class := remote.ClassOf(err); class {
	case "":
		return Running
	case remote.Edge: // a proxy answered in the target's place
		return State(remote.Unavailable)
	default:
		return State(class)
	}
}

// NeedsPerson reports whether the state lasts until somebody mends its cause.
func (s State) NeedsPerson() bool { return !slices.Contains(harmless, s) }

// Advice says what is wrong and the way out; "" where nothing is.
func (s State) Advice() string {
	switch s {
	case Running, Paused:
		return ""
	case Unknown:
		return "a partition leader did not report its state"
	case SourceFailing:
		return "a partition leader cannot read the partition or save its cursor: check that node's log and disk, and that the cluster has a raft leader"
	}
	return remote.Class(s).Advice()
}

// ofRecord reports whether the target refuses one record, not the link.
func (s State) ofRecord() bool {
	return s == State(remote.RejectedRecord) || s == State(remote.RecordTooLarge)
}

// ofRemote reports whether every request to the remote would fare the same.
func (s State) ofRemote() bool {
	return s == State(remote.AuthFailed) || s == State(remote.Throttled) || s == State(remote.TLSFailed)
}

func (s State) rank() int {
	switch {
	case s.ofRecord():
		return len(harmless)
	case s.NeedsPerson():
		return len(harmless) + 1
	}
	return slices.Index(harmless, s)
}

// Worse is the one of two states that a person should hear of first; of equals, a.
func Worse(a, b State) State {
	if b.rank() > a.rank() {
		return b
	}
	return a
}
