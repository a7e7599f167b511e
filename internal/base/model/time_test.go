package model

import (
	"math"
	"testing"
	"time"
)

func TestQ35ParseTime(t *testing.T) {
	const ten, hour = 1798279200000, 3600000 // 2026-12-26T10:00:00Z
	for text, want := range map[string]int64{
		"2026-12-26T10:00:00Z": ten, "2026-12-26t10:00:00z": ten, "2026-12-26T10:00:00.250Z": ten + 250,
		"2026-12-26": ten - 10*hour, "2026-12-26T10:00:00": ten, "2026-12-26 10:00": ten, " 2026-12-26T10:00Z\n": ten,
		"2026-12-26 10:00:00+00:00": ten, "2026-12-26 10:00:00.123456+00": ten + 123, "2026-12-26 10:00:00 UTC": ten,
		"2026-12-26T12:00:00+02:00": ten, "2026-12-26T12:00:00+0200": ten, "2026-12-26 04:30:00 -0530": ten,
		"2026-12-26 11:00:00 +0100 CET": ten,
		// A query has turned the plus into a space.
		"2026-12-26T12:00:00 02:00": ten, "2026-12-26 12:00:00 02:00": ten, "2026-12-26 12:00:00  0200": ten,
		"1798279200": ten, "1798279200.5": ten + 500, "1798279200000": ten,
		"0": 0, "1000000000": 1e12, "100000000000": 1e11, "9223372036854775807": math.MaxInt64,
	} {
		if got, err := ParseTime(text); err != nil || got.UnixMilli() != want {
			t.Errorf("ParseTime(%q) = %d, %v; want %d", text, got.UnixMilli(), err, want)
		}
	}
	for _, text := range []string{
		"", "yesterday", "17", "20261226", "999999999", "10000000000", "99999999999", "-1798279200", "0.5", "1798279200.x",
		"9223372036854775808", "2026-02-30", "2026-12-26T25:00", "2026-12-26T10", "2026-12-26 10:00:00 CET", "12/26/2026",
	} {
		if got, err := ParseTime(text); err == nil {
			t.Errorf("ParseTime(%q) = %v, want an error", text, got)
		}
	}
}

func TestParseTimeInUsesTheZoneOnlyWhereNoneIsNamed(t *testing.T) {
	east := time.FixedZone("east", 2*3600)
	for _, text := range []string{"2026-12-26 12:00", "2026-12-26 10:00Z", "2026-12-26 11:00+01", "1798279200"} {
		if got, err := ParseTimeIn(text, east); err != nil || got.Unix() != 1798279200 {
			t.Errorf("ParseTimeIn(%q) = %v, %v", text, got, err)
		}
	}
}

// FuzzParseTime: nothing panics, and RFC 3339 means what it means to package time.
func FuzzParseTime(f *testing.F) {
	for _, s := range []string{"2026-12-26T10:00:00+05:30", "2026-12-26 10:00:00  0200", "1798279200.5"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		got, err := ParseTime(s)
		if want, strict := time.Parse(time.RFC3339, s); strict == nil && (err != nil || !got.Equal(want)) {
			t.Fatalf("%v, %v; want %v", got, err, want)
		}
	})
}
