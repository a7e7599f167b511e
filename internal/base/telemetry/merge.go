package telemetry

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

// otherTopics is the label value for the topics that a scrape has no space to name. It is not a valid topic name.
const otherTopics = "(other)"

func namesTopic(label string) bool { return label == "topic" || label == "parent" || label == "child" }

// lowIsBad reports whether a gauge says when something last went well, or how much time is left.
func (f *family) lowIsBad() bool {
	return strings.HasSuffix(f.name, "_timestamp_seconds") || strings.HasSuffix(f.name, "_headroom_seconds")
}

// combiner returns the function that merges two values: their sum, or the worse one where a sum is meaningless.
func (f *family) combiner() func(x, y float64) float64 {
	switch {
	case !f.gauge:
	case f.lowIsBad():
		return math.Min
	case strings.HasSuffix(f.name, "_seconds"), f.name == "narad_acked_ahead_size", f.name == "narad_replica_lag_records":
		return math.Max
	}
	return func(x, y float64) float64 { return x + y }
}

// merge makes one series of those with the same labels.
func (f *family) merge(some []series) (merged []series) {
	f.changed = true
	combine, byKey := f.combiner(), map[string][]float64{}
	for _, s := range some {
		key := s.key()
		into := byKey[key]
		if into == nil {
			byKey[key], merged = s.values, append(merged, s)
		}
		for i := range into {
			into[i] = combine(into[i], s.values[i])
		}
	}
	return merged
}

func (f *family) mergePartitions() {
	at := slices.Index(f.labels, "partition")
	if at < 0 {
		return
	}
	f.labels = slices.Delete(f.labels, at, at+1)
	for i, s := range f.series {
		f.series[i].labels = slices.Delete(s.labels, at, at+1)
	}
	f.series = f.merge(f.series)
}

// tally holds the values of a counter family at the last scrape, by key. A plain sum over otherTopics would drop
// when one of them is deleted and jump when another is added; either would look like a burst of traffic. So that
// series grows by what its topics have counted since the last scrape.
type tally map[string][]float64

// mergeTopics names as many topics as there is room for, and returns the tally of this scrape.
func (f *family) mergeTopics(room int, last tally) tally {
	now := tally{}
	note := func(some ...series) {
		for _, s := range some {
			if !f.gauge {
				now[s.key()] = slices.Clone(s.values)
			}
		}
	}
	note(f.series...)
	named, rest := f.split(room)
	for _, s := range rest {
		for i, was := range last[s.key()] {
			if was <= s.values[i] { // otherwise the topic was recreated
				s.values[i] -= was
			}
		}
		for i, label := range f.labels {
			if namesTopic(label) {
				s.labels[i] = otherTopics
			}
		}
	}
	others := f.merge(rest)
	for _, s := range others {
		for i, was := range last[s.key()] {
			s.values[i] += was
		}
	}
	note(others...)
	f.series = append(named, others...)
	return now
}

// split chooses the series that keep their topic's name. For a gauge those are the worst. For a counter they are the
// first that are not zero, because a rate needs a stable series.
func (f *family) split(room int) (named, rest []series) {
	weight := func(s series) float64 { return s.values[0] }
	if !f.gauge {
		weight = func(s series) float64 { return min(1, s.values[0]) }
	} else if f.lowIsBad() {
		weight = func(s series) float64 { return -s.values[0] }
	}
	slices.SortStableFunc(f.series, func(x, y series) int { return cmp.Compare(weight(y), weight(x)) })
	for i, s := range f.series {
		if room -= f.bytes(s); room < 0 {
			return f.series[:i], f.series[i:]
		}
	}
	return f.series, nil
}
