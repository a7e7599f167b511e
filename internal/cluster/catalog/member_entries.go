package catalog

import "github.com/narad-mq/narad/internal/base/model"

// RegisterMember (type 12) writes a member's record, for its first registration and for every
// heartbeat. It marks the member alive, keeps the Draining and Secured flags, and replaces the rest
// of the record. A tombstoned id is rejected with ErrMemberRemoved.
type RegisterMember struct {
	ID         string `json:"id"`
	Addr       string `json:"addr"`                // API address
	RaftAddr   string `json:"raft_addr,omitempty"` // address peers dial for Raft
	At         int64  `json:"at"`                  // Unix milliseconds, the member's clock
	Build      string `json:"build,omitempty"`
	EntryTypes int    `json:"entry_types,omitempty"` // newest type it applies

	// Cluster is the cluster id in the member's replica. The first leader's registration, which is
	// the first entry, sets the cluster's id. A registration from another cluster is rejected.
	Cluster  model.ID `json:"cluster,omitzero"`
	Instance model.ID `json:"instance,omitzero"` // its data directory
	Zone     string   `json:"zone,omitempty"`
	Secured  bool     `json:"secured,omitempty"` // it runs with security on
}

func (c RegisterMember) apply(t *txn) error {
	if err := checkID("member id", c.ID); err != nil {
		return err
	}
	if t.tx.Bucket(bucketRemoved).Get([]byte(c.ID)) != nil {
		return rejectf(model.ErrMemberRemoved, "%q cannot register", c.ID)
	}
	past, err := recoveries(t.tx)
	if err != nil {
		return err
	}
	if !SameCluster(t.cluster, c.Cluster, past) {
		return rejectf(model.ErrOtherCluster, "%q belongs to cluster %s, but this is cluster %s", c.ID, c.Cluster, t.cluster)
	}
	old, _, err := getJSON[model.Member](t.tx, bucketMembers, []byte(c.ID))
	if err != nil {
		return err
	}
	if t.cluster.IsZero() {
		t.cluster = c.Cluster
	}
	return t.putMember(model.Member{
		ID: c.ID, Addr: c.Addr, RaftAddr: c.RaftAddr, Status: model.MemberAlive, Draining: old.Draining,
		HeartbeatAt: c.At, Build: c.Build, EntryTypes: c.EntryTypes, Instance: c.Instance, Zone: c.Zone,
		Secured: old.Secured || c.Secured,
	})
}

func (t *txn) putMember(m model.Member) error {
	t.moved[DomainMembers] = true
	return t.put(bucketMembers, []byte(m.ID), m)
}

// member reads a member's record, or rejects with ErrMemberNotFound.
func (t *txn) member(id string) (model.Member, error) {
	m, ok, err := getJSON[model.Member](t.tx, bucketMembers, []byte(id))
	if err == nil && !ok {
		err = rejectf(model.ErrMemberNotFound, "%q", id)
	}
	return m, err
}

// editMember changes a record that exists.
func (t *txn) editMember(id string, edit func(*model.Member)) error {
	m, err := t.member(id)
	if err != nil {
		return err
	}
	edit(&m)
	return t.putMember(m)
}

// MarkDead (type 13) marks a member dead. It does not reassign the member's partitions.
type MarkDead struct {
	ID string `json:"id"`
}

func (c MarkDead) apply(t *txn) error {
	return t.editMember(c.ID, func(m *model.Member) { m.Status = model.MemberDead })
}

// MarkDraining (type 14) excludes a member from placement. Heartbeats do not clear the flag.
type MarkDraining struct {
	ID string `json:"id"`
}

func (c MarkDraining) apply(t *txn) error {
	return t.editMember(c.ID, func(m *model.Member) { m.Draining = true })
}

// CancelDraining (type 15) lets a draining member receive partitions again.
type CancelDraining struct {
	ID string `json:"id"`
}

func (c CancelDraining) apply(t *txn) error {
	return t.editMember(c.ID, func(m *model.Member) { m.Draining = false })
}

// RemoveMember (type 16) deletes a member's record and tombstones its id and its data directory. It
// is rejected with ErrConflict if the member still leads a partition or appears in a replica set.
type RemoveMember struct {
	ID string `json:"id"`
}

func (c RemoveMember) apply(t *txn) error {
	m, err := t.member(c.ID)
	if err != nil {
		return err
	}
	if err := t.checkUnassigned(c.ID); err != nil {
		return err
	}
	t.moved[DomainMembers] = true
	if err := t.remove(bucketMembers, []byte(c.ID)); err != nil {
		return err
	}
	if !m.Instance.IsZero() {
		if err := t.store(bucketRemoved, volumeTombstone(m.Instance), []byte{1}); err != nil {
			return err
		}
	}
	return t.store(bucketRemoved, []byte(c.ID), []byte{1})
}

// volumeTombstone returns the key for a removed data directory, which cannot collide with a member
// id. This tombstone is never deleted. No entry's outcome depends on it, because older releases do
// not write it. Instead, the leader checks it before admitting or registering a node.
func volumeTombstone(instance model.ID) []byte { return append([]byte{0}, instance[:]...) }

// checkUnassigned rejects a member that leads a partition or appears in a replica set. It scans
// every row, which is acceptable because removals are rare.
func (t *txn) checkUnassigned(id string) error {
	return t.tx.Bucket(bucketAssignments).ForEach(func(k, v []byte) error {
		a, err := decodeJSON[placement](bucketAssignments, k, v)
		topic, p, ok := splitNumbered(k)
		switch {
		case err != nil || !ok:
		case a.Owner == id:
			err = rejectf(model.ErrConflict, "member %q still owns %s/%d", id, topic, p)
		case a.Set != nil && a.Set.Names(id):
			err = rejectf(model.ErrConflict, "member %q still has a replica of %s/%d", id, topic, p)
		}
		return err
	})
}

// ReadmitMember (type 17) deletes the tombstone of an id, for a node that returns with an empty
// data directory.
type ReadmitMember struct {
	ID string `json:"id"`
}

func (c ReadmitMember) apply(t *txn) error {
	if err := checkID("member id", c.ID); err != nil {
		return err
	}
	if t.tx.Bucket(bucketRemoved).Get([]byte(c.ID)) == nil {
		return rejectf(model.ErrMemberNotFound, "%q was not removed", c.ID)
	}
	return t.remove(bucketRemoved, []byte(c.ID))
}
