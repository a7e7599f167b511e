// Package migrate converts the stopped data directories of a node or cluster of data format 1
// (commit 15b7100) into a backup archive. It holds the only readers of that format, and it never
// writes to the directories. The rules are in docs/spec/migration.md.
//
// The directories are read twice. The first pass finds where each log ends, what is damaged and
// which WAL records are already committed; the second writes the archive. Memory holds the
// metadata, one segment file and a bounded table of WAL records, however large the data is.
//
// A format-1 directory, with the file that reads each part:
//
//	metastore/fsm.db, raft.db                   metadata.go
//	ingress/produce/*.wal, dispatch.checkpoint  wal.go
//	topics/<topic>/p<NNNNN>/*.log               segment.go
//	  hwm, fanout-<child>.offset                partition.go
//	  consumer.ahead, consumer.offset           acks.go
package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/node/backup"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// listedMax bounds the lines in each list of a report. The counts include everything.
const listedMax = 50

// Options describes a migration.
type Options struct {
	Dirs           []string // the data directory of every member
	Without        []string // ids of members whose directory is lost
	SkipDamaged    bool     // leave out damaged messages instead of failing
	DropDuplicates bool     // leave out WAL records that appear to be committed; this can lose one of two identical messages
	Now            time.Time

	// Progress is called with the bytes of partition logs that a pass has read so far.
	Progress func(pass string, done, of int64)
}

// Report says what the archive holds and what was left out of it.
type Report struct {
	Archive          backup.Summary `json:"archive"`
	AlreadyCommitted int64          `json:"already_committed"` // WAL records found in a partition log
	DeletedTopics    int64          `json:"of_deleted_topics"` // WAL records of topics that no longer exist
	Damaged          int64          `json:"damaged"`           // messages in logs and WALs that cannot be read
	Damage           []string       `json:"damage,omitempty"`  // where they are
	Warnings         []string       `json:"warnings,omitempty"`
}

// migration is one run.
type migration struct {
	Options
	dirs     []*directory
	meta     *metadata // the newest of any directory
	topics   map[string]*catalog.TopicContents
	logs     map[model.PartitionKey]*partition
	repeats  duplicates
	report   Report
	logBytes int64 // size of all partition logs
	done     int64 // of those, in this pass

	file, decoded []byte // reused buffers
	zstd          *zstd.Decoder
}

// Run writes the archive to w and verifies it on the way. After an error, w holds no usable archive.
func Run(ctx context.Context, w io.Writer, o Options) (_ Report, err error) {
	m := &migration{Options: o, logs: map[model.PartitionKey]*partition{}, repeats: duplicates{}}
	if m.zstd, err = newDecoder(); err != nil {
		return Report{}, err
	}
	defer m.zstd.Close()
	defer func() {
		for _, d := range m.dirs {
			err = errors.Join(err, d.close())
		}
	}()
	if err := m.open(); err != nil {
		return Report{}, err
	}
	if err := m.check(ctx); err != nil {
		return Report{}, err
	}
	r, pipe := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := m.write(ctx, pipe)
		pipe.CloseWithError(err)
		written <- err
	}()
	summary, err := backup.Verify(ctx, io.TeeReader(r, w), func(_, _, _ int64) {})
	r.CloseWithError(err)
	err = cmp.Or(<-written, err)
	m.report.Archive = summary
	return m.report, err
}

// check is the first pass.
func (m *migration) check(ctx context.Context) error {
	if err := m.checkWALs(ctx); err != nil {
		return err
	}
	for _, t := range m.meta.Topics {
		for index := range t.Partitions {
			if p := m.logs[model.PartitionKey{Topic: t.Name, Partition: index}]; p != nil {
				if err := m.checkPartition(ctx, p); err != nil {
					return err
				}
			}
		}
	}
	if len(m.report.Damage) > 0 && !m.SkipDamaged {
		return fmt.Errorf("the data is damaged, and at least %d messages cannot be read:\n  %s\nrestore these files from a copy, or migrate everything else with --skip-damaged",
			m.report.Damaged, strings.Join(m.report.Damage, "\n  "))
	}
	return nil
}

// damage records that messages are lost; messages is 0 when their number is unknown.
func (m *migration) damage(messages int64, format string, args ...any) {
	m.report.Damaged += messages
	m.report.Damage = appendListed(m.report.Damage, fmt.Sprintf(format, args...))
}

// warn records something that the operator should know, but that loses no confirmed message.
func (m *migration) warn(format string, args ...any) {
	m.report.Warnings = appendListed(m.report.Warnings, fmt.Sprintf(format, args...))
}

func appendListed(lines []string, line string) []string {
	switch {
	case len(lines) < listedMax:
		return append(lines, line)
	case len(lines) == listedMax:
		return append(lines, "and more")
	}
	return lines
}

// segmentBytesMax bounds a log or WAL segment. Format 1 rolled both after the write that passed 64 MiB.
const segmentBytesMax = 512 << 20

// readSegment returns the content of a file, which is valid until the next call.
func (m *migration) readSegment(ctx context.Context, s segment) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if s.size > segmentBytesMax {
		return nil, fmt.Errorf("%s has %d bytes, and a format-1 segment has at most %d: restore the file from a copy", s.path, s.size, segmentBytesMax)
	}
	f, err := disk.OS{}.Open(s.path, readOnly)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if int64(cap(m.file)) < s.size {
		m.file = make([]byte, s.size+s.size/8) // full segments differ a little in size
	}
	m.file = m.file[:s.size]
	if n, err := f.ReadAt(m.file, 0); n < len(m.file) {
		return nil, fmt.Errorf("read %s: %w", s.path, err)
	}
	return m.file, nil
}
