package metastore

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Each start has a name. The newest one is that of an empty file beside the metastore directory,
// and raft.db knows it. So a directory that is put back as it was at an earlier start is known for
// that, whichever way it came back. It is the name that counts, and not what the file holds: one
// that is copied to where a later start has left its own is one file too many.
const startsSuffix = ".starts" // of the directory with that file

// keyStarts is what raft.db knows the file as: by the name of its last start, and by those before,
// for a crash before the file is renamed.
var keyStarts = []byte("NaradStarts")

// unnamed is the file before the first start.
const unnamed = "unnamed"

// starts are the names beside the metastore directory; newest, whether raft.db knows them all.
func (rd raftDisk) starts(o Options) (names []string, newest bool, err error) {
	dir := o.Dir + startsSuffix
	if err := disk.MkdirDurable(volume, dir); err != nil {
		return nil, false, err
	}
	entries, err := volume.List(dir)
	if err != nil {
		return nil, false, err
	}
	for _, e := range entries {
		names = append(names, e.Name)
	}
	if len(names) == 0 {
		f, err := volume.Open(filepath.Join(dir, unnamed), os.O_RDWR|os.O_CREATE)
		if err != nil {
			return nil, false, err
		}
		if err := f.Close(); err != nil {
			return nil, false, err
		}
		names = []string{unnamed}
	}
	known, err := rd.logs.Get(keyStarts)
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		known, err = []byte(unnamed), nil
	}
	has := strings.Fields(string(known))
	return names, !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(has, name) }), err
}

// nameStart names this start, before Raft acknowledges anything.
func (rd raftDisk) nameStart(o Options, names []string) error {
	name, dir := model.NewID().String(), o.Dir+startsSuffix
	if err := rd.logs.Set(keyStarts, []byte(strings.Join(append(names, name), " "))); err != nil {
		return err
	}
	for _, former := range names {
		if err := volume.Rename(filepath.Join(dir, former), filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return disk.SyncDir(volume, dir)
}
