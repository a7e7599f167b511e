package lease

// deadline is the expiry time of a lease. It is stale, and skipped, once the lease
// is gone or has a newer deadline.
type deadline struct {
	expires, offset int64
	id              uint64
}

// before orders deadlines by time, and equal ones by creation order.
func (d deadline) before(e deadline) bool {
	return d.expires < e.expires || d.expires == e.expires && d.id < e.id
}

// heap is a binary min-heap of deadlines; the minimum is its first element.
type heap []deadline

func (h *heap) push(v deadline) {
	*h = append(*h, v)
	s := *h
	i := len(s) - 1
	for i > 0 {
		parent := (i - 1) / 2
		if !v.before(s[parent]) {
			break
		}
		s[i] = s[parent]
		i = parent
	}
	s[i] = v
}

func (h *heap) pop() deadline {
	s := *h
	top, last := s[0], len(s)-1
	s[0] = s[last]
	*h = s[:last]
	h.down(0)
	return top
}

// fix restores the order after the contents were replaced.
func (h *heap) fix() {
	for i := len(*h)/2 - 1; i >= 0; i-- {
		h.down(i)
	}
}

func (h *heap) down(i int) {
	s := *h
	for {
		least := i
		for c := 2*i + 1; c <= 2*i+2 && c < len(s); c++ {
			if s[c].before(s[least]) {
				least = c
			}
		}
		if least == i {
			return
		}
		s[i], s[least] = s[least], s[i]
		i = least
	}
}
