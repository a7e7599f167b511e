package wal

import (
	"fmt"

	"github.com/narad-mq/narad/internal/storage/disk"
)

// damagedSuffix ends the names of files with the bytes of records that cannot be read. The log
// writes them and never touches them again.
const damagedSuffix = ".damaged"

// SetAside quarantines the remains of an unreadable record in a separate file, so that the log need not
// keep it. The file holds the bytes from the record's position up to the next valid frame, with zeros for
// unreadable sectors. past is the first seq after the damage. SetAside fails and writes nothing if the
// record is readable, or if no part of the segment can be read.
func (l *Log) SetAside(seq uint64) (past uint64, file string, err error) {
	r := l.NewReader(seq)
	defer func() { _ = r.Close() }() // only reading: nothing can be lost by it
	_, _, err = r.Next()
	if r.gap == (gap{}) {
		return 0, "", fmt.Errorf("seq %d is not lost: %w", seq, err)
	}
	b := make([]byte, r.gap.to-r.gap.from)
	if _, err := r.in.ReadAt(b, r.gap.from); err != nil {
		return 0, "", err
	}
	file = l.catalog.pathOf(disk.NumberedName(seq, damagedSuffix))
	return r.gap.past, file, disk.WriteFileAtomic(l.opt.FS, file, b)
}
