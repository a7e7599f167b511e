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

// Each start gets a unique name. An empty file next to the metastore directory carries the newest name, and raft.db
// records it. A metastore directory that was restored to its state at an earlier start is therefore detected, however
// it was restored. The name is the file's name and not its content, so copying an old file to where a later start has
// left its own gives two files and overwrites nothing.
const startsSuffix = ".starts" // suffix of the directory that holds that file

// keyStarts is the key under which raft.db stores the name of its last start. The previous names are stored with it,
// in case of a crash before the file is renamed.
var keyStarts = []byte("NaradStarts")

// unnamed is the file's name before the first start.
const unnamed = "unnamed"

// starts returns the start names found next to the metastore directory. newest reports whether raft.db knows them
// all.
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

// nameStart gives this start a new name. It must run before Raft acknowledges anything.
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
