// Package bitset implements a sparse set of log offsets that costs one bit per offset where it is dense.
package bitset

import (
	"math"
	"math/bits"
	"slices"
	"sort"
)

// None is the result of a search that finds no offset.
const None = math.MaxInt64

const (
	pageWords = 32
	pageBits  = pageWords * 64
)

// page holds the offsets of [base, base+pageBits). A set has no empty pages.
type page struct {
	base  int64
	count int
	words [pageWords]uint64
}

// Set is a set of non-negative offsets. The zero value is empty. It is not safe for concurrent use.
type Set struct {
	pages []*page // ascending
	size  int64
}

// Len returns the number of offsets in the set.
func (s *Set) Len() int64 { return s.size }

// search returns the index of the first page that ends after x.
func (s *Set) search(x int64) int {
	if n := len(s.pages); n == 0 || x >= s.pages[n-1].base {
		if n > 0 && x-s.pages[n-1].base < pageBits {
			return n - 1
		}
		return n
	}
	return sort.Search(len(s.pages), func(i int) bool { return s.pages[i].base+pageBits > x })
}

// Has reports whether x is in the set.
func (s *Set) Has(x int64) bool {
	i := s.search(x)
	return i < len(s.pages) && s.pages[i].base <= x && s.pages[i].words[x%pageBits/64]>>(x%64)&1 != 0
}

// Add inserts x.
func (s *Set) Add(x int64) {
	i := s.search(x)
	if i == len(s.pages) || s.pages[i].base > x {
		s.pages = slices.Insert(s.pages, i, &page{base: x - x%pageBits})
	}
	p := s.pages[i]
	if w, bit := &p.words[x%pageBits/64], uint64(1)<<(x%64); *w&bit == 0 {
		*w |= bit
		p.count++
		s.size++
	}
}

// Remove deletes the offsets of [from, to) and returns how many there were.
func (s *Set) Remove(from, to int64) (n int64) {
	first := s.search(from)
	i, kept := first, first
	for ; i < len(s.pages) && s.pages[i].base < to; i++ {
		p := s.pages[i]
		found := p.within(from, to, true)
		n += int64(found)
		if p.count -= found; p.count > 0 {
			s.pages[kept] = p
			kept++
		}
	}
	if s.size -= n; s.size == 0 {
		s.pages = nil
	} else if kept < i {
		s.pages = slices.Delete(s.pages, kept, i)
	}
	return n
}

// Count returns the number of offsets in [from, to).
func (s *Set) Count(from, to int64) (n int64) {
	for _, p := range s.pages[s.search(from):] {
		switch {
		case p.base >= to:
			return n
		case p.base >= from && p.base+pageBits <= to:
			n += int64(p.count)
		default:
			n += int64(p.within(from, to, false))
		}
	}
	return n
}

// within counts the page's offsets in [from, to), and clears their bits if asked to.
func (p *page) within(from, to int64, remove bool) (n int) {
	for at, end := max(from, p.base)-p.base, min(to-p.base, pageBits); at < end; at += 64 - at%64 {
		mask := ^uint64(0) << (at % 64)
		if end/64 == at/64 {
			mask &= 1<<(end%64) - 1
		}
		n += bits.OnesCount64(p.words[at/64] & mask)
		if remove {
			p.words[at/64] &^= mask
		}
	}
	return n
}

// Next returns the lowest offset of the set at or after x, or None.
func (s *Set) Next(x int64) int64 {
	for _, p := range s.pages[s.search(x):] {
		if y, ok := p.first(max(x, p.base), 0); ok {
			return y
		}
	}
	return None
}

// Skip returns the lowest offset at or after x that is not in the set.
func (s *Set) Skip(x int64) int64 {
	for _, p := range s.pages[s.search(x):] {
		if p.base > x {
			break
		}
		if y, ok := p.first(x, ^uint64(0)); ok {
			return y
		}
		x = p.base + pageBits
	}
	return x
}

// first returns the page's first offset from x on whose bit is set after an XOR with flip.
func (p *page) first(x int64, flip uint64) (int64, bool) {
	for at := x - p.base; at < pageBits; at += 64 - at%64 {
		if w := (p.words[at/64] ^ flip) >> (at % 64); w != 0 {
			return p.base + at + int64(bits.TrailingZeros64(w)), true
		}
	}
	return 0, false
}
