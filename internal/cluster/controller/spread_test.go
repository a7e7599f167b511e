package controller

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
)

// RS-14: copies lie on different nodes, and no member holds many more than another, whatever
// the numbers of members, copies and partitions.
func TestRS14CopiesAreSpreadEvenly(t *testing.T) {
	for members := 2; members <= 7; members++ {
		for copies := 2; copies <= min(members, 5); copies++ {
			for partitions := 1; partitions <= 40; partitions++ {
				name := fmt.Sprintf("%d members, %d copies, %d partitions", members, copies, partitions)
				c := newCrowd(members)
				c.create(t, name, partitions, copies)
				if least, most := c.bounds(c.held); most-least > 2 {
					t.Fatalf("%s: members hold %v", name, c.held)
				}
			}
		}
	}
}

// crowd is members and what they have.
type crowd struct {
	ids       []string
	zones     map[string]string
	led, held map[string]int
	after     map[[2]string]int // by leader and the one that follows it
}

func newCrowd(n int, zones ...string) *crowd {
	c := &crowd{zones: map[string]string{}, led: map[string]int{}, held: map[string]int{}, after: map[[2]string]int{}}
	for i := range n {
		id := fmt.Sprint("n", i)
		c.ids = append(c.ids, id)
		if len(zones) > 0 {
			c.zones[id] = zones[i]
		}
	}
	return c
}

// create places a topic and checks that each partition is on as many members as it has copies.
func (c *crowd) create(t *testing.T, name string, partitions, copies int) [][]string {
	t.Helper()
	led := func(id string) int { return c.led[id] }
	var all []receiver
	for _, id := range c.ids {
		all = append(all, receiver{id, c.zones[id], c.held[id]})
	}
	placed := spread(chooseOwners(partitions, c.ids, led, nil), copies, all)
	for p, members := range placed {
		if distinct := slices.Compact(slices.Sorted(slices.Values(members))); len(distinct) != copies || len(members) != copies {
			t.Fatalf("%s: partition %d is on %v", name, p, members)
		}
		c.led[members[0]]++
		for _, id := range members {
			c.held[id]++
		}
		if copies > 1 {
			c.after[[2]string{members[0], members[1]}]++
		}
	}
	return placed
}

func (c *crowd) bounds(sums map[string]int) (least, most int) {
	least = sums[c.ids[0]]
	for _, id := range c.ids {
		least, most = min(least, sums[id]), max(most, sums[id])
	}
	return least, most
}

// Many small topics are as even as a large one, and no other member takes over nearly all
// that one leads.
func TestManyTopicsAreSpreadEvenly(t *testing.T) {
	for members := 3; members <= 6; members++ {
		for copies := 2; copies <= min(members, 5); copies++ {
			c := newCrowd(members)
			name := fmt.Sprintf("%d members, %d copies", members, copies)
			for range 100 * members {
				c.create(t, name, 3, copies)
			}
			if least, most := c.bounds(c.held); most-least > 2 {
				t.Errorf("%s: they hold %v", name, c.held)
			}
			for pair, n := range c.after {
				if led := c.led[pair[0]]; n > led*3/4 {
					t.Errorf("%s: %s leads %d partitions, and %s is next for %d", name, pair[0], led, pair[1], n)
				}
			}
		}
	}
}

// Copies go to as many zones as there are, before they are even; members without a zone are
// in none.
func TestCopiesGoToDifferentZones(t *testing.T) {
	for _, c := range []struct {
		zones         []string
		copies, apart int // zones a partition is in at least
	}{
		{[]string{"a", "a", "b"}, 2, 2},
		{[]string{"a", "a", "a", "b", "c"}, 3, 3},
		{[]string{"a", "a", "b", "b"}, 3, 2},
		{[]string{"a", "a", "a", ""}, 2, 2},
		{[]string{"a", "a", "", ""}, 3, 3},
		{[]string{"a", "a", "a"}, 3, 1},
	} {
		crowd := newCrowd(len(c.zones), c.zones...)
		for _, members := range crowd.create(t, fmt.Sprint(c.zones), 60, c.copies) {
			apart := map[string]bool{}
			for _, id := range members {
				apart[cmp.Or(crowd.zones[id], id)] = true
			}
			if len(apart) < c.apart {
				t.Errorf("%d copies over %v: on %v", c.copies, c.zones, members)
			}
		}
	}
}
