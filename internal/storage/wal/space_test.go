package wal

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// TestSpaceOfWritesUnderWay: a look does not see what others are about to write, and it is not
// given away twice.
func TestSpaceOfWritesUnderWay(t *testing.T) {
	const capacity, reserve, size = 8 << 20, 1 << 20, 4 << 20
	s := disktest.NewSim(1)
	o, _ := fakeOptions(s)
	o.ReserveBytes = reserve
	s.SetCapacity(capacity)
	l := mustOpen(t, o)
	written, err := l.TakeSpace(size)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := l.TakeSpace(size); !errors.Is(err, model.ErrDiskReserve) {
			t.Fatalf("more than is left: %v, want ErrDiskReserve", err)
		}
	}
	written() // nothing was, in the end
	if _, err := l.TakeSpace(size); err != nil {
		t.Fatalf("after the first was given back: %v", err)
	}
}

// TestDiskReserveAtAnySpeed: the clock stands still, so no look by time can help, and
// appends are refused all the same before the volume is full; what was accepted and
// has no copy yet keeps its room as well (F14).
func TestDiskReserveAtAnySpeed(t *testing.T) {
	const capacity, reserve, size = 8 << 20, 1 << 20, 10_000
	s := disktest.NewSim(1)
	o, _ := fakeOptions(s)
	o.ReserveBytes = reserve
	s.SetCapacity(capacity)
	l := mustOpen(t, o)
	n := 0
	var err error
	for ; err == nil && n < capacity/size; n++ {
		err = l.Append(context.Background(), rec(n+1, size))
	}
	if !errors.Is(err, model.ErrDiskReserve) || l.Failed() != nil {
		t.Fatalf("append %d: %v, failed %v; want ErrDiskReserve", n, err, l.Failed())
	}
	room, err := s.Space(o.Dir)
	if err != nil {
		t.Fatal(err)
	}
	if owed := uint64(n * size); room.Available < reserve+owed/2 || room.Available > reserve+2*owed {
		t.Fatalf("%d bytes left after %d appends of %d: want room for the reserve and a copy of them", room.Available, n, size)
	}

	// The records are done: their copies are made elsewhere, so there is room again.
	if err := l.Advance(l.Next()); err != nil {
		t.Fatal(err)
	}
	if err := l.Append(context.Background(), rec(int(l.Next()), 1<<20)); err != nil {
		t.Fatalf("append after everything was handed on: %v", err)
	}
	if err := l.Append(context.Background(), rec(1, 2<<20)); !errors.Is(err, model.ErrDiskReserve) {
		t.Fatalf("append of more than is left: %v, want ErrDiskReserve", err)
	}
}

// P-18: the append after a purge has made room does not wait for the next look. A refusal has the
// numbers, for the log of who meets it.
func TestRoomThatWasMadeCountsAtOnce(t *testing.T) {
	s := disktest.NewSim(1)
	o, _ := fakeOptions(s)
	o.ReserveBytes = 8 << 20
	s.SetCapacity(8 << 20)
	l := mustOpen(t, o)
	refused := func(err error) {
		t.Helper()
		if !errors.Is(err, model.ErrDiskReserve) || !regexp.MustCompile(`[1-9]\d+ bytes are free.* 8388608 `).MatchString(err.Error()) {
			t.Errorf("%v, want ErrDiskReserve with the free bytes and the reserve", err)
		}
	}
	refused(l.Append(context.Background(), rec(1, 9)))
	s.SetCapacity(16 << 20)
	mustAppend(t, l, rec(1, 9))
	_, err := l.TakeSpace(8 << 20) // the reserve is whole, and would not be after this
	refused(err)
}

// The default reserve is 5 % of a small volume, and 64 MiB of a large one.
func TestDefaultReserve(t *testing.T) {
	for capacity, want := range map[int64]int64{1000 << 20: 50 << 20, 100 << 30: 64 << 20} {
		s := disktest.NewSim(1)
		s.SetCapacity(capacity)
		if got, err := DefaultReserve(s, "/"); err != nil || got != want {
			t.Errorf("of %d bytes: %d, %v; want %d", capacity, got, err, want)
		}
	}
}

// A log that cannot start on a full volume says what to do.
func TestStartOnAFullVolume(t *testing.T) {
	s := disktest.NewSim(1)
	s.SetCapacity(1)
	l, err := Open(options(s, testDir))
	if err == nil {
		mustClose(t, l)
		t.Fatal("the log started without room for a segment")
	}
	if text := err.Error(); strings.Count(text, "ingress WAL: ") != 1 || !strings.HasSuffix(text, "free space on the volume, then start again") {
		t.Errorf("the refusal is %q", text)
	}
}
