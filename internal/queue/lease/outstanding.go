package lease

// Outstanding is an unsettled record.
type Outstanding struct {
	Offset int64
	Busy   bool // leased or dying
}

// Outstanding returns an offset's state; ok is false if the record is settled.
func (t *Table) Outstanding(offset int64) (o Outstanding, ok bool) {
	_, leased := t.leases[offset]
	return Outstanding{offset, leased || t.dying.has(offset)}, t.unsettled(offset)
}

// NextOutstanding returns the lowest offset at or after from that is neither resolved nor hidden.
func (t *Table) NextOutstanding(from int64) int64 {
	for from = max(from, t.Frontier()); ; {
		next := t.hidden.Skip(t.corrupt.skip(t.ahead.skip(from)))
		if next == from {
			return from
		}
		from = next
	}
}

// CountOutstanding returns the number of offsets in [from, to) that are neither resolved nor hidden.
func (t *Table) CountOutstanding(from, to int64) int64 {
	if from = max(from, t.Frontier()); from >= to {
		return 0
	}
	return to - from - t.ahead.within(from, to) - t.corrupt.within(from, to) - t.hidden.Count(from, to)
}
