package model

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// ParseDuration is time.ParseDuration with a unit for days of 24 hours: 7d, 1d12h.
func ParseDuration(s string) (time.Duration, error) {
	const day = float64(24 * time.Hour)
	days, rest, ok := strings.Cut(s, "d")
	if !ok {
		return time.ParseDuration(s)
	}
	n, err := strconv.ParseFloat(days, 64)
	var more time.Duration
	if err == nil && rest != "" {
		more, err = time.ParseDuration(rest)
	}
	if err != nil || strings.HasPrefix(rest, "-") || !(math.Abs(n)*day+float64(more) < 1<<63) { // the negation also rejects NaN
		return 0, fmt.Errorf("invalid duration %q", s)
	}
	if math.Signbit(n) {
		more = -more
	}
	return time.Duration(n*day) + more, nil
}
