package noderpc

import "fmt"

// Op is an operation that one node requests of another. Numbers never change and are never reused
// (NET-3); 1 and 22 to 27 are reserved for operations that no node serves. peer/DESIGN.md lists the
// fields of each operation.
type Op uint8

// The operations.
const (
	OpConsume             Op = 2
	OpAck                 Op = 3
	OpCreateTopic         Op = 4
	OpAlterTopic          Op = 5
	OpDeleteTopic         Op = 6
	OpPurgeTopic          Op = 7
	OpTopicPartitionStats Op = 8
	OpRegisterMember      Op = 9
	OpCommitProduce       Op = 10
	OpCommitProduceBatch  Op = 11
	OpCreateUser          Op = 12
	OpUpdateUser          Op = 13
	OpDeleteUser          Op = 14
	OpAttachChild         Op = 15
	OpDetachChild         Op = 16
	OpFanoutCursors       Op = 17
	OpExtendAck           Op = 18
	OpNack                Op = 19
	OpGetTopic            Op = 20
	OpJoinCluster         Op = 21
	OpGetAssignment       Op = 28
	OpAppliedIndex        Op = 29
	OpTokenRegister       Op = 30
	OpTokenNotify         Op = 31
	OpAckBatch            Op = 32
	OpNodeStatus          Op = 33
	OpForgetServer        Op = 34
	OpRemoteWrite         Op = 35
	OpRemoteCheck         Op = 36
	OpRelease             Op = 37
	OpCopy                Op = 38
	OpChangeReplicas      Op = 39
	OpRebalance           Op = 40
	OpDecommission        Op = 41
	OpFind                Op = 42
	OpAcceptForwarded     Op = 43
	OpChangePartition     Op = 44
	OpPeek                Op = 46
	OpOffsetAt            Op = 47
	OpPurgeQueue          Op = 48
	OpSeek                Op = 49
	OpReadBacklog         Op = 52
	OpReadExtent          Op = 53
	OpReadFrames          Op = 54
	OpReadCopy            Op = 55
	OpPauseChild          Op = 56
	OpResumeChild         Op = 57
	OpSkipRecord          Op = 58
	OpCountBacklog        Op = 59
	OpUnreachable         Op = 60
	OpPending             Op = 61
	OpRaiseFormat         Op = 62
	OpCommitOnce          Op = 63
	OpRedrive             Op = 64
	OpCancel              Op = 65
	OpChangeQueue         Op = 66
	OpAccessKey           Op = 67
	OpTopicStats          Op = 68
	OpAwaitLeases         Op = 69
)

// opCount is one past the highest operation.
const opCount = 70

// opNames are the metric labels, by operation.
var opNames = [opCount]string{
	OpConsume: "consume", OpAck: "ack",
	OpCreateTopic: "create_topic", OpAlterTopic: "alter_topic", OpDeleteTopic: "delete_topic",
	OpPurgeTopic: "purge_topic", OpTopicPartitionStats: "topic_partition_stats",
	OpRegisterMember: "register_member", OpCommitProduce: "commit_produce",
	OpCommitProduceBatch: "commit_produce_batch", OpCommitOnce: "commit_once",
	OpCreateUser: "create_user", OpUpdateUser: "update_user", OpDeleteUser: "delete_user", OpAccessKey: "access_key",
	OpAttachChild: "attach_child", OpDetachChild: "detach_child", OpFanoutCursors: "fanout_cursors",
	OpPauseChild: "pause_child", OpResumeChild: "resume_child", OpSkipRecord: "skip_record", OpCountBacklog: "count_backlog",
	OpExtendAck: "extend_ack", OpNack: "nack", OpGetTopic: "get_topic", OpJoinCluster: "join_cluster",
	OpGetAssignment: "get_assignment", OpAppliedIndex: "applied_index", OpTokenRegister: "token_register", OpTokenNotify: "token_notify",
	OpAckBatch: "ack_batch", OpNodeStatus: "node_status", OpForgetServer: "forget_server",
	OpRemoteWrite: "remote_write", OpRemoteCheck: "remote_check",
	OpPeek: "peek", OpOffsetAt: "offset_at", OpPurgeQueue: "purge_queue", OpSeek: "seek", OpCancel: "cancel",
	OpRelease: "release", OpCopy: "copy", OpChangeReplicas: "change_replicas",
	OpRebalance: "rebalance", OpDecommission: "decommission", OpFind: "find", OpAcceptForwarded: "take_on",
	OpChangePartition: "change_partition", OpUnreachable: "unreachable", OpPending: "pending", OpRaiseFormat: "raise_format",
	OpRedrive: "redrive", OpChangeQueue: "change_queue", OpTopicStats: "topic_stats", OpAwaitLeases: "await_leases",
	OpReadBacklog: "read_backlog", OpReadExtent: "read_extent", OpReadFrames: "read_frames", OpReadCopy: "read_copy",
}

// known reports whether o is an operation of this release.
func (o Op) known() bool { return o < opCount && opNames[o] != "" }

// String is the operation's snake-case name, the value of the metric label op.
func (o Op) String() string {
	if !o.known() {
		return fmt.Sprintf("op_%d", uint8(o))
	}
	return opNames[o]
}

// skipsCatchUp reports whether an operation is served, and its response used, without waiting for
// either node's metadata to catch up. These operations either are how a node obtains current
// metadata, or do not depend on metadata.
func (o Op) skipsCatchUp() bool {
	switch o {
	case OpRegisterMember, OpJoinCluster, OpNodeStatus, OpUnreachable:
		return true
	}
	return false
}

// lane is a group of streams of a connection. A request never waits behind the bytes of a request
// in another lane.
type lane uint8

const (
	laneProduce lane = iota
	laneConsume
	laneAck
	laneControl
	laneCount
)

// laneStreams is the number of streams of each lane of a connection.
var laneStreams = [laneCount]int{laneProduce: 16, laneConsume: 16, laneAck: 16, laneControl: 4}

func laneOf(o Op) lane {
	switch o {
	case OpCommitProduce, OpCommitProduceBatch, OpCommitOnce, OpCopy, OpReadBacklog, OpReadFrames, OpReadCopy:
		return laneProduce
	case OpConsume, OpAwaitLeases:
		return laneConsume
	case OpAck, OpExtendAck, OpNack, OpAckBatch, OpRelease:
		return laneAck
	default:
		return laneControl
	}
}
