package catalog

import (
	"encoding/binary"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/narad-mq/narad/internal/base/model"
)

// Recovery records an operator's decision that one node's metadata is the cluster's state, and that
// all other nodes start over from it.
type Recovery struct {
	Cluster model.ID `json:"cluster"`         // the cluster's new id
	Former  model.ID `json:"former,omitzero"` // the previous id; set when the entry is applied
	Node    string   `json:"node"`            // the surviving node
	By      string   `json:"by"`              // the operator
	At      int64    `json:"at"`              // Unix milliseconds
	Index   uint64   `json:"index"`           // of the newest entry the node held
	Lost    []string `json:"lost,omitempty"`  // servers that were in the configuration
}

// RecoverCluster (type 38) records a recovery and gives the cluster a new id, because a former
// member may return with entries that this history lacks.
type RecoverCluster struct {
	Recovery
	Pause *PauseMark `json:"pause,omitempty"` // for the remote children that are not paused
}

// RecoveryPause is why a recovery pauses remote children (ORG-5).
const RecoveryPause = "the cluster was recovered: resume only if the original cluster no longer sends; otherwise the target drops the original's messages as duplicates"

func (c RecoverCluster) apply(t *txn) error {
	if c.Cluster.IsZero() {
		return rejectf(model.ErrInvalid, "a recovery without a cluster id")
	}
	if err := t.eachStub(func(stub *model.Topic) error {
		if c.Pause == nil || stub.Remote.Paused {
			return nil
		}
		c.Pause.put(stub.Remote)
		return t.putTopic(*stub)
	}); err != nil {
		return err
	}
	c.Former, t.cluster = t.cluster, c.Cluster
	return t.put(bucketRecoveries, binary.BigEndian.AppendUint64(nil, c.Index), c.Recovery)
}

// recoveries reads the recoveries recorded in a database, oldest first.
func recoveries(tx *bbolt.Tx) ([]Recovery, error) {
	return readJSON[Recovery](tx, bucketRecoveries, "")
}

// SameCluster reports whether id is the cluster's current id or its id before a recovery. It is
// also true if either id is unknown.
func SameCluster(cluster, id model.ID, past []Recovery) bool {
	return !cluster.Differs(id) || slices.ContainsFunc(past, func(r Recovery) bool { return r.Former == id })
}
