package ingress

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// backlogRecordsMax bounds the records of one page of ReadBacklog.
const backlogRecordsMax = 4096

// ReadBacklog reads a page of the records that may not be in their partitions yet; see peer.BackupSource.
// It blocks neither the dispatcher nor compaction.
func (in *Ingress) ReadBacklog(from uint64) (page peer.Backlog, err error) {
	if page.Anew = from == 0; page.Anew {
		from = in.log.Checkpoint()
	}
	page.End = in.log.Next() // read after the checkpoint, which passes a waiting record only once its copy is in the WAL
	r := in.log.NewReader(from)
	defer func() { err = errors.Join(err, r.Close()) }()
	for size := 0; r.Seq() < page.End && size < peer.BackupBytesMax && len(page.Records) < backlogRecordsMax; {
		_, body, err := r.Next()
		switch {
		case errors.Is(err, wal.ErrCompacted) && r.Seq() < in.log.Checkpoint():
			r.Seek(in.log.Checkpoint())
			page.Anew, page.End = true, in.log.Next()
		case err != nil:
			return page, fmt.Errorf("accepted record %d: %w", r.Seq(), err)
		default:
			page.Records, size = append(page.Records, bytes.Clone(body)), size+len(body)
		}
	}
	page.Next = r.Seq()
	return page, nil
}

// BacklogOf is Backlog for one topic. Zero means that everything this node accepted for the topic is in
// its partitions. It reads the WAL for as long as ctx allows.
func (in *Ingress) BacklogOf(ctx context.Context, topic string) (n int64, err error) {
	for next, end := uint64(0), uint64(1); next < end && ctx.Err() == nil; {
		page, err := in.ReadBacklog(next)
		if err != nil {
			return 0, err
		}
		if next = page.Next; page.Anew {
			end = page.End
		}
		for _, body := range page.Records {
			if f, err := decodeFields(body); err != nil || string(f.topic) == topic { // an undecodable record may belong to the topic
				n++
			}
		}
	}
	return n, ctx.Err()
}
