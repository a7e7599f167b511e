package wal

import (
	"fmt"

	"github.com/narad-mq/narad/internal/storage/disk"
)

// damagedSuffix ends the names of files with the bytes of records that cannot be read. The log
// writes them and never touches them again.
const damagedSuffix = ".damaged"

// SetAside stores what is left of a record that cannot be read in a file of its own, so that the
// log need not keep it: the bytes where it was, up to the next good frame, with zeros for
// what the disk does not give. It returns the first seq behind. A record that can be read is an
// error, and so is a disk that gives nothing of the segment at all: nothing is written then.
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
