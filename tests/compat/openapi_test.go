package compat

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

type object = map[string]any

// api is an OpenAPI document, flattened.
type api struct {
	root     object
	offers   surface           // routes, parameters, fields, statuses, headers and enum values
	requires map[string]string // what a request must have, and the route or object that has to have it
}

var pathName = regexp.MustCompile(`\{\w+\}`)

// servedAPI reads the document that a node serves. tests/conformance compares it with the node's
// behaviour, in both directions.
func servedAPI(t *testing.T, b build) *api {
	t.Helper()
	a := &api{offers: surface{}, requires: map[string]string{}}
	_, body := send(t, b.start(t).URL, "GET /v1/openapi.yaml", "")
	if err := yaml.Unmarshal(body, &a.root); err != nil {
		t.Fatal(err)
	}
	for path, item := range a.object(a.root["paths"]) {
		for method, op := range a.object(item) {
			if op := a.object(op); op["responses"] != nil {
				route := strings.ToUpper(method) + " " + pathName.ReplaceAllString(path, "{}")
				a.operation(route, op, slices.Concat(list(a.object(item)["parameters"]), list(op["parameters"])))
			}
		}
	}
	a.schema("error", object{"$ref": errorSchema}, true, nil)
	return a
}

// errorSchema is flattened once, not for each of the hundreds of responses that refer to it.
const errorSchema = "#/components/schemas/Error"

func list(v any) []any {
	l, _ := v.([]any)
	return l
}

// object returns v as a map, after following its reference.
func (a *api) object(v any) object {
	o, _ := v.(object)
	ref, ok := o["$ref"].(string)
	if !ok {
		return o
	}
	o = a.root
	for _, name := range strings.Split(ref, "/")[1:] {
		o = a.object(o[name])
	}
	return o
}

func (a *api) operation(route string, op object, parameters []any) {
	a.offers[route] = true
	for _, p := range parameters {
		if p := a.object(p); p["in"] != "path" {
			at := fmt.Sprintf("%s %s parameter %s", route, p["in"], p["name"])
			a.schema(at, p["schema"], false, nil)
			// Every release has required either this header or a JSON content type. OpenAPI cannot
			// express the choice, so TestCPT2Responses checks that the content type is enough.
			if p["required"] == true && p["name"] != clientHeader {
				a.requires[at] = route
			}
		}
	}
	body := a.object(op["requestBody"])
	for media, content := range a.object(body["content"]) {
		a.schema(route+" request "+media+" ", a.object(content)["schema"], false, nil)
	}
	if body["required"] == true {
		a.requires[route+" request body"] = route
	}
	for status, response := range a.object(op["responses"]) {
		at := route + " status " + status
		a.offers[at] = true
		for header := range a.object(a.object(response)["headers"]) {
			a.offers[at+" header "+header] = true
		}
		for media, content := range a.object(a.object(response)["content"]) {
			a.offers[at+" "+media+" "] = true
			if s, _ := a.object(content)["schema"].(object); s["$ref"] != errorSchema {
				a.schema(at+" "+media+" ", s, true, nil)
			}
		}
	}
}

// schema adds the facts of a value. within lists the references that lead to it, to end recursion.
func (a *api) schema(at string, v any, response bool, within []any) {
	if raw, _ := v.(object); raw["$ref"] != nil {
		if slices.Contains(within, raw["$ref"]) {
			return
		}
		within = append(slices.Clone(within), raw["$ref"])
	}
	s := a.object(v)
	a.offers[at] = true
	types := list(s["type"])
	if name, ok := s["type"].(string); ok {
		types = []any{name}
	}
	if response && types != nil {
		types = []any{types} // a request may accept more types than before, a response may not send more
	}
	for _, typ := range types {
		a.offers[fmt.Sprintf("%s of type %v", at, typ)] = true
	}
	for _, value := range list(s["enum"]) {
		a.offers[fmt.Sprintf("%s value %v", at, value)] = true
	}
	for _, name := range list(s["required"]) {
		if field := fmt.Sprintf("%s.%s", at, name); response {
			a.offers[field+" always present"] = true
		} else {
			a.requires[field] = at
		}
	}
	for name, property := range a.object(s["properties"]) {
		a.schema(at+"."+name, property, response, within)
	}
	for _, key := range []string{"items", "additionalProperties"} {
		if a.object(s[key]) != nil {
			a.schema(at+"[]", s[key], response, within)
		}
	}
	for _, part := range slices.Concat(list(s["allOf"]), list(s["oneOf"]), list(s["anyOf"])) {
		a.schema(at, part, response, within)
	}
}

func TestCPT2OpenAPI(t *testing.T) {
	testutil.Long(t)
	now := servedAPI(t, today(t))
	eachRelease(t, "openapi", func(t *testing.T, b build) []string {
		old := servedAPI(t, b)
		broken := gone(t, old.offers, now.offers, 500)
		for _, what := range slices.Sorted(maps.Keys(now.requires)) {
			if old.offers[now.requires[what]] && old.requires[what] == "" {
				broken = append(broken, what+" is now required")
			}
		}
		return broken
	})
}
