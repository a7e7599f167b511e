package commitlog

import "errors"

// Slab limits and answer.
type (
	// SlabLimit bounds a slab. MaxCommittedAt, when not 0, holds back the first
	// record committed after that time (Unix milliseconds) and all behind it.
	SlabLimit struct {
		MaxRecords, MaxBytes int
		MaxCommittedAt       int64
	}
	// Slab is a run of records for a cursor. Next is where the next slab begins: it
	// is past damage that was skipped, Skipped counts the offsets lost there. Gated,
	// when not 0, is the commit time of the record MaxCommittedAt held back: with the
	// caller's delay it says when the next record falls due.
	Slab struct {
		Records []Stored
		Next    int64
		Skipped int64
		Gated   int64
	}
)

// Slab reads records for a copy to another log, appended to dst, passing over
// damaged ones. At the high watermark it returns an empty slab. Errors:
// *model.AgedOutError, model.ErrLogClosed, *model.FormatError or *ReadError; records found
// before an error are returned without it.
func (l *Log) Slab(dst []Stored, from int64, lim SlabLimit) (Slab, error) {
	r := run{dst: dst, next: from, had: len(dst), records: max(lim.MaxRecords, 1), bytes: lim.MaxBytes, gate: lim.MaxCommittedAt}
	var skipped int64
	for {
		err := l.read(&r)
		s := Slab{Records: r.dst, Next: r.next, Skipped: skipped, Gated: r.gated}
		var d *DamageError
		if errors.As(err, &d) {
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
