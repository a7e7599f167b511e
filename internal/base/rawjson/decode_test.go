package rawjson

import (
	"encoding/json"
	"strings"
	"testing"
)

// Target is exported, as the embedded structs of request bodies are.
type Target struct {
	Lanes *int `json:"lanes"`
}

type sample struct {
	Name   string `json:"name"`
	Force  bool   `json:"force"`
	Grants []struct {
		Patterns []string `json:"patterns"`
	} `json:"grants"`
	Target
}

func TestDecodeStrictNamesNoGoType(t *testing.T) {
	for text, want := range map[string]string{
		`{"lanes":"3"}`:                   "lanes must be a whole number",
		`{"lanes":1.5}`:                   "lanes must be a whole number",
		`{"lanes":[1]}`:                   "lanes must be a whole number",
		`{"lanes":99999999999999999999}`:  "lanes is out of range",
		`{"name":7}`:                      "name must be a string",
		`{"force":"true"}`:                "force must be true or false",
		`{"grants":{}}`:                   "grants must be a list",
		`{"grants":[{}, "admin"]}`:        "each element of grants must be an object",
		`{"grants":[[]]}`:                 "each element of grants must be an object",
		`{"grants":[{"patterns":"a"}]}`:   "grants.patterns must be a list",
		` {"grants":[{"patterns":[ 1]}]}`: "each element of grants.patterns must be a string",
		`[]`:                              "the body must be an object",
		` `:                               "the body is empty, and must be an object",
		`{"name":`:                        "unexpected end of JSON input",
		"{\n\"name\":\"a\",\n}":           "invalid character '}' looking for beginning of object key string, in line 3",
		`{"nme":1}`:                       `json: unknown field "nme"`,
		`{}{}`:                            "a second value follows the first",
	} {
		if err := DecodeStrict([]byte(text), "the body", new(sample)); err != Error(want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

func FuzzDecodeStrict(f *testing.F) {
	f.Add([]byte(`{"grants":[{"patterns":[1]}],"lanes":1e3}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		err := DecodeStrict(text, "the body", new(sample))
		if err == nil && !json.Valid(text) || err != nil && strings.HasPrefix(err.Error(), "json: cannot") {
			t.Fatalf("%q: %v", text, err)
		}
	})
}
