package noderpc

import "sync"

// bufferSizes are the capacities of pooled buffers. Larger buffers are left to the garbage
// collector, because a pool would retain the memory of a single burst.
var bufferSizes = [...]int{4 << 10, 64 << 10, 1 << 20}

// buffers recycles the buffers of requests and replies.
type buffers struct {
	pools [len(bufferSizes)]sync.Pool
}

// get returns an empty buffer with room for n bytes. If n exceeds the largest pooled size, the
// buffer has no capacity.
func (b *buffers) get(n int) *[]byte {
	for i, size := range bufferSizes {
		if n > size {
			continue
		}
		if buf, ok := b.pools[i].Get().(*[]byte); ok {
			return buf
		}
		buf := make([]byte, 0, size)
		return &buf
	}
	return new([]byte)
}

// put returns a buffer from get to the pool. No references to its contents may remain.
func (b *buffers) put(buf *[]byte) {
	for i, size := range bufferSizes {
		if cap(*buf) == size {
			*buf = (*buf)[:0]
			b.pools[i].Put(buf)
			return
		}
	}
}
