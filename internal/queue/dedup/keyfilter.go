package dedup

const (
	filterBlockKeys  = 16 // 2 bytes a key, at which about one in 700 unknown keys passes
	filterBlockBytes = 32
	filterFoldsMin   = 3 // how often every filter can be halved; by then most keys pass
)

// filterBlock is a block of a keyFilter, or the bits that one key sets in its block.
type filterBlock [4]uint64

// keyFilter is a blocked Bloom filter over the hashes of a run's keys, which spares most new keys a read of the
// disk. A nil filter lets every key pass.
type keyFilter []filterBlock

func newKeyFilter(keys int) keyFilter {
	const unit = 1 << filterFoldsMin
	return make(keyFilter, (keys/filterBlockKeys/unit+1)*unit)
}

func (f keyFilter) bytes() int64 { return int64(len(f)) * filterBlockBytes }

func filterBits(hash uint64) (bits filterBlock) {
	mixed := hash * 0x9e3779b97f4a7c15 >> 16 // the high bits of hash choose the block, so they cannot choose the bits too
	for i := range bits {
		bits[i] = 1<<(mixed&63) | 1<<(mixed>>6&63)
		mixed >>= 12
	}
	return bits
}

func (f keyFilter) add(hash uint64) {
	block := &f[scale(hash, len(f))]
	for i, bits := range filterBits(hash) {
		block[i] |= bits
	}
}

// mayHave reports whether a key may have been added. bits is filterBits(hash).
func (f keyFilter) mayHave(hash uint64, bits *filterBlock) bool {
	if f == nil {
		return true
	}
	b := &f[scale(hash, len(f))]
	return bits[0]&^b[0]|bits[1]&^b[1]|bits[2]&^b[2]|bits[3]&^b[3] == 0
}

// folded returns a filter of half the size that passes every key that f passes, or nil if f cannot be halved.
func (f keyFilter) folded() keyFilter {
	if len(f)%2 != 0 {
		return nil
	}
	half := make(keyFilter, len(f)/2)
	for i := range f {
		for w, bits := range f[i] {
			half[i/2][w] |= bits
		}
	}
	return half
}
