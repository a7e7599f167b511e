// Package boltfile makes and opens the bbolt files of the metadata: a new one is born whole, and
// one that may be damaged is looked at before anything opens it for good.
package boltfile

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"runtime/debug"
	"time"

	"go.etcd.io/bbolt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

const (
	fileMode    = 0o600
	lockTimeout = time.Second // a second process on the same file is refused after it

	// mmapBytes is address space, not memory: growing a mapping waits for readers,
	// so it starts larger than a database of some 100,000 topics.
	mmapBytes = 256 << 20
)

// Options are those that every file is opened with. Every commit writes the free list: an open
// that rebuilds it holds a record of every page, and installing a snapshot opens.
func Options() *bbolt.Options {
	return &bbolt.Options{Timeout: lockTimeout, FreelistType: bbolt.FreelistMapType, InitialMmapSize: mmapBytes}
}

// Open opens a file for writing.
func Open(path string) (*bbolt.DB, error) {
	db, err := bbolt.Open(path, fileMode, Options())
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	return db, nil
}

// Create makes an empty file durable under its final name: bbolt writes the first
// pages of a new file one by one, so it is born under another name.
func Create(path, transient string) error {
	db, err := Open(transient)
	if err == nil {
		err = db.Close()
	}
	if err != nil {
		return fmt.Errorf("create %s: %w", path, err)
	}
	if err := (disk.OS{}).Rename(transient, path); err != nil {
		return err
	}
	return disk.SyncDir(disk.OS{}, filepath.Dir(path))
}

// Exists reports whether path names a file that holds any bytes.
func Exists(path string) (bool, error) {
	info, err := disk.OS{}.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil && info.Size > 0, err
}

// Inspect hands a read-only transaction on a database to look. What bbolt does with
// pages that are missing or make no sense (fault, or panic) becomes an error here,
// before anything opens the file that would not live through it.
func Inspect(path string, look func(*bbolt.Tx) error) (err error) {
	defer Recover(path, &err)
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	options := Options()
	options.ReadOnly = true
	db, err := bbolt.Open(path, fileMode, options)
	if err != nil {
		return fmt.Errorf("open %s: %w", path, err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	return db.View(func(tx *bbolt.Tx) error {
		err := checkPages(path, tx)
		if err == nil {
			err = look(tx)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		return nil
	})
}

// Recover turns a panic of bbolt, its answer to pages that make no sense,
// into an error: bytes from disk never take the process down.
func Recover(path string, err *error) {
	if r := recover(); r != nil {
		*err = errors.Join(*err, fmt.Errorf("%s: %w: %v", path, model.ErrCorrupt, r))
	}
}
