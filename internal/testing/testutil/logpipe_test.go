package testutil

import (
	"slices"
	"testing"
)

func TestFlushShowsEveryWholeLine(t *testing.T) {
	p, err := newLogPipe()
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	go p.lines(func(line string) bool { got = append(got, line); return true })
	shows := func(want ...string) {
		t.Helper()
		if p.flush(); !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
	_, _ = p.w.WriteString("one\ntw")
	shows("one")
	_, _ = p.w.WriteString("o\nlast")
	_ = p.w.Close()
	shows("one", "two", "last")
}
