package noderpc

import (
	"fmt"
	"testing"
)

// TestOpNames holds the opcodes to the registry and their names to the metric labels
// (NET-3, MET-3).
func TestOpNames(t *testing.T) {
	want := []string{2: "consume", "ack", "create_topic", "alter_topic", "delete_topic", "purge_topic",
		"topic_partition_stats", "register_member", "commit_produce", "commit_produce_batch", "create_user",
		"update_user", "delete_user", "attach_child", "detach_child", "fanout_cursors", "extend_ack", "nack",
		"get_topic", "join_cluster", 28: "get_assignment", "applied_index", "token_register",
		"token_notify", "ack_batch", "node_status", "forget_server", "remote_write", "remote_check", "release", "copy", "change_replicas",
		"rebalance", "decommission", "find", "take_on", "change_partition", 46: "peek", "offset_at", "purge_queue", "seek",
		52: "read_backlog", "read_extent", "read_frames", "read_copy",
		56: "pause_child", "resume_child", "skip_record", "count_backlog", "unreachable", "pending", "raise_format", "commit_once", "redrive", "cancel", "change_queue", "access_key", "topic_stats", "await_leases"}
	if len(want) != opCount {
		t.Fatalf("%d operations, want %d", opCount-1, len(want)-1)
	}
	for i, name := range want {
		if name == "" {
			name = fmt.Sprint("op_", i)
		}
		if Op(i).String() != name {
			t.Errorf("op %d is %q, want %q", i, Op(i), name)
		}
	}
	if s := Op(200).String(); s != "op_200" {
		t.Errorf("unknown op is %q", s)
	}
}

func TestLanes(t *testing.T) {
	want := map[Op]lane{10: laneProduce, 11: laneProduce, 38: laneProduce, 52: laneProduce, 54: laneProduce, 55: laneProduce, 63: laneProduce, 2: laneConsume, 69: laneConsume,
		3: laneAck, 18: laneAck, 19: laneAck, 32: laneAck, 37: laneAck}
	for o := Op(1); o < opCount; o++ {
		l, ok := want[o]
		if !ok {
			l = laneControl
		}
		if laneOf(o) != l {
			t.Errorf("%s is on lane %d, want %d", o, laneOf(o), l)
		}
	}
}
