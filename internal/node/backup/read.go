package backup

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/fanout"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/queue/replica"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/deliveries"
	"github.com/narad-mq/narad/internal/storage/position"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// Summary is what an archive holds.
type Summary struct {
	Head
	Digest         string   `json:"digest"` // the last checksum, which covers the whole archive
	Bytes          int64    `json:"bytes"`
	Topics         int      `json:"topics"`
	Users          int      `json:"users"`
	Messages       int64    `json:"messages"`                  // in partitions, acked or not
	Accepted       int64    `json:"accepted"`                  // in a WAL; some are counted in Messages too
	Unreadable     int64    `json:"unreadable"`                // that the original cluster could not read from its disks
	Replicas       int      `json:"replicas"`                  // the most that any topic has
	RemoteChildren []string `json:"remote_children,omitempty"` // left out
	Deleted        []string `json:"deleted,omitempty"`         // topics deleted during the backup; left out

	// Uncopied is the most messages that each child may lack. Its parent had lost them before the backup
	// began, and the child's cursor had not passed them. The original cluster cannot read them either.
	Uncopied map[string]int64 `json:"uncopied,omitempty"`

	// Removed is how many messages of each topic a purge or retention removed during the backup, and
	// that the archive has no ack for. The archive may also lack what their consumers produced.
	Removed map[string]int64 `json:"removed,omitempty"`
}

// Progress is called with the messages read so far, their total, and the bytes read.
type Progress func(done, of, bytes int64)

// sink receives the messages of an archive. Each part is checked first.
type sink interface {
	accepted(ctx context.Context, record wal.Entry) error
	partition(t *model.Topic, p int, x peer.Extent) error
	frames(f peer.Frames) error // of the current partition
}

type discard struct{}

func (discard) accepted(context.Context, wal.Entry) error      { return nil }
func (discard) partition(*model.Topic, int, peer.Extent) error { return nil }
func (discard) frames(peer.Frames) error                       { return nil }

// Verify reads an archive to its end, and checks it as a restore does.
func Verify(ctx context.Context, archive io.Reader, progress Progress) (Summary, error) {
	r := reader{to: discard{}, progress: progress}
	err := r.read(ctx, archive)
	return r.summary, err
}

// reader reads an archive and validates everything in it.
type reader struct {
	*scanner
	to       sink
	progress Progress
	codec    commitlog.Codec

	manifest manifest
	done     int64 // of the manifest's offsets
	contents catalog.Contents
	deleted  []string
	starts   map[string][]logStart // of each topic so far; empty for one without children
	summary  Summary
}

// logStart holds the first offset and the cursors of a parent's restored partition.
type logStart struct {
	partition int
	oldest    int64
	cursors   fanout.Positions
}

// logStartBytes is the memory that a logStart uses without its cursors.
const logStartBytes = 128

// errDeleted ends the reading of a topic.
var errDeleted = errors.New("topic was deleted during the backup")

func (r *reader) read(ctx context.Context, archive io.Reader) (err error) {
	if r.scanner, err = newScanner(archive); err != nil {
		return err
	}
	if r.codec, err = commitlog.NewCodec("", ""); err != nil {
		return err
	}
	r.starts, r.summary.Removed = map[string][]logStart{}, map[string]int64{}
	for kinds := []byte{kindHead}; r.kind != kindEnd; {
		if err := cmp.Or(ctx.Err(), r.next(kinds...)); err != nil {
			return err
		}
		switch r.kind {
		case kindHead:
			err, kinds = r.head(), []byte{kindAccepted, kindUser, kindManifest}
		case kindAccepted:
			err = r.accepted(ctx)
		case kindUser:
			var u model.Account
			err = r.decode(&u)
			r.contents.Users = append(r.contents.Users, u)
		case kindManifest:
			err, kinds = r.decode(&r.manifest), []byte{kindTopic, kindEnd}
		case kindTopic:
			err = r.topic(ctx)
		}
		if err != nil {
			return err
		}
	}
	r.contents.Drop(r.deleted)
	s := &r.summary
	s.Digest, s.Bytes, s.RemoteChildren = hex.EncodeToString(r.sum.Sum(nil)), r.at, r.manifest.RemoteChildren
	s.Deleted = slices.Concat(r.manifest.Deleted, r.deleted)
	s.Topics, s.Users, s.Uncopied = len(r.contents.Topics), len(r.contents.Users), r.uncopied()
	return cmp.Or(r.corrupt(r.contents.Check()), r.end())
}

func (r *reader) uncopied() map[string]int64 {
	lacks := map[string]int64{}
	for _, child := range r.contents.Topics {
		for _, s := range r.starts[child.Parent] {
			if n := s.oldest - s.cursors.Needed(s.partition, &child.Topic); n > 0 {
				lacks[child.Name] += n
			}
		}
	}
	return lacks
}

func (r *reader) head() error {
	err := r.decode(&r.summary.Head)
	if has := r.summary.EntryTypes; has > catalog.NewestType {
		return fmt.Errorf("%w: the archive was written by a newer release (metadata entry type %d; this release reads %d): use that release or a later one",
			model.ErrFormatVersion, has, catalog.NewestType)
	}
	return err
}

func (r *reader) accepted(ctx context.Context) error {
	record, err := ingress.ParseRecord(r.body)
	if err != nil {
		return r.corrupt(err)
	}
	r.summary.Accepted++
	return r.to.accepted(ctx, record)
}

func (r *reader) topic(ctx context.Context) error {
	var t catalog.TopicContents
	if err := cmp.Or(r.decode(&t), r.corrupt(t.Check())); err != nil {
		return err
	}
	if _, again := r.starts[t.Name]; again {
		return r.corrupt(fmt.Errorf("topic %q comes twice", t.Name))
	}
	r.starts[t.Name] = nil
	r.contents.Topics = append(r.contents.Topics, t)
	r.summary.Replicas = max(r.summary.Replicas, t.Copies())
	without := r.summary
	for p := range t.Partitions {
		switch err := r.partition(ctx, &t.Topic, p); {
		case errors.Is(err, errDeleted):
			r.deleted, r.summary = append(r.deleted, t.Name), without
			delete(r.summary.Removed, t.Name)
			return nil
		case err != nil:
			return err
		}
	}
	return nil
}

// part reads the next entry of a topic.
func part[T any](ctx context.Context, r *reader, kind byte, decode func(*noderpc.Decoder) (T, error)) (v T, err error) {
	if err := cmp.Or(ctx.Err(), r.next(kind, kindDeleted)); err != nil {
		return v, err
	}
	if r.kind == kindDeleted {
		return v, errDeleted
	}
	v, err = decode(noderpc.NewDecoder(r.body))
	return v, r.corrupt(err)
}

func (r *reader) partition(ctx context.Context, t *model.Topic, p int) error {
	x, err := part(ctx, r, kindPartition, peer.DecodeExtent)
	if err := cmp.Or(err, r.corrupt(checkExtent(x))); err != nil {
		return err
	}
	if err := r.to.partition(t, p, x); err != nil {
		return err
	}
	start, size := logStart{p, x.Oldest, fanout.Positions{}}, logStartBytes
	for _, f := range x.Files {
		if start.cursors.Add(f.Name, f.Data) {
			size += len(f.Name) + len(f.Data)
		}
	}
	messages, unreadable := r.summary.Messages, r.summary.Unreadable
	for at := x.Oldest; at < x.End; {
		f, err := part(ctx, r, kindFrames, peer.DecodeFrames)
		if err != nil {
			return err
		}
		next := f.Chunk.Next
		records, err := f.Chunk.Check(t.ID, p, at)
		if err == nil {
			err = f.Chunk.CheckFormat(r.codec)
		}
		if err == nil && (next <= at || next > x.End || f.Expired && records > 0) {
			err = fmt.Errorf("%d records up to offset %d, want some of %d to %d", records, next, at, x.End)
		}
		if err != nil {
			return r.corrupt(fmt.Errorf("partition %d of %q: %w", p, t.Name, err))
		}
		if err := r.to.frames(f); err != nil {
			return err
		}
		if r.summary.Messages += records; f.Expired { // a log has no gaps: the earlier records are not restored either
			start.oldest, r.summary.Messages, r.summary.Unreadable = next, messages, unreadable
		} else {
			r.summary.Unreadable += next - at - records
		}
		r.done, at = r.done+next-at, next
		r.progress(r.done, max(r.done, r.manifest.Offsets), r.at) // see followSchedule
	}
	if n := unacked(x, t.ID, start.oldest); n > 0 {
		r.summary.Removed[t.Name] += n
	}
	if len(t.Children) == 0 || start.oldest == 0 {
		return nil
	}
	r.starts[t.Name] = append(r.starts[t.Name], start)
	return r.keep(size)
}

// unacked counts the offsets of an extent before until that its consumer position does not cover.
func unacked(x peer.Extent, inc model.Incarnation, until int64) int64 {
	acked := model.NoPosition()
	for _, f := range x.Files {
		if f.Name == position.FileName {
			acked = position.Parse(f.Data, inc)
		}
	}
	n := until - x.Oldest
	for _, run := range append(acked.Ahead, model.Run{End: acked.Committed + 1}) {
		n -= max(0, min(run.End, until)-max(run.Start, x.Oldest))
	}
	return n
}

func checkExtent(x peer.Extent) error {
	if x.Oldest < 0 || x.End < x.Oldest {
		return fmt.Errorf("partition with the offsets %d to %d", x.Oldest, x.End)
	}
	for _, f := range x.Files {
		if !replica.IsSidecar(f.Name) {
			return fmt.Errorf("file %.300q is not a sidecar file of a log", f.Name)
		}
		if err := cmp.Or(position.CheckFile(f.Name, f.Data), deliveries.CheckFile(f.Name, f.Data), fanout.CheckFile(f.Name, f.Data)); err != nil {
			return err
		}
	}
	return nil
}
