package admin

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestQ51APageIsThatOfAFullSort(t *testing.T) {
	rows := make([]rankedRow, 500)
	for i := range rows {
		rows[i] = rankedRow{float64(rand.IntN(40)), i}
	}
	for order, sign := range map[string]int{"asc": 1, "desc": -1} {
		all := slices.Clone(rows)
		slices.SortStableFunc(all, func(a, b rankedRow) int { return sign * cmp.Compare(a.key, b.key) })
		for _, limit := range []int{0, 1, StatsLimitDefault, StatsLimitMax} {
			for _, offset := range []int{0, 1, 200, 499, 500} {
				got := selectPage(slices.Clone(rows), StatsQuery{Sort: "ready", Order: order, Limit: limit, Offset: offset})
				if want := all[offset:min(offset+limit, len(all))]; !slices.Equal(got, want) {
					t.Errorf("%s, %d after %d: %v, want %v", order, limit, offset, got, want)
				}
			}
		}
	}
}
