package router

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// routesMax limits the topics whose routes a Table caches. Beyond it the cache is cleared.
const routesMax = 1 << 16

// Directory is this node's replica of the metadata; package metastore implements it.
type Directory interface {
	// Topic returns the current view; the same pointer until the topic changes.
	Topic(name string) (*model.TopicView, bool)
	Members() []model.Member
	Version(catalog.Domain) uint64
	// CaughtUp reports whether the metadata has caught up at least once since the node started.
	CaughtUp() bool
}

// Target is a member to which requests can be sent.
type Target struct {
	ID    string
	Addr  string // API address, host:port; "" = no member record
	Alive bool   // by membership; this node always is
	Local bool   // this node
}

// Table finds the leaders of partitions, using only the local metadata. A lookup costs one atomic load and
// a version comparison. The first lookup after a change rebuilds what became stale. Heartbeats do not
// invalidate anything.
type Table struct {
	node    string
	replica Directory

	mu   sync.Mutex // serialises the replacement of view
	view atomic.Pointer[members]
}

// members is a snapshot of one version of the member records, with the routes built from it.
type members struct {
	version atomic.Uint64
	list    []Target // ascending by id
	byID    map[string]Target

	routes sync.Map     // topic name -> *route
	size   atomic.Int64 // approximate number of entries in routes
}

// route lists the nodes that lead a topic's partitions.
type route struct {
	view   *model.TopicView // the route is valid only for this view
	local  bool             // this node owns a partition
	others []Target         // the other owners with an address, each once, ascending by id

	turns   *rotation    // which leader a consume asks next; nil without others
	fillDue atomic.Int64 // on Router.now: before this time, other leaders are not asked to fill a batch that has messages
	deaths  sync.Map     // Target -> the last Router.now at which that leader reported dying messages
}

// NewTable returns a table for the member whose id is node.
func NewTable(node string, replica Directory) *Table {
	return &Table{node: node, replica: replica}
}

// Owner returns the leader of a partition. It returns ErrUnavailable until the metadata has caught up once
// and for a partition without a leader, ErrTopicNotFound for an unknown topic, and ErrInvalid for a
// partition out of range. Another member without a record is not alive and has no address.
func (t *Table) Owner(topic string, p int) (Target, error) {
	v, err := t.topic(topic)
	if err != nil {
		return Target{}, err
	}
	if p < 0 || p >= v.Partitions {
		return Target{}, errPartitionRange
	}
	owner := v.OwnerOf(p)
	if owner == "" {
		return Target{}, fmt.Errorf("%w: %s/%d has no owner", model.ErrUnavailable, topic, p)
	}
	return t.member(owner), nil
}

// Members are the members with a record, ascending by id; the slice is shared.
func (t *Table) Members() []Target { return t.members().list }

// topic returns the view of a topic. It fails until the local metadata has caught up, and for a remote
// child.
func (t *Table) topic(name string) (*model.TopicView, error) {
	v, err := t.topicOrStub(name)
	if err != nil {
		return nil, err
	}
	return v, v.CheckLocal()
}

func (t *Table) topicOrStub(name string) (*model.TopicView, error) {
	if !t.replica.CaughtUp() {
		return nil, fmt.Errorf("%w: replica has not caught up with the leader since start", model.ErrUnavailable)
	}
	v, ok := t.replica.Topic(name)
	if !ok {
		return nil, fmt.Errorf("%w: %q", model.ErrTopicNotFound, name)
	}
	return v, nil
}

func (t *Table) member(id string) Target {
	if m, ok := t.members().byID[id]; ok {
		return m
	}
	return Target{ID: id, Alive: id == t.node, Local: id == t.node}
}

// route returns the current route for v, from the cache if possible.
func (t *Table) route(v *model.TopicView) *route {
	m := t.members()
	known, ok := m.routes.Load(v.Name)
	if ok && known.(*route).view == v {
		return known.(*route)
	}
	r := &route{view: v}
	for _, owner := range v.Owners {
		if owner == t.node {
			r.local = true
		} else if o, ok := m.byID[owner]; ok && o.Addr != "" && !slices.Contains(r.others, o) {
			r.others = append(r.others, o)
		}
	}
	slices.SortFunc(r.others, byID)
	if len(r.others) > 0 {
		var old *rotation
		if ok {
			old = known.(*route).turns
		}
		r.turns = newRotation(t.node, r, old)
	}
	if !ok && m.size.Add(1) > routesMax {
		m.routes.Clear() // most entries are for deleted topics
		m.size.Store(1)
	}
	m.routes.Store(v.Name, r)
	return r
}

// alive reports whether any other owner can be asked.
func (r *route) alive() bool {
	return slices.ContainsFunc(r.others, func(o Target) bool { return o.Alive })
}

// members is the snapshot of the current member records.
func (t *Table) members() *members {
	m := t.view.Load()
	if m != nil && m.version.Load() == t.replica.Version(catalog.DomainMembers) {
		return m
	}
	return t.renew()
}

// renew reloads the member records. It keeps the snapshot if nothing that routes depend on has changed.
func (t *Table) renew() *members {
	t.mu.Lock()
	defer t.mu.Unlock()
	version := t.replica.Version(catalog.DomainMembers) // read first, so that the records are at least this new
	old := t.view.Load()
	if old != nil && old.version.Load() == version {
		return old
	}
	records := t.replica.Members()
	list := make([]Target, len(records))
	for i := range records {
		r := &records[i]
		local := r.ID == t.node
		list[i] = Target{ID: r.ID, Addr: r.Addr, Alive: local || r.Status == model.MemberAlive, Local: local}
	}
	slices.SortFunc(list, byID)
	if old != nil && slices.Equal(old.list, list) {
		old.version.Store(version)
		return old
	}
	m := &members{list: list, byID: make(map[string]Target, len(list))}
	for _, x := range list {
		m.byID[x.ID] = x
	}
	m.version.Store(version)
	t.view.Store(m)
	return m
}

func byID(a, b Target) int { return strings.Compare(a.ID, b.ID) }

// moved reports whether a partition's leader has changed since view, within the same incarnation of its
// topic.
func (t *Table) moved(view *model.TopicView, p int) bool {
	now, ok := t.replica.Topic(view.Name)
	return ok && now.ID == view.ID && now.OwnerOf(p) != view.OwnerOf(p)
}
