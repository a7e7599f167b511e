package catalog

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/boltfile"
)

// Contents is the part of a catalog that can be restored into another cluster. It names no nodes
// and no remotes, so the new cluster does not contact anything that the original one talks to.
type Contents struct {
	Topics []TopicContents
	Users  []model.Account
}

// TopicContents is a topic with its schemas.
type TopicContents struct {
	model.Topic
	Schemas map[int][]byte `json:"schemas,omitempty"` // by version
}

// Contents reads a consistent snapshot of the contents. It also returns the names of the remote
// children, which it omits.
func (c *Catalog) Contents() (all Contents, remote []string, err error) {
	err = c.view(func(tx *bbolt.Tx) error {
		topics, err := readJSON[model.Topic](tx, bucketTopics, "")
		if err != nil {
			return err
		}
		for _, rec := range topics {
			rec.RestoreID = model.ID{}
			t := TopicContents{Topic: rec, Schemas: map[int][]byte{}}
			if err := rows(tx, bucketSchemas, rec.Name, func(version int, _, doc []byte) error {
				t.Schemas[version] = slices.Clone(doc)
				return nil
			}); err != nil {
				return err
			}
			if all.Topics = append(all.Topics, t); rec.Remote != nil {
				remote = append(remote, rec.Name)
			}
		}
		all.Users, err = readJSON[model.Account](tx, bucketUsers, "")
		return err
	})
	all.Drop(remote)
	return all, remote, err
}

// Drop removes the named topics, which must have no children.
func (c *Contents) Drop(names []string) {
	gone := make(map[string]bool, len(names))
	for _, name := range names {
		gone[name] = true
	}
	c.Topics = slices.DeleteFunc(c.Topics, func(t TopicContents) bool { return gone[t.Name] })
	for i := range c.Topics {
		c.Topics[i].Children = slices.DeleteFunc(c.Topics[i].Children, func(name string) bool { return gone[name] })
	}
}

// Check returns an error if the topic could not be part of a catalog's Contents.
func (t *TopicContents) Check() error {
	_, err := model.ParseIncarnation(string(t.ID))
	switch err = errors.Join(err, model.PathElement(t.Name)); {
	case err != nil:
		return err
	case t.Remote != nil:
		return fmt.Errorf("topic %q is a remote child", t.Name)
	case t.Partitions < 1 || t.Partitions > partitionsStoredMax:
		return fmt.Errorf("topic %q has %d partitions, want 1 to %d", t.Name, t.Partitions, partitionsStoredMax)
	case t.CheckStored() != nil, t.FanoutDelayMS < 0, slices.ContainsFunc(t.AttachOffsets, func(offset int64) bool { return offset < 0 }):
		return fmt.Errorf("topic %q has a setting out of its range", t.Name)
	}
	for i := range t.Redrives {
		if err := t.Redrives[i].Check(t.Partitions); err != nil {
			return fmt.Errorf("topic %q: %w", t.Name, err)
		}
	}
	for version := range t.Schemas {
		if version < 1 || version > len(t.Schemas) {
			return fmt.Errorf("topic %q has schema version %d of %d", t.Name, version, len(t.Schemas))
		}
	}
	return nil
}

// Check rejects users with an invalid name or access key, links that only one side records, and chains of links.
func (c *Contents) Check() error {
	for _, u := range c.Users {
		if err := checkID("username", u.Username); err != nil {
			return err
		}
	}
	if err := checkAccessKeys(c.Users); err != nil {
		return err
	}
	parents := map[string]string{}
	for _, t := range c.Topics {
		if t.Parent != "" {
			parents[t.Name] = t.Parent
		}
	}
	for _, t := range c.Topics {
		for _, child := range t.Children {
			if t.Parent != "" || parents[child] != t.Name {
				return fmt.Errorf("topic %q cannot have the child %q", t.Name, child)
			}
			delete(parents, child)
		}
	}
	for child, parent := range parents {
		return fmt.Errorf("topic %q is not a child of its parent %q", child, parent)
	}
	return nil
}

// Seed is the initial metadata of a cluster that is created from existing data.
type Seed struct {
	Contents
	Cluster model.ID
	Newest  EntryType             // the newest entry type needed to understand the contents
	Members []model.Member        // every member that holds a replicated partition
	Copies  map[string][][]string // members by topic and partition, the leader first; all are in sync
}

// Write creates the database in dir, as of the given index in term 1.
func (s *Seed) Write(dir string, index uint64) error {
	path := filepath.Join(dir, File)
	if err := boltfile.Create(path, filepath.Join(dir, restoreName)); err != nil {
		return err
	}
	db, err := openFSM(path)
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		t := &txn{tx: tx, touched: map[string]touch{}}
		var errs []error
		for _, m := range s.Members {
			errs = append(errs, t.putMember(m))
		}
		for _, u := range s.Users {
			errs = append(errs, t.putUser(u))
		}
		for _, topic := range s.Topics {
			topic.RestoreID = s.Cluster
			errs = append(errs, t.seedTopic(topic, s.Copies[topic.Name]))
		}
		return errors.Join(append(errs, writeFSMMeta(tx, fsmMeta{newest: s.Newest, index: index, term: 1, cluster: s.Cluster, rows: t.rowSum}))...)
	})
	return errors.Join(err, db.Close())
}

func (t *txn) seedTopic(topic TopicContents, copies [][]string) error {
	n := len(copies[0])
	if err := setReplicas(&topic.Topic, n, min(topic.MinInSync, n)); err != nil {
		return err
	}
	if err := t.putTopic(topic.Topic); err != nil {
		return err
	}
	for version, doc := range topic.Schemas {
		if err := t.putSchema(topic.Name, version, doc); err != nil {
			return err
		}
	}
	if n == 1 {
		return t.place(topic.Name, 0, slices.Concat(copies...))
	}
	sets, err := t.newSets(topic.Name, 0, copies)
	if err != nil {
		return err
	}
	return t.putSets(topic.Name, 0, sets)
}
