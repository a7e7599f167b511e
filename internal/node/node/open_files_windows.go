package node

// openFiles bounds the descriptors kept for consumer positions, and those for partition logs.
func openFiles() int { return 4096 }
