package catalog

import (
	"bytes"
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/narad-mq/narad/internal/base/model"
)

// Schemas reads a topic's schema history; version n is at index n-1.
func (c *Catalog) Schemas(topic string) (history [][]byte, err error) {
	err = c.view(func(tx *bbolt.Tx) (err error) {
		history, err = readSchemas(tx, topic)
		return err
	})
	return history, err
}

// LatestSchema reads the newest schema version of a topic and nothing of the older
// ones; version 0 is a topic without schema.
func (c *Catalog) LatestSchema(topic string) (doc []byte, version int, err error) {
	err = c.view(func(tx *bbolt.Tx) error {
		if version = latestSchema(tx, topic); version > 0 {
			doc = bytes.Clone(tx.Bucket(bucketSchemas).Get(numbered(topic, version)))
		}
		return nil
	})
	return doc, version, err
}

// Removed reports whether an id is tombstoned: its node was decommissioned, and has
// not been readmitted.
func (c *Catalog) Removed(id string) (removed bool, err error) {
	err = c.view(func(tx *bbolt.Tx) error {
		removed = tx.Bucket(bucketRemoved).Get([]byte(id)) != nil
		return nil
	})
	return removed, err
}

// VolumeRemoved reports whether a data directory belonged to a member when that member was removed.
func (c *Catalog) VolumeRemoved(instance model.ID) (bool, error) {
	return c.Removed(string(volumeTombstone(instance)))
}

// UsersVersion increases after each change to a user becomes visible, so users read after loading a
// version are at least that new. It costs one atomic load.
func (c *Catalog) UsersVersion() uint64 { return c.Version(DomainUsers) }

// User reads one user's record.
func (c *Catalog) User(name string) (u model.Account, ok bool, err error) {
	err = c.view(func(tx *bbolt.Tx) (err error) {
		u, ok, err = getJSON[model.Account](tx, bucketUsers, []byte(name))
		return err
	})
	return u, ok, err
}

// Users reads every user, by name in byte order.
func (c *Catalog) Users() (users []model.User, err error) {
	err = c.view(func(tx *bbolt.Tx) (err error) {
		users, err = readJSON[model.User](tx, bucketUsers, "")
		return err
	})
	return users, err
}

// HasUsers reports whether any user exists.
func (c *Catalog) HasUsers() (any bool, err error) {
	err = c.view(func(tx *bbolt.Tx) error {
		k, _ := tx.Bucket(bucketUsers).Cursor().First()
		any = k != nil
		return nil
	})
	return any, err
}

// Remote reads one remote.
func (c *Catalog) Remote(name string) (r model.Remote, ok bool, err error) {
	err = c.view(func(tx *bbolt.Tx) (err error) {
		r, ok, err = getJSON[model.Remote](tx, bucketRemotes, remoteKey(name))
		return err
	})
	return r, ok, err
}

// Remotes reads every remote, by name in byte order.
func (c *Catalog) Remotes() (remotes []model.Remote, err error) {
	err = c.view(func(tx *bbolt.Tx) (err error) {
		remotes, err = readJSON[model.Remote](tx, bucketRemotes, remotePrefix)
		return err
	})
	return remotes, err
}

// RemoteKeys reads the cluster's salt and each key's usage. If there is no salt, no remote was ever
// created.
func (c *Catalog) RemoteKeys() (keys model.RemoteKeys, err error) {
	err = c.view(func(tx *bbolt.Tx) (err error) {
		keys, _, err = getJSON[model.RemoteKeys](tx, bucketRemotes, keyRemoteKeys)
		return err
	})
	return keys, err
}

// OrphanPlacements are up to limit assignment rows that belong to no partition, in the
// order of their keys: the topic is gone, or the partition is past its count. Release
// 3.0 could leave them behind; PrunePlacement deletes them.
func (c *Catalog) OrphanPlacements(limit int) (rows []model.PartitionKey, err error) {
	err = c.view(func(tx *bbolt.Tx) (err error) {
		rows, err = orphanRows(tx, limit)
		return err
	})
	return rows, err
}

// orphanRows merges topics and assignments, which both sort by name.
func orphanRows(tx *bbolt.Tx, limit int) (rows []model.PartitionKey, err error) {
	topics := tx.Bucket(bucketTopics).Cursor()
	name, record := topics.First()
	partitions := -1 // of the topic at name; -1 = not decoded yet
	c := tx.Bucket(bucketAssignments).Cursor()
	for k, _ := c.First(); k != nil && len(rows) < limit; k, _ = c.Next() {
		topic, p, ok := splitNumbered(k)
		if !ok {
			return nil, fmt.Errorf("fsm.db: assignment %q: %w", k, model.ErrCorrupt)
		}
		for name != nil && bytes.Compare(name, topic) < 0 {
			name, record = topics.Next()
			partitions = -1
		}
		if bytes.Equal(name, topic) {
			if partitions < 0 {
				rec, err := decodeJSON[model.Topic](bucketTopics, name, record)
				if err != nil {
					return nil, err
				}
				partitions = rec.Partitions
			}
			if p < partitions {
				continue
			}
		}
		rows = append(rows, model.PartitionKey{Topic: string(topic), Partition: p})
	}
	return rows, nil
}

// Recoveries reads the recoveries of the cluster, the oldest first.
func (c *Catalog) Recoveries() (past []Recovery, err error) {
	err = c.view(func(tx *bbolt.Tx) (err error) {
		past, err = recoveries(tx)
		return err
	})
	return past, err
}
