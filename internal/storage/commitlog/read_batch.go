package commitlog

import "errors"

// Limits and result of Log.Slab.
type (
	// SlabLimit bounds a read batch. If MaxCommittedAt (Unix milliseconds) is not 0, the batch stops
	// before the first record committed after that time.
	SlabLimit struct {
		MaxRecords, MaxBytes int
		MaxCommittedAt       int64
	}
	// Slab is a batch of records read for a cursor. Next is the offset at which the next batch begins,
	// after any skipped damage, and Skipped counts the offsets lost there. Gated, if not 0, is the commit
	// time of the record that MaxCommittedAt held back; adding the caller's delay gives the time when it
	// is due.
	Slab struct {
		Records []Stored
		Next    int64
		Skipped int64
		Gated   int64
	}
)

// Slab reads a batch of records to copy to another log and appends them to dst. It skips damaged records,
// and returns an empty batch at the high watermark. If it has read records before an error, it returns
// them without the error. Errors: *model.AgedOutError, model.ErrLogClosed, *model.FormatError or
// *ReadError.
func (l *Log) Slab(dst []Stored, from int64, lim SlabLimit) (Slab, error) {
	r := run{dst: dst, next: from, had: len(dst), records: max(lim.MaxRecords, 1), bytes: lim.MaxBytes, gate: lim.MaxCommittedAt}
	var skipped int64
	for {
		err := l.read(&r)
		s := Slab{Records: r.dst, Next: r.next, Skipped: skipped, Gated: r.gated}
		if d, ok := errors.AsType[*DamageError](err); ok {
			skipped += d.Next - r.next
			r.next, r.bad = d.Next, false
			continue
		}
		if err == nil || errors.Is(err, ErrPastEnd) || len(r.dst) > r.had {
			return s, nil
		}
		return s, err
	}
}
