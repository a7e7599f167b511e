package catalog

import (
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/model"
)

// shardCount spreads the topics over copy-on-write maps small enough to copy on
// every change: about 10 topics each at 10,000.
const shardCount = 1024

type topicMap = map[string]*model.TopicView

// Domain is one part of the replicated state with a version of its own.
type Domain uint8

// The domains. A change to a topic's schema or placement bumps both its own domain and
// DomainTopics, because the topic's view changes too.
const (
	DomainTopics      Domain = iota // views: records, placement, schema versions
	DomainAssignments               // owners and move targets
	DomainSchemas                   // schema histories
	DomainMembers                   // member records
	DomainUsers                     // users and grants
	DomainRemotes                   // remotes

	domainCount
)

// views holds the replica's topics and members as immutable values in memory. Only the state
// machine's goroutine writes them; readers need no lock.
type views struct {
	seed    maphash.Seed
	shards  [shardCount]atomic.Pointer[topicMap] // a map is never written once stored
	members atomic.Pointer[[]model.Member]       // ascending by id
	names   atomic.Pointer[nameIndex]
	domains [domainCount]atomic.Uint64 // bumped after a change to the domain is visible

	schemaBytes atomic.Int64                  // total size of all schema versions
	cluster     atomic.Pointer[model.ID]      // never nil
	remotesMove atomic.Pointer[chan struct{}] // closed and replaced when DomainRemotes changes

	mu     sync.RWMutex        // guards folds, owned, copies and stubs
	folds  map[string][]string // lower-cased name -> the names that fold to it
	owned  map[string]int      // member id -> partitions it leads
	copies map[string]int      // member id -> partitions it is assigned to follow
	stubs  map[string]struct{} // names of remote children

	ids    map[string]string // interned member ids; writer only
	notify *notifier
}

// nameIndex is the sorted list of topic names at one version. A listing rebuilds it if the version
// has changed.
type nameIndex struct {
	version uint64
	names   []string
}

// changes is a transaction's effect on the views. A nil topic view means that the topic was
// deleted.
type changes struct {
	topics      topicMap
	members     []model.Member
	moved       [domainCount]bool // domains that changed
	schemaBytes int64             // new total size of all schema versions
	cluster     model.ID          // new cluster id
}

func newViews() *views {
	vs := &views{
		seed: maphash.MakeSeed(), folds: map[string][]string{}, owned: map[string]int{}, copies: map[string]int{},
		stubs: map[string]struct{}{}, ids: map[string]string{}, notify: newNotifier(),
	}
	vs.members.Store(&[]model.Member{})
	vs.cluster.Store(&model.ID{})
	vs.remotesMove.Store(new(make(chan struct{})))
	return vs
}

// Version increases after each change to a domain becomes visible, so data read after loading a
// version is at least that new. It costs one atomic load. Versions are not comparable across nodes
// or restarts.
func (vs *views) Version(d Domain) uint64 { return vs.domains[d].Load() }

// TopicsVersion is the Version of DomainTopics. While it is unchanged, Topic returns the same
// views.
func (vs *views) TopicsVersion() uint64 { return vs.Version(DomainTopics) }

func (vs *views) shard(name string) *atomic.Pointer[topicMap] {
	return &vs.shards[maphash.String(vs.seed, name)%shardCount]
}

// Topic returns the view of a topic: one map load, no lock, no database.
func (vs *views) Topic(name string) (*model.TopicView, bool) {
	m := vs.shard(name).Load()
	if m == nil {
		return nil, false
	}
	v, ok := (*m)[name]
	return v, ok
}

// Range calls f with every topic, in no order, until it returns false. Topics
// that change meanwhile may or may not be seen.
func (vs *views) Range(f func(*model.TopicView) bool) {
	for i := range vs.shards {
		m := vs.shards[i].Load()
		if m == nil {
			continue
		}
		for _, v := range *m {
			if !f(v) {
				return
			}
		}
	}
}

// sortedNames is the sorted list of names as of some version at or after the call.
func (vs *views) sortedNames() []string {
	version := vs.domains[DomainTopics].Load()
	if idx := vs.names.Load(); idx != nil && idx.version == version {
		return idx.names
	}
	var names []string
	vs.Range(func(v *model.TopicView) bool {
		names = append(names, v.Name)
		return true
	})
	slices.Sort(names)
	vs.names.Store(&nameIndex{version: version, names: names})
	return names
}

// ListTopics returns up to limit topics whose names follow after, in byte order,
// and whether another one follows them (TL-1).
func (vs *views) ListTopics(after string, limit int) (page []*model.TopicView, more bool) {
	names := vs.sortedNames()
	i, found := slices.BinarySearch(names, after)
	if found {
		i++
	}
	for ; i < len(names); i++ {
		v, ok := vs.Topic(names[i])
		if !ok {
			continue // deleted since the names were sorted
		}
		if len(page) >= limit {
			return page, true
		}
		page = append(page, v)
	}
	return page, false
}

// Subscribe calls f with every topic that changes, in the order of the changes, on one goroutine. v
// is the view at the time of the call, or nil if the topic is gone. Pending changes to a topic are
// coalesced, so a delete and recreate may appear only as a new incarnation. f must not block for
// long, because it delays other subscribers.
func (vs *views) Subscribe(f func(name string, v *model.TopicView)) (cancel func()) {
	return vs.notify.subscribe(func(name string) {
		v, _ := vs.Topic(name)
		f(name, v)
	})
}

// publish makes changes visible, then bumps the versions, then notifies subscribers. Only the
// writer calls it.
func (vs *views) publish(ch changes) {
	if ch.moved[DomainMembers] {
		vs.members.Store(&ch.members)
	}
	vs.schemaBytes.Store(ch.schemaBytes)
	if *vs.cluster.Load() != ch.cluster {
		vs.cluster.Store(&ch.cluster)
	}
	vs.publishTopics(ch.topics)
	for d, moved := range ch.moved {
		if moved {
			vs.domains[d].Add(1)
		}
	}
	if ch.moved[DomainRemotes] {
		close(*vs.remotesMove.Swap(new(make(chan struct{}))))
	}
	vs.notify.push(slices.Sorted(maps.Keys(ch.topics)))
}

func (vs *views) publishTopics(topics topicMap) {
	if len(topics) == 0 {
		return
	}
	vs.mu.Lock()
	defer vs.mu.Unlock()
	for name, v := range topics {
		vs.replace(name, v)
	}
}

// replace swaps one topic; caller holds mu.
func (vs *views) replace(name string, v *model.TopicView) {
	shard := vs.shard(name)
	next := topicMap{}
	if m := shard.Load(); m != nil {
		next = maps.Clone(*m)
	}
	old := next[name]
	switch {
	case v != nil:
		next[name] = v
	case old == nil:
		return
	default:
		delete(next, name)
	}
	if old != nil {
		vs.count(old, -1)
	}
	if v != nil {
		vs.count(v, 1)
	}
	if v != nil && v.Remote != nil {
		vs.stubs[name] = struct{}{}
	} else {
		delete(vs.stubs, name)
	}
	if (old == nil) != (v == nil) {
		vs.fold(name, v != nil)
	}
	shard.Store(&next)
}

// count adds a topic's partitions to the per-member counts, or subtracts them. The caller holds mu.
func (vs *views) count(v *model.TopicView, by int) {
	for p, owner := range v.Owners {
		add(vs.owned, owner, by)
		set := v.SetOf(p)
		if set == nil {
			continue
		}
		for _, id := range set.Replicas {
			if id != owner {
				add(vs.copies, id, by)
			}
		}
	}
}

func add(sums map[string]int, id string, by int) {
	if id == "" {
		return
	}
	if sums[id] += by; sums[id] == 0 {
		delete(sums, id)
	}
}

func (vs *views) fold(name string, add bool) {
	key := foldName(name)
	if add {
		vs.folds[key] = append(slices.Clip(vs.folds[key]), name)
		return
	}
	rest := slices.DeleteFunc(slices.Clone(vs.folds[key]), func(n string) bool { return n == name })
	if len(rest) == 0 {
		delete(vs.folds, key)
		return
	}
	vs.folds[key] = rest
}

// NameTaken returns the topic whose name is this one, or differs from it only by
// letter case.
func (vs *views) NameTaken(name string) (existing string, ok bool) {
	if _, ok := vs.Topic(name); ok {
		return name, true
	}
	if names := vs.foldsOf(foldName(name)); len(names) > 0 {
		return names[0], true
	}
	return "", false
}

// foldsOf is the names that fold to key; the slice is never written.
func (vs *views) foldsOf(key string) []string {
	vs.mu.RLock()
	defer vs.mu.RUnlock()
	return vs.folds[key]
}

// stubNames is the names of the remote children, copied: they are few.
func (vs *views) stubNames() map[string]struct{} {
	vs.mu.RLock()
	defer vs.mu.RUnlock()
	return maps.Clone(vs.stubs)
}

// RemotesChanged is closed once the next change of remotes is visible.
func (vs *views) RemotesChanged() <-chan struct{} { return *vs.remotesMove.Load() }

// RemoteLinks names the remote children that send through a remote, as parent/child, sorted.
func (vs *views) RemoteLinks(remote string) []string {
	links := []string{}
	for name := range vs.stubNames() {
		if v, ok := vs.Topic(name); ok && v.Remote != nil && v.Remote.Name == remote {
			links = append(links, v.Parent+"/"+name)
		}
	}
	slices.Sort(links)
	return links
}

// foldName maps A-Z to a-z and nothing else: names are ASCII, and every node must
// fold alike whatever its release knows of other letters.
func foldName(name string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' {
			return r + ('a' - 'A')
		}
		return r
	}, name)
}

// Members returns the member records, ascending by id; the slice is shared.
func (vs *views) Members() []model.Member { return *vs.members.Load() }

// OwnedPartitions returns how many partitions a member leads.
func (vs *views) OwnedPartitions(id string) int {
	vs.mu.RLock()
	defer vs.mu.RUnlock()
	return vs.owned[id]
}

// HeldCopies returns how many partitions a member leads or is assigned to follow.
func (vs *views) HeldCopies(id string) int {
	vs.mu.RLock()
	defer vs.mu.RUnlock()
	return vs.owned[id] + vs.copies[id]
}

// intern returns the one copy of a member id that views share. Writer only; the
// ids of a cluster are few.
func (vs *views) intern(id string) string {
	if kept, ok := vs.ids[id]; ok {
		return kept
	}
	vs.ids[id] = id
	return id
}
