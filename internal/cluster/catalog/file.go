package catalog

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"go.etcd.io/bbolt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/boltfile"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// File is the database's name in its directory; see the package comment.
const File = "fsm.db"

// Names of the other files in the directory.
const (
	restoreName = "fsm.db.restore"
	copyPrefix  = "fsm.db.snapshot-"
	staleName   = "fsm.db.stale"
)

// volume is the file system of the database; bbolt needs real files.
var volume = disk.OS{}

// openFSM opens fsm.db for writing and creates any missing buckets. It writes nothing if all exist.
func openFSM(path string) (*bbolt.DB, error) {
	db, err := boltfile.Open(path)
	if err != nil {
		return nil, err
	}
	if err := ensureBuckets(db); err != nil {
		return nil, errors.Join(fmt.Errorf("open %s: %w", path, err), db.Close())
	}
	return db, nil
}

func ensureBuckets(db *bbolt.DB) error {
	var missing [][]byte
	var meta fsmMeta
	var trusted bool
	err := db.View(func(tx *bbolt.Tx) (err error) {
		for _, name := range append([][]byte{bucketMeta}, dataBuckets...) {
			if tx.Bucket(name) == nil {
				missing = append(missing, name)
			}
		}
		meta, trusted, err = readFSMMeta(tx)
		return err
	})
	if err != nil || len(missing) == 0 {
		return err
	}
	return db.Update(func(tx *bbolt.Tx) error {
		for _, name := range missing {
			if _, err := tx.CreateBucketIfNotExists(name); err != nil {
				return err
			}
		}
		if trusted {
			return writeFSMMeta(tx, meta)
		}
		return nil
	})
}

// Facts is what Inspect reads from a database before it is opened for use.
type Facts struct {
	Holds   bool // some bucket holds a row, or an index is recorded
	Trusted bool // only the state machine has written the file since it recorded its index
	Index   uint64
	Term    uint64
	Cluster model.ID
	Past    []Recovery
}

// Inspect reads a database without modifying it. It returns an error if the database is corrupt or
// has applied an entry type newer than knows.
func Inspect(path string, knows EntryType) (facts Facts, err error) {
	ok, err := boltfile.Exists(path)
	if err != nil || !ok {
		return Facts{}, err
	}
	err = boltfile.Inspect(path, func(tx *bbolt.Tx) error {
		meta, trusted, err := readFSMMeta(tx)
		if err != nil {
			return err
		}
		if meta.newest > knows {
			return fmt.Errorf("%w: it has applied entry type %d, this build applies 1 to %d: run the release that wrote it, or a later one",
				errNewerDatabase, uint8(meta.newest), uint8(knows))
		}
		sum, err := sumRows(tx)
		if err == nil && trusted && sum != meta.rows {
			err = errRowsChanged
		}
		facts = Facts{Holds: meta.index > 0 || sum != 0, Trusted: trusted, Index: meta.index, Term: meta.term, Cluster: meta.cluster}
		if err != nil {
			return err
		}
		facts.Past, err = recoveries(tx)
		return err
	})
	return facts, err
}

// errNewerDatabase means that the file has applied an entry type that this build does not know.
var errNewerDatabase = fmt.Errorf("%w: written by a newer Narad release than this build", model.ErrFormatVersion)

// Transient reports whether a file is a snapshot copy or a partly installed image left by an
// earlier process. Such a file holds nothing that the database lacks.
func Transient(name string) bool {
	return name == restoreName || strings.HasPrefix(name, copyPrefix)
}

// SetAside renames fsm.db to fsm.db.stale, or to fsm.db.stale.<ns> when an earlier
// one is still there, and returns the new name.
func SetAside(dir string, now time.Time) (string, error) {
	stale := filepath.Join(dir, staleName)
	if _, err := volume.Stat(stale); err == nil {
		stale = fmt.Sprintf("%s.%d", stale, now.UnixNano())
	} else if !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	if err := volume.Rename(filepath.Join(dir, File), stale); err != nil {
		return "", err
	}
	return stale, disk.SyncDir(volume, dir)
}
