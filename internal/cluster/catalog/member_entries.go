package catalog

import "github.com/narad-mq/narad/internal/base/model"

// RegisterMember (type 12) writes a member's record: its first registration and
// every heartbeat. It turns the member alive and keeps the marks Draining and Secured;
// the rest of the record is replaced. A tombstoned id is refused with ErrMemberRemoved.
type RegisterMember struct {
	ID         string `json:"id"`
	Addr       string `json:"addr"`                // API address
	RaftAddr   string `json:"raft_addr,omitempty"` // address peers dial for Raft
	At         int64  `json:"at"`                  // Unix milliseconds, the member's clock
	Build      string `json:"build,omitempty"`
	EntryTypes int    `json:"entry_types,omitempty"` // newest type it applies

	// Cluster is the one the member's replica is of. The first leader's registration,
	// the first entry there is, founds it; one of another cluster is refused.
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
		return refusef(model.ErrMemberRemoved, "%q cannot register", c.ID)
	}
	past, err := recoveries(t.tx)
	if err != nil {
		return err
	}
	if !SameCluster(t.cluster, c.Cluster, past) {
		return refusef(model.ErrOtherCluster, "%q is of cluster %s, this is cluster %s", c.ID, c.Cluster, t.cluster)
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

// member reads a record, or refuses with ErrMemberNotFound.
func (t *txn) member(id string) (model.Member, error) {
	m, ok, err := getJSON[model.Member](t.tx, bucketMembers, []byte(id))
	if err == nil && !ok {
		err = refusef(model.ErrMemberNotFound, "%q", id)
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

// MarkDead (type 13) marks a member dead; its partitions stay its own.
type MarkDead struct {
	ID string `json:"id"`
}

func (c MarkDead) apply(t *txn) error {
	return t.editMember(c.ID, func(m *model.Member) { m.Status = model.MemberDead })
}

// MarkDraining (type 14) takes a member out of placement; it survives heartbeats.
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

// RemoveMember (type 16) deletes a member's record and tombstones its id and its volume. A member
// that still owns a partition, or has to do with its copies, is refused with ErrConflict.
type RemoveMember struct {
	ID string `json:"id"`
}

func (c RemoveMember) apply(t *txn) error {
	m, err := t.member(c.ID)
	if err != nil {
		return err
	}
	if err := t.ownsNothing(c.ID); err != nil {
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

// volumeTombstone is the key of a removed volume, which no id has. It is never lifted. No entry's outcome depends
// on it, for older releases do not write it: the leader looks at it before it admits or registers.
func volumeTombstone(instance model.ID) []byte { return append([]byte{0}, instance[:]...) }

// ownsNothing refuses a member that some assignment names as owner. It walks every
// row: a removal happens a few times in a cluster's life.
func (t *txn) ownsNothing(id string) error {
	return t.tx.Bucket(bucketAssignments).ForEach(func(k, v []byte) error {
		a, err := decodeJSON[placement](bucketAssignments, k, v)
		topic, p, ok := splitNumbered(k)
		switch {
		case err != nil || !ok:
		case a.Owner == id:
			err = refusef(model.ErrConflict, "member %q still owns %s/%d", id, topic, p)
		case a.Set != nil && a.Set.Names(id):
			err = refusef(model.ErrConflict, "member %q is still one of the copies of %s/%d", id, topic, p)
		}
		return err
	})
}

// ReadmitMember (type 17) lifts the tombstone of an id, for a node that comes back
// with an empty volume.
type ReadmitMember struct {
	ID string `json:"id"`
}

func (c ReadmitMember) apply(t *txn) error {
	if err := checkID("member id", c.ID); err != nil {
		return err
	}
	if t.tx.Bucket(bucketRemoved).Get([]byte(c.ID)) == nil {
		return refusef(model.ErrMemberNotFound, "%q was not removed", c.ID)
	}
	return t.remove(bucketRemoved, []byte(c.ID))
}
