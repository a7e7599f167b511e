package rawjson

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
)

// Every character is tried at every place in a word and across words, between different neighbours.
func TestAppendStringAtEveryPosition(t *testing.T) {
	characters := []rune("\u2027\u2028\u2029\u202a€\u3028\ufffd😀")
	for r := range rune(0x100) {
		characters = append(characters, r)
	}
	for _, r := range characters {
		for _, neighbour := range []string{"x", " ", "é", "€", "\n"} {
			for at := range 18 {
				s := strings.Repeat("x", at) + neighbour + string(r) + strings.Repeat(neighbour, 17-at)
				want, _ := json.Marshal(s)
				if a, b := AppendString(nil, s), AppendString(nil, []byte(s)); !bytes.Equal(a, want) || !bytes.Equal(b, want) {
					t.Fatalf("AppendString(%q) = %s, and %s from bytes; want %s", s, a, b, want)
				}
			}
		}
	}
}

func BenchmarkAppendString(b *testing.B) {
	for name, unit := range map[string]string{"plain": "x", "json": `{"id":12345,"kind":"order"},`, "quotes": `"`, "accents": "é"} {
		s := []byte(strings.Repeat(unit, 1024/len(unit)))
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(s)))
			for dst := []byte{}; b.Loop(); {
				dst = AppendString(dst[:0], s)
			}
		})
	}
}
