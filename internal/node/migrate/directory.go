package migrate

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"

	"github.com/narad-mq/narad/internal/storage/disk"
)

// directory is one format-1 data directory. It is locked against a starting node until close.
type directory struct {
	path   string
	real   string // absolute, without symbolic links
	unlock func() error
	meta   *metadata
	raft   raftLog

	wal        []segment
	checkpoint int64 // first sequence number of the WAL that is not known to be committed
}

func (d *directory) open() (err error) {
	info, err := disk.OS{}.Stat(d.path)
	switch {
	case err != nil:
		return fmt.Errorf("cannot read the data directory: %w", err)
	case !info.IsDir:
		return fmt.Errorf("%s is a file: name the data directory of a stopped node", d.path)
	}
	if d.real, err = RealPath(d.path); err != nil {
		return err
	}
	switch d.unlock, err = disk.LockShared(path.Join(d.path, "LOCK")); {
	case errors.Is(err, disk.ErrLocked):
		return fmt.Errorf("%s is in use by a running node: stop every node of the cluster, then migrate", d.path)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if err := d.openMetadata(); err != nil {
		return err
	}
	d.wal, err = listSegments(path.Join(d.path, walDir), ".wal")
	return err
}

// openMetadata takes the format from fsm.db. An identity file says little: format 2 creates it even
// in a format-1 directory that it then fails to open.
func (d *directory) openMetadata() (err error) {
	has := func(name string) bool { return exists(path.Join(d.path, name)) }
	fsm := path.Join(d.path, "metastore/fsm.db")
	switch {
	case exists(fsm):
		if d.meta, err = readMetadata(fsm); err == nil && d.meta.index == 0 && has("identity") {
			err = errLaterFormat
		}
	case has("metastore") || has("topics") || has(walDir):
		return fmt.Errorf("%s is missing, and it holds the topics and users: move it back if it was moved away, and start no node on this directory until then", fsm)
	default:
		return fmt.Errorf("%s holds no Narad data: name the directory that the old node was given as --data-dir, which contains metastore/", d.path)
	}
	if err == nil {
		d.raft, err = openRaftLog(path.Join(d.path, "metastore/raft.db"))
	}
	switch {
	case errors.Is(err, errLaterFormat):
		return fmt.Errorf("%s has data format 2 or later and needs no migration: run 'narad serve' on it, and use 'narad backup' for an archive", d.path)
	case err == nil || errors.Is(err, fs.ErrPermission):
		return err
	}
	return fmt.Errorf("the metadata in %s is damaged (%w): replace its metastore directory with a backup or with that of another member", d.path, err)
}

func (d *directory) close() (err error) {
	if d.raft.store != nil {
		err = d.raft.store.Close()
	}
	if d.unlock != nil {
		err = errors.Join(err, d.unlock())
	}
	return err
}

// RealPath returns the absolute path of an existing file, without symbolic links.
func RealPath(name string) (string, error) {
	name, err := filepath.Abs(name)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(name)
}
