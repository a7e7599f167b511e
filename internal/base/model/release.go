package model

// ReleaseLevel is the set of Raft entry types and RPC frames that a release supports. A node runs at the newest
// level; tests run one at an older level to test mixed clusters.
type ReleaseLevel uint8

// The levels. The zero value is the newest.
const (
	LevelNewest ReleaseLevel = iota
	Level30                  // L0: the base entry types, reports no release
	Level31                  // L1: entry types that carry what they were checked against
	Level32                  // L2: remotes
)
