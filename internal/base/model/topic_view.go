package model

import "fmt"

// Assignment is the replicated placement of one partition.
type Assignment struct {
	Topic     string `json:"topic"`
	Partition int    `json:"partition"`
	Owner     string `json:"owner"`            // member id; "" = unassigned
	Target    string `json:"target,omitempty"` // member id a move is taking it to

	Set *ReplicaSet `json:"set,omitempty"` // nil = the partition never had a replica besides its leader
}

// TopicView is a topic with its placement, as this node's metadata has it. It is immutable, shared
// by all readers, and replaced as a whole when the topic or its placement
// changes. Hot paths hold and compare pointers.
type TopicView struct {
	Topic
	Owners        []string      // member id of each partition's leader; "" = unassigned
	Targets       []string      // member id a move takes the partition to; nil when none moves
	Sets          []*ReplicaSet // by partition, see SetOf; nil if no partition ever had a second replica
	SchemaVersion int           // newest schema version, 0 = no schema
	// SchemaCounter is the key of a loaded schema. It grows with every change of the schema history, and
	// never repeats, even if the topic is deleted and created again. It means nothing on another node or
	// after a restart.
	SchemaCounter uint64
}

// OwnerOf returns the member that leads partition p, "" when p is out of range or
// unassigned.
func (v *TopicView) OwnerOf(p int) string {
	if p < 0 || p >= len(v.Owners) {
		return ""
	}
	return v.Owners[p]
}

// SetOf returns the replica set of partition p; nil if it never had a replica besides its leader.
func (v *TopicView) SetOf(p int) *ReplicaSet {
	if p < 0 || p >= len(v.Sets) {
		return nil
	}
	return v.Sets[p]
}

// PartitionKey names one partition of a topic by name.
type PartitionKey struct {
	Topic     string
	Partition int
}

func (k PartitionKey) String() string { return fmt.Sprintf("%s/%d", k.Topic, k.Partition) }
