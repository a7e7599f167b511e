package wal

import (
	"errors"
	"log/slog"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// formatVersion is the version of the segments. A later one ends its names with ".v<N>.wal".
const formatVersion = 2

// checkedSegments bounds the cost of CheckFormat. Whatever a newer release wrote before a rollback is
// at the end of the log, but the newest segment may be empty.
const checkedSegments = 2

// checkNames returns a *model.FormatError for a segment of another version among the files of dir.
// Format 1 segments beside current ones are only logged: a release that did not recognise them has
// served this directory since, and its data has to keep opening.
func checkNames(dir string, infos []disk.Info, log *slog.Logger) error {
	var older error
	current := false
	for _, info := range infos {
		stem, ok := strings.CutSuffix(info.Name, segmentSuffix)
		if !ok || info.IsDir {
			continue
		}
		name := path.Join(dir, info.Name)
		_, digits, _ := strings.Cut(stem, ".v")
		if found, err := strconv.Atoi(digits); err == nil && found > formatVersion {
			return &model.FormatError{File: name, Kind: "WAL segment version", Found: found, Reads: formatVersion}
		}
		if _, ok := disk.ParseNumbered(info.Name, segmentSuffix); ok && older == nil {
			older = model.Format1Error(name)
		}
		if _, _, ok := parseSegmentName(info.Name); ok {
			current = true
		}
	}
	if older != nil && current {
		log.Warn("ingress WAL: segments of data format 1 are left alone; their messages are not delivered", "err", older)
		return nil
	}
	return older
}

// checkpointFormatError returns a *model.FormatError if b is a checkpoint of a later version.
func checkpointFormatError(name string, b []byte) error {
	if found := disk.LaterFact(checkpointMagic, b); found != 0 {
		return &model.FormatError{File: name, Kind: "checkpoint version", Found: found, Reads: int(checkpointMagic[3] - '0')}
	}
	return nil
}

// CheckFormat returns a *model.FormatError if the log in dir has another version: in the name of a
// segment, the checkpoint, or a pending record of the newest checkedSegments, which it passes to
// checkBody. It writes nothing, and ignores damage and files that it cannot read.
func CheckFormat(fsys disk.FS, dir string, checkBody func([]byte) error) error {
	l := &Log{opt: Options{FS: fsys, Dir: dir, Logger: slog.New(slog.DiscardHandler)}, catalog: catalog{fs: fsys, dir: dir}}
	at, err := l.list()
	if errors.Is(err, model.ErrFormatVersion) {
		return err
	}
	done, err := l.readCheckpoint()
	if errors.Is(err, model.ErrFormatVersion) {
		return err
	}
	until := endless
	for i, s := range slices.Backward(at.segments) {
		if until <= done || i < len(at.segments)-checkedSegments {
			break
		}
		err := l.scanFile(&scan{seg: s, done: done, synced: done, until: until, checkBody: checkBody}, func(sc *scan) error {
			_, err := sc.walk()
			return err
		})
		if err := model.InFile(err, s.path); err != nil {
			return err
		}
		until = s.base
	}
	return nil
}
