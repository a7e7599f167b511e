// Package remote holds remote children to their rules: two clusters of the real binary, and between them a
// link that a test cuts, slows, or has answer in the target's place.
package remote
