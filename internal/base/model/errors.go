package model

import (
	"errors"
	"fmt"
)

// Sentinel errors. Wrap them with %w and context; test with errors.Is. The
// table in refusal.go turns them into statuses, codes and texts.
var (
	// ErrTopicNotFound: no topic of that name in the local replica.
	ErrTopicNotFound = errors.New("topic not found")
	// ErrTopicExists: a create names a topic that exists.
	ErrTopicExists = errors.New("topic already exists")
	// ErrNameTaken: a create differs from an existing name only by letter case.
	ErrNameTaken = errors.New("topic name differs from an existing one only by case")
	// ErrNotLinked: a detach names a topic that is not a child of the parent.
	ErrNotLinked = errors.New("no such fan-out link")
	// ErrTopicChanged: a compare-and-set failed twice.
	ErrTopicChanged = errors.New("topic changed since it was read")
	// ErrInvalid: the request breaks a rule; the text names field and values.
	ErrInvalid = errors.New("invalid argument")
	// ErrHeldBack: a member's release does not know what the request needs (412);
	// see HeldBackError.
	ErrHeldBack = errors.New("not every cluster member runs a release that applies this")
	// ErrTrailingData: a peer of an older release found fields it does not know; resend the request without them.
	ErrTrailingData = errors.New("trailing data")
	// ErrOlderRelease: a joiner applies fewer entry types than the cluster may use.
	ErrOlderRelease = errors.New("the joiner runs an older release than the cluster")
	// ErrConflict: the request is well-formed but conflicts with the current state.
	ErrConflict = errors.New("conflict")
	// ErrSchemaVersion: a schema change names a base version that is not the current.
	ErrSchemaVersion = errors.New("schema version conflict")
	// ErrVersionExists: a schema version is not the one after the newest; read the
	// history again and propose the next.
	ErrVersionExists = errors.New("schema version already exists")
	// ErrDelayedChild: a produce names a delay child.
	ErrDelayedChild = errors.New("direct produce to a delayed child topic is not allowed")
	// ErrBadHandle: a receipt handle does not decode.
	ErrBadHandle = errors.New("invalid receipt handle")
	// ErrNoLease: no live lease carries this handle's nonce.
	ErrNoLease = errors.New("receipt handle no longer matches an active reservation")
	// ErrOffsetGone: a replay read below the oldest retained offset; see AgedOut.
	ErrOffsetGone = errors.New("aged out of retention")
	// ErrDamaged: the record's bytes are damaged or missing; never transient.
	ErrDamaged = errors.New("record is damaged")
	// ErrNotOwner: this node does not lead the partition, or a leadership transfer has frozen it.
	ErrNotOwner = errors.New("this node does not own the requested partition")
	// ErrOwnerDown: the partition leader is marked dead or said that it is stopping; nothing was applied.
	ErrOwnerDown = errors.New("partition owner is down; retry later")
	// ErrOwnerUnreachable: a consume or read was sent to the partition leader and got no response.
	ErrOwnerUnreachable = errors.New("the partition owner did not answer; retry")
	// ErrAckNotDelivered: a settlement never left this node; nothing was applied.
	ErrAckNotDelivered = errors.New("the ack did not reach the partition owner and was not applied; retry")
	// ErrAckUnanswered: a settlement was sent and got no response; it may have been applied.
	ErrAckUnanswered = errors.New("the partition owner did not answer; the ack may have been applied; retry")
	// ErrIncarnation: the records were accepted for another incarnation of the topic.
	ErrIncarnation = errors.New("records were accepted for another topic incarnation")
	// ErrUnavailable: the control plane cannot respond now (no leader, or not caught up).
	ErrUnavailable = errors.New("control plane temporarily unavailable")
	// ErrBehind: other nodes have newer metadata, and this node cannot catch up; nothing was done.
	ErrBehind = errors.New("this node's metadata is stale; retry, or use another node")
	// ErrPurgeDeferred: this node's replica still shows the topic incarnation that is to
	// be purged (503, code purge_deferred).
	ErrPurgeDeferred = errors.New("purge deferred: the local metastore still shows the topic incarnation")
	// ErrNotLeader: the call needs the Raft leader, and this node is not it. It matches ErrUnavailable, for callers
	// that cannot forward to the leader.
	ErrNotLeader = fmt.Errorf("%w: not the metastore leader", ErrUnavailable)
	// ErrOutcomeUnknown: a metadata write may still be applied.
	ErrOutcomeUnknown = errors.New("the change may still be applied, read it back before retrying")
	// ErrShuttingDown: the node is stopping.
	ErrShuttingDown = errors.New("shutting down")
	// ErrLogClosed: a closed partition log was used; transient, resolve it again.
	ErrLogClosed = errors.New("partition log is closed")
	// ErrLogPoisoned: an fsync of the partition log failed; it rejects commits for a while.
	ErrLogPoisoned = errors.New("partition log is poisoned")
	// ErrWALFailed: a write or fsync of the ingress WAL failed; latched until restart.
	ErrWALFailed = errors.New("ingress WAL has failed")
	// ErrDiskReserve: free space is below storage.reserve_bytes plus what is kept free for
	// records not dispatched yet; nothing was written.
	ErrDiskReserve = errors.New("disk almost full")
	// ErrOverloaded: the node has no capacity for more work now. Wrap it as "%w: cause"; the client gets the
	// sentinel's text and what follows it.
	ErrOverloaded = errors.New("the node is overloaded; nothing was stored; retry")
	// ErrNodeDraining: the node is being decommissioned; nothing was stored.
	ErrNodeDraining = errors.New("this node is being decommissioned and accepts no messages; produce through another node")
	// ErrTooLarge: a message, key and payload together, does not fit a WAL record.
	ErrTooLarge = errors.New("message too large")
	// ErrNotEnoughReplicas: too few replicas are in sync to commit (RS-6); nothing was stored.
	ErrNotEnoughReplicas = errors.New("not enough copies are in sync; retry")
	// ErrDuplicate: some of the records are duplicates, by idempotency key or by source; the partition stored none.
	ErrDuplicate = errors.New("some of these records are duplicates of stored records")
	// ErrKeyReused: an idempotency key was used before with a different message.
	ErrKeyReused = errors.New("idempotency key was already used for a different message")
	// ErrKeyBusy: a partition leader of an older release has reached its limit of remembered idempotency keys.
	ErrKeyBusy = errors.New("too many messages with idempotency keys in the last 10 minutes; retry")
	// ErrKeyUnsettled: the leader of the idempotency key's partition did not confirm the commit in time.
	ErrKeyUnsettled = errors.New("it is not known whether this idempotency key was stored; retry with the same key")
	// ErrStreamUnsettled: a partition did not commit its part of a batch with an origin in time.
	ErrStreamUnsettled = errors.New("a partition did not confirm its commit, so the batch may be partly stored; retry with the same origin")
	// ErrCommitUnknown: a produce waited for its commit and got no confirmation.
	ErrCommitUnknown = errors.New("the commit was not confirmed; the messages may be stored and delivered, so a retry may duplicate them")
	// ErrSchemaBusy: no validation slot became free in time; nothing was stored.
	ErrSchemaBusy = errors.New("schema: validation capacity busy, retry")
	// ErrCorrupt: bytes on disk do not decode; wrapped with file, position and reason.
	ErrCorrupt = errors.New("corrupt")
)

// AgedOutError says which offset is the oldest one still retained. It matches
// ErrOffsetGone.
type AgedOutError struct {
	Offset, Oldest int64
}

func (e *AgedOutError) Error() string {
	return fmt.Sprintf("offset %d aged out of retention (oldest retained: %d)", e.Offset, e.Oldest)
}

// Is makes the error match ErrOffsetGone.
func (e *AgedOutError) Is(target error) bool { return target == ErrOffsetGone }
