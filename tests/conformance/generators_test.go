package conformance

import (
	"slices"
	"strings"
	"testing"
)

// A generator makes an integer without a format a 32-bit one, which offsets and times overflow.
func TestOpenAPIIntegersHaveFormats(t *testing.T) {
	var walk func(path string, node any)
	walk = func(path string, node any) {
		switch node := node.(type) {
		case []any:
			for _, e := range node {
				walk(path, e)
			}
		case map[string]any:
			types, _ := node["type"].([]any)
			if node["type"] == "integer" || slices.Contains(types, "integer") {
				wide := strings.HasSuffix(path, "_ms") || strings.HasSuffix(path, "offset") || strings.HasSuffix(path, "_at")
				if format := node["format"]; format != "int64" && (wide || format != "int32") {
					t.Errorf("%s has the format %v", path, format)
				}
			}
			for key, e := range node {
				walk(path+"/"+key, e)
			}
		}
	}
	walk("", theDocument().root)
}

// A generated client sends no Content-Type without a body, so it needs the header there (CSRF-2).
func TestOpenAPIDeclaresTheClientHeader(t *testing.T) {
	d := theDocument()
	for route, op := range d.operations() {
		parameters, _ := d.at(op, "parameters").([]any)
		i := slices.IndexFunc(parameters, func(p any) bool { return d.at(p, "name") == "X-Narad-Client" })
		guarded := !strings.HasPrefix(route, "GET ") && !strings.HasPrefix(route, "DELETE ")
		if guarded && d.at(op, "requestBody", "required") != true && (i < 0 || d.at(parameters[i], "required") != true) {
			t.Errorf("%s may have no body, and does not require X-Narad-Client", route)
		}
		if strings.HasSuffix(route, "/consume") && i < 0 {
			t.Errorf("%s does not declare X-Narad-Client, which max needs", route)
		}
	}
}
