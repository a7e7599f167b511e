package sender

import (
	"slices"

	"github.com/narad-mq/narad/internal/remote/remote"
)

// State is the state of a remote child or one of its partitions: a remote.Class, or one of the constants below.
type State string

// The states that are not request failures.
const (
	Running State = "running" // sending, or nothing to send
	Paused  State = "paused"
	Unknown State = "unknown" // the partition's leader did not report

	SourceFailing State = "source_failing" // the cursor keeps failing on that leader
)

// harmless lists the states that are transient or were requested, best first.
var harmless = []State{Running, State(remote.Throttled), State(remote.Unavailable), Unknown, Paused}

// stateOf is the state that the outcome of a request leads to.
func stateOf(err error) State {
	switch class := remote.ClassOf(err); class {
	case "":
		return Running
	case remote.Edge: // a proxy responded instead of the target
		return State(remote.Unavailable)
	default:
		return State(class)
	}
}

// NeedsOperator reports whether the state lasts until an operator fixes its cause.
func (s State) NeedsOperator() bool { return !slices.Contains(harmless, s) }

// Advice says what is wrong and how to fix it, or "" if nothing is.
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

// ofRecord reports whether the target rejects one record rather than the link.
func (s State) ofRecord() bool {
	return s == State(remote.RejectedRecord) || s == State(remote.RecordTooLarge)
}

// ofRemote reports whether every request to the remote would fail the same way.
func (s State) ofRemote() bool {
	return s == State(remote.AuthFailed) || s == State(remote.Throttled) || s == State(remote.TLSFailed)
}

func (s State) rank() int {
	switch {
	case s.ofRecord():
		return len(harmless)
	case s.NeedsOperator():
		return len(harmless) + 1
	}
	return slices.Index(harmless, s)
}

// Worse returns the more severe of two states, or a if they are equal.
func Worse(a, b State) State {
	if b.rank() > a.rank() {
		return b
	}
	return a
}
