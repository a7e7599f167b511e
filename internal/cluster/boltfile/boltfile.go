// Package boltfile creates and opens the bbolt files that store metadata. It creates new files
// atomically, and checks existing files for corruption before they are opened for use.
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
	lockTimeout = time.Second // how long a second process waits for the file lock before failing

	// mmapBytes reserves address space, not memory. Growing the mapping blocks on readers, so it
	// starts out large enough for about 100,000 topics.
	mmapBytes = 256 << 20
)

// Options returns the options for opening any file. Every commit writes the free list, because
// rebuilding the list on open needs memory for every page, and installing a snapshot reopens the
// file.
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

// Create atomically creates an empty, durable database at path. bbolt does not write a new file's
// first pages atomically, so the file is created as transient and then renamed.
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

// Inspect checks the page structure of a database and calls look with a read-only transaction.
// bbolt faults or panics on missing or corrupt pages. Inspect turns both into errors, so call it
// before opening the file in code that would not survive them.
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

// Recover converts a bbolt panic, which is how bbolt reports corrupt pages, into an error. Corrupt
// data on disk must never crash the process.
func Recover(path string, err *error) {
	if r := recover(); r != nil {
		*err = errors.Join(*err, fmt.Errorf("%s: %w: %v", path, model.ErrCorrupt, r))
	}
}
