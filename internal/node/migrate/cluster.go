package migrate

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/storage/datadir"
)

// open locks the directories, checks that they are those of one whole cluster, and finds the logs.
//
// The newest metadata of any member has every change that a client saw confirmed, because a
// format-1 leader synced its fsm.db before it responded. So no Raft log needs to be replayed.
func (m *migration) open() error {
	if len(m.Dirs) == 0 {
		return errors.New("no data directory was given")
	}
	for _, name := range m.Dirs {
		d := &directory{path: name}
		m.dirs = append(m.dirs, d)
		if err := d.open(); err != nil {
			return err
		}
	}
	newest := slices.MaxFunc(m.dirs, func(a, b *directory) int { return cmp.Compare(a.meta.index, b.meta.index) })
	m.meta, m.topics = newest.meta, map[string]*catalog.TopicContents{}
	for i, t := range m.meta.Topics {
		m.topics[t.Name] = &m.meta.Topics[i]
	}
	for _, d := range m.dirs {
		if err := checkSameCluster(d, newest); err != nil {
			return err
		}
	}
	if err := m.checkDistinct(); err != nil {
		return err
	}
	unknown := map[model.Incarnation]string{}
	for _, d := range m.dirs {
		if err := m.findLogs(d, unknown); err != nil {
			return err
		}
	}
	return cmp.Or(m.checkUnapplied(unknown), m.checkMembers())
}

// checkSameCluster works without a cluster id, which format 1 does not have. Members of one cluster
// have the same Raft entry at every index that both have applied. If either log is compacted past
// that entry, the root user and the member ids have to tell.
func checkSameCluster(d, newest *directory) error {
	if d.meta.index == 0 {
		return nil
	}
	a, errA := d.raft.entry(d.meta.index)
	b, errB := newest.raft.entry(d.meta.index)
	if err := cmp.Or(errA, errB); err != nil {
		return err
	}
	var same bool
	if a != nil && b != nil {
		same = a.Term == b.Term && bytes.Equal(a.Data, b.Data)
	} else {
		root := d.meta.rootCreated()
		same = (root == 0 || root == newest.meta.rootCreated()) &&
			(len(d.meta.members) == 0 || slices.ContainsFunc(d.meta.members, func(id string) bool { return slices.Contains(newest.meta.members, id) }))
	}
	if !same {
		return fmt.Errorf("%s and %s belong to different clusters: migrate each cluster to an archive of its own", d.path, newest.path)
	}
	return nil
}

// checkDistinct recognizes a copy of a directory by the random salt in its WAL segment headers.
func (m *migration) checkDistinct() error {
	paths, salts := map[string]*directory{}, map[string]*directory{}
	for _, d := range m.dirs {
		if first := paths[d.real]; first != nil {
			return fmt.Errorf("%s and %s are the same directory: name each member's directory once", first.path, d.path)
		}
		paths[d.real] = d
		for _, s := range d.wal {
			b, err := readSmall(s.path)
			if err != nil {
				return err
			}
			salt, ok := walSalt(b, s.base)
			if !ok {
				continue
			}
			if first := salts[string(salt)]; first != nil && first != d {
				return errSameNode(first, d)
			}
			salts[string(salt)] = d
		}
	}
	return nil
}

func errSameNode(a, b *directory) error {
	return fmt.Errorf("%s and %s are directories of the same node: name only the one that it last ran on", a.path, b.path)
}

// findLogs adds the partitions of a directory to m.logs, and topic directories that the metadata
// does not know to unknown.
func (m *migration) findLogs(d *directory, unknown map[model.Incarnation]string) error {
	topics, err := list(path.Join(d.path, "topics"))
	for _, e := range topics {
		dir := path.Join(d.path, "topics", e.Name)
		if !isDir(dir) {
			continue
		}
		marker, err := readSmall(path.Join(dir, "incarnation"))
		if err != nil {
			return err
		}
		t, id := m.topics[e.Name], model.Incarnation(bytes.TrimSpace(marker))
		if _, err := model.ParseIncarnation(string(id)); err != nil && id != "" && t != nil {
			return fmt.Errorf("%s/incarnation is damaged: if the directory belongs to the existing topic %q, write %s into that file", dir, t.Name, t.ID)
		}
		if t == nil || id.Differs(t.ID) {
			unknown[id] = dir
			m.warn("%s is left out: it belongs to a deleted topic", dir)
			continue
		}
		if err := m.findPartitions(d, t, dir); err != nil {
			return err
		}
	}
	return err
}

func (m *migration) findPartitions(d *directory, t *catalog.TopicContents, topicDir string) error {
	entries, err := list(topicDir)
	for _, e := range entries {
		index, ok := datadir.ParsePartition(e.Name)
		if !ok {
			continue
		}
		p := &partition{topic: &t.Topic, index: index, home: d, dir: path.Join(topicDir, e.Name)}
		segments, err := listSegments(p.dir, ".log")
		key := model.PartitionKey{Topic: t.Name, Partition: index}
		switch {
		case err != nil:
			return err
		case len(segments) == 0 && !exists(path.Join(p.dir, "hwm")) && !exists(path.Join(p.dir, aheadName)):
			continue
		case index >= t.Partitions:
			return errBehind(p.dir)
		case m.logs[key] != nil:
			return errSameNode(m.logs[key].home, d)
		}
		p.segments, m.logs[key] = segments, p
		for _, s := range segments {
			m.logBytes += s.size
		}
	}
	return err
}

func errBehind(data string) error {
	return fmt.Errorf("the metadata is older than the data in %s: name the directories of all members, or start the old release once so that it applies its Raft log, stop it, and migrate again", data)
}

// checkUnapplied looks at the Raft entries that no member has applied. After a crash no client has
// seen them confirmed. But if one names a topic that already has data, fsm.db is an older copy.
func (m *migration) checkUnapplied(unknown map[model.Incarnation]string) error {
	most := 0
	for _, d := range m.dirs {
		changes := 0
		for index := m.meta.index + 1; ; index++ {
			e, err := d.raft.entry(index)
			if err != nil {
				return err
			}
			if e == nil {
				break
			}
			if !changesContents(e) {
				continue
			}
			changes++
			for id, dir := range unknown {
				if id != "" && bytes.Contains(e.Data, []byte(id)) {
					return errBehind(dir)
				}
			}
		}
		most = max(most, changes)
	}
	if most > 0 {
		m.warn("%d changes to topics or users are left out: they are in the Raft log, but no member had applied them. "+
			"To include them, start the old release once, stop it, and migrate again", most)
	}
	return nil
}

// checkMembers requires a directory for every member. A format-1 directory does not name its node,
// but partitions never moved, so the assignments of its partitions do. A directory without
// partitions can stand for any member.
func (m *migration) checkMembers() error {
	homes, named := map[string]*directory{}, map[*directory]bool{}
	for key, p := range m.logs {
		id := m.meta.owners[key]
		if first := homes[id]; first != nil && first != p.home {
			return errSameNode(first, p.home)
		}
		homes[id], named[p.home] = p.home, true
	}
	for _, id := range m.Without {
		if !slices.Contains(m.meta.members, id) {
			return fmt.Errorf("--without %q names no member: the members are %q", id, m.meta.members)
		}
		if d := homes[id]; d != nil {
			return fmt.Errorf("--without %q contradicts %s, which is the directory of that member", id, d.path)
		}
	}
	missing := slices.DeleteFunc(slices.Clone(m.meta.members), func(id string) bool { return homes[id] != nil || slices.Contains(m.Without, id) })
	if lacking := len(missing) - (len(m.dirs) - len(named)); lacking > 0 {
		return fmt.Errorf("the cluster has %d members, and the data directory is missing for %d of %q: "+
			"name every member's directory, or give up the messages of a lost member with --without ID", len(m.meta.members), lacking, missing)
	}
	for _, id := range m.Without {
		partitions := 0
		for _, owner := range m.meta.owners {
			if owner == id {
				partitions++
			}
		}
		m.warn("the %d partitions of member %q are empty in the archive", partitions, id)
	}
	return nil
}
