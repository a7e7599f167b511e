package wal

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"

	"github.com/narad-mq/narad/internal/storage/disk"
)

// Unused reports whether the WAL in dir never accepted a record: either it does not exist, or it starts at
// seq 1 and has no frame there.
func Unused(fsys disk.FS, dir string) (bool, error) {
	infos, err := fsys.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	for _, info := range infos {
		base, _, ok := parseSegmentName(info.Name)
		if !ok || info.IsDir {
			continue
		}
		if base != 1 {
			return false, nil
		}
		if empty, err := startsEmpty(fsys, path.Join(dir, info.Name)); err != nil || !empty {
			return false, err
		}
	}
	return err == nil, err
}

// startsEmpty reports whether a segment is empty or begins with a zeroed frame header.
func startsEmpty(fsys disk.FS, name string) (bool, error) {
	f, err := fsys.Open(name, os.O_RDONLY)
	if err != nil {
		return false, err
	}
	var first [frameHeaderSize]byte
	if _, err = f.ReadAt(first[:], 0); errors.Is(err, io.EOF) {
		err = nil
	}
	return first == [frameHeaderSize]byte{}, errors.Join(err, f.Close())
}
