package model

// KeyPartition maps a key to one of count partitions (at least 1): FNV-1a, 32 bit, unsigned, modulo the count
// (P-19). Producers and fan-out use the same function, so a key maps to one partition while the partition count is
// unchanged. Its records can still be in other partitions if they were rerouted because the leader was dead or
// failing.
func KeyPartition(key []byte, count int) int {
	h := uint32(2166136261)
	for _, b := range key {
		h = (h ^ uint32(b)) * 16777619
	}
	return int(h % uint32(count))
}
