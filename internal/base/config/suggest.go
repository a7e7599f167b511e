package config

import "strings"

const (
	nameRunesMax  = 100 // of an unknown name that is compared or shown
	similarityMin = 0.6 // for a suggestion
)

// similarKey returns the setting that the unknown name most likely stands for, or "". The part
// after the dot decides, so a setting is also found when it is in the wrong block or in none.
func similarKey(name string, keys []key) (meant string) {
	block, leaf := "", name
	if i := strings.LastIndexByte(name, '.'); i >= 0 {
		block, leaf = name[:i], name[i+1:]
	}
	best := 0.0
	for _, k := range keys {
		keyBlock, keyLeaf, _ := strings.Cut(k.name, ".")
		s := similarity(leaf, keyLeaf)
		if score := s + similarity(block, keyBlock)/4; s >= similarityMin && score > best {
			meant, best = k.name, score
		}
	}
	return meant
}

// SimilarVariable returns the variable, of a setting or among others, that the unknown NARAD_*
// variable most likely stands for, or "".
func SimilarVariable(name string, others ...string) (meant string) {
	best := 0.0
	for _, known := range knownVariables(others) {
		s := similarity(strings.TrimPrefix(name, variablePrefix), strings.TrimPrefix(known, variablePrefix))
		if s >= similarityMin && s > best {
			meant, best = known, s
		}
	}
	return meant
}

// similarity is the share of two names, from 0 to 1, that is in their longest common subsequence.
// Case does not count.
func similarity(a, b string) float64 {
	if a == "" || b == "" || len(a) > nameRunesMax {
		return 0
	}
	a, b = strings.ToLower(a), strings.ToLower(b)
	common := make([]int, len(b)+1) // by length of b's prefix, for the prefix of a read so far
	for i := range len(a) {
		diagonal := 0
		for j := range len(b) {
			longest := max(common[j], common[j+1])
			if a[i] == b[j] {
				longest = diagonal + 1
			}
			diagonal, common[j+1] = common[j+1], longest
		}
	}
	return 2 * float64(common[len(b)]) / float64(len(a)+len(b))
}
