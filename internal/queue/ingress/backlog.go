package ingress

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// backlogRecordsMax bounds the records of one page of ReadBacklog.
const backlogRecordsMax = 4096

// ReadBacklog reads a page of the records that may not be in their partitions yet; see
// peer.BackupSource. It holds up neither the dispatcher nor compaction.
func (in *Ingress) ReadBacklog(from uint64) (page peer.Backlog, err error) {
	if page.Anew = from == 0; page.Anew {
		from = in.log.Checkpoint()
	}
	page.End = in.log.Next() // after the checkpoint, which passes a record that waits only once its copy is there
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

// BacklogOf is Backlog for one topic: at 0, all that this node had accepted for it is in its partitions.
// It reads for as long as ctx allows.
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
			if f, err := decodeFields(body); err != nil || string(f.topic) == topic { // what does not decode may be of it
				n++
			}
		}
	}
	return n, ctx.Err()
}

// ParseRecord makes a record of another node's WAL an entry for this one's. It keeps nothing of body.
func ParseRecord(body []byte) (wal.Entry, error) {
	if len(body) > wal.BodyMax {
		return nil, fmt.Errorf("ingress record of %d bytes, at most %d", len(body), wal.BodyMax)
	}
	f, err := decodeFields(body)
	if err != nil {
		return nil, err
	}
	return f.record(string(f.topic), model.Incarnation(f.incarnation)), nil
}
