package rawjson

import (
	"encoding/json"
	"strings"
	"testing"
)

// TestValidJSON compares the scanner with encoding/json on cases of every rule.
func TestValidJSON(t *testing.T) {
	for _, s := range []string{
		"", " ", "null", " null\n", "nul", "nulls", "true", "false", "tru", "0", "-0", "-", "01", "1.", "1.5", ".5", "1e", "1e5", "1E+5", "1e-", "+1", "0x1", "1 2",
		`""`, `"a"`, `"a`, `"\n"`, `"\x"`, `"\u00e9"`, `"\u00g0"`, `"\u00`, "\"a\nb\"", "\"\x00\"", "\"\xff\"", `"12345678"`, `"1234567\"8"`, `"12345678`, `"\\"`, `"\`,
		"[]", "[ ]", "[1]", "[1,]", "[,1]", "[1 2]", "[1,2]", "[[[]]]", "[", "]", "[}", "[1}",
		"{}", "{ }", `{"a":1}`, `{"a":1,}`, `{"a" 1}`, `{"a"}`, `{a:1}`, `{"a":1 "b":2}`, `{"a":1,"b":[{"c":{}}]}`, "{", "}", "{]", `{"a":1]`, `{1:2}`,
		"\ufeff{}", "\v1", "1\x00", `{"a":tru}`, "[nul]", "[-]", "\"\x7f\"", "\"\x1f\"", "NaN",
	} {
		if got, want := Valid([]byte(s)), json.Valid([]byte(s)); got != want {
			t.Errorf("Valid(%q) = %v, encoding/json says %v", s, got, want)
		}
	}
}

// TestJSONDepth: 10,000 levels are JSON, 10,001 are not, and the stack of open
// containers keeps their kinds beyond its inline part.
func TestJSONDepth(t *testing.T) {
	for _, n := range []int{1, 63, 64, 65, 255, 256, 257, 320, 321, 9_999, 10_000, 10_001, 200_000} {
		for _, open := range []string{"[", `{"a":`, `[{"a":`} {
			closers := map[string]string{"[": "]", `{"a":`: "}", `[{"a":`: "}]"}
			k := n
			if len(closers[open]) == 2 {
				k = max(n/2, 1)
			}
			s := []byte(strings.Repeat(open, k) + "1" + strings.Repeat(closers[open], k))
			if got, want := Valid(s), json.Valid(s); got != want {
				t.Errorf("%d x %s: %v, encoding/json says %v", k, open, got, want)
			}
			s[len(s)-1] = '1'
			if Valid(s) {
				t.Errorf("%d x %s: accepted without its last closer", k, open)
			}
		}
	}
}

// FuzzValidJSON holds the scanner to encoding/json byte for byte.
func FuzzValidJSON(f *testing.F) {
	for _, s := range []string{"", `{"a":[1,2.5e-7,"x\u00e9\\",null,true]}`, "[[[[", `"12345678"`, "\"\xff\"", "-0.1e+5", "{}{}", `"\ud83d\ude00"`} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if got, want := Valid(b), json.Valid(b); got != want {
			t.Fatalf("Valid(%q) = %v, encoding/json says %v", b, got, want)
		}
		if Portable(b) && !json.Valid(b) {
			t.Fatalf("Portable(%q), which is not JSON", b)
		}
	})
}

func TestPortable(t *testing.T) {
	nested := func(n int) string { return strings.Repeat(`{"a":`, n-1) + "[]" + strings.Repeat("}", n-1) }
	digits := strings.Repeat("7", portableNumberMax)
	for text, want := range map[string]bool{
		nested(portableDepthMax): true, nested(portableDepthMax + 1): false,
		"[" + digits + "]": true, "[" + digits + "7]": false, "0." + digits: false, `"` + digits + `7"`: true, "1e999": true,
		`"\ud83d\ude00"`: true, `"\uDBFF\uDC00"`: true, `"\ud7ff\ue000"`: true, `"\\ud83d"`: true,
		`"\ud83d"`: false, `"\ud83d and more"`: false, `"\ud83d\u0041"`: false, `"\ud83d\ud83d"`: false, `{"\ude00":1}`: false, `"\ud83d\udzzz"`: false,
	} {
		if got := Portable([]byte(text)); got != want {
			t.Errorf("Portable(%.60s) = %v", text, got)
		}
	}
}
