package model

import (
	"cmp"
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Bounds of the numbers that are taken as times. The gaps keep an offset or a count from being
// mistaken for a time in 1970, which would select every message.
const (
	unixSecondsMin = 1e9  // in 2001
	unixSecondsEnd = 1e10 // in 2286
	unixMillisMin  = 1e11 // in 1973
)

// The errors of ParseTime. Each text reads well after the name of a parameter or flag.
var (
	errTimeSpelling = errors.New("must be a time like 2026-01-31, 2026-01-31T23:59:00Z or 2026-01-31 23:59:00+05:30, or Unix seconds or milliseconds")
	errTimeNumber   = errors.New("must be a time, not an offset: the number is neither Unix seconds (10 digits) nor Unix milliseconds")
)

// timeSpelling matches a date, an optional time of day and an optional zone. A space may stand
// for the plus sign of the zone, because that is what an unescaped plus becomes in a URL query.
var timeSpelling = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)(?:[Tt ](\d\d:\d\d)(:\d\d(?:[.,]\d+)?)?` +
	`(?: ?([Zz]|UTC|GMT)| ?([-+ ])(\d\d)(?::?(\d\d))?(?: [A-Z]{3,5})?)?)?$`)

// ParseTime reads the usual spellings of a time: RFC 3339, a date alone, a date and a time of day
// with T or a space between them, Unix seconds (the timestamp of a message) and Unix milliseconds.
// A time without a zone is in UTC.
func ParseTime(s string) (time.Time, error) { return ParseTimeIn(s, time.UTC) }

// ParseTimeIn is ParseTime with loc as the zone of a time that names none.
func ParseTimeIn(s string, loc *time.Location) (time.Time, error) {
	s = strings.TrimSpace(s)
	if t, err := time.Parse(time.RFC3339, s); err == nil {
		return t, nil
	}
	m := timeSpelling.FindStringSubmatch(s)
	if m == nil {
		return parseUnixTime(s)
	}
	date, minute, second, utc, sign, zoneHour, zoneMinute := m[1], m[2], m[3], m[4], m[5], m[6], m[7]
	layout, text := "2006-01-02T15:04:05", date+"T"+cmp.Or(minute, "00:00")+cmp.Or(second, ":00")
	switch {
	case utc != "":
		loc = time.UTC
	case sign != "":
		layout, text = time.RFC3339, text+strings.Replace(sign, " ", "+", 1)+zoneHour+":"+cmp.Or(zoneMinute, "00")
	}
	t, err := time.ParseInLocation(layout, text, loc)
	if err != nil {
		return time.Time{}, errTimeSpelling
	}
	return t, nil
}

// parseUnixTime reads Unix milliseconds, or Unix seconds with an optional fraction.
func parseUnixTime(s string) (time.Time, error) {
	whole, fraction, dotted := strings.Cut(s, ".")
	n, err := strconv.ParseUint(whole, 10, 63)
	switch {
	case err != nil || strings.Trim(fraction, "0123456789") != "":
		return time.Time{}, errTimeSpelling
	case n >= unixSecondsMin && n < unixSecondsEnd:
		nanos, _ := strconv.ParseInt((fraction + "000000000")[:9], 10, 64) // nine digits always parse
		return time.Unix(int64(n), nanos).UTC(), nil
	case !dotted && (n == 0 || n >= unixMillisMin):
		return time.UnixMilli(int64(n)).UTC(), nil
	}
	return time.Time{}, errTimeNumber
}
