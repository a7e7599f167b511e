package httpapi

import (
	"fmt"
	"strings"
	"testing"
)

func TestFMT31AttributesInABatch(t *testing.T) {
	for _, c := range []struct{ origin, attributes, want string }{
		{`"origin":"o",`, `"AgFh"`, "020161"},
		{`"origin":"o",`, `null`, "none"},
		{`"origin":"o",`, `""`, "none"},
		{`"origin":"o",`, `"AgJh"`, "malformed"}, // cut short
		{`"origin":"o",`, `"+QA="`, "newer release"},
		{`"origin":"o",`, `"not base64"`, "malformed"},
		{`"origin":"o",`, `1`, "attributes"},
		{``, `"AgFh"`, "go with an origin"},
	} {
		ms, _, err := decodeBatch(fmt.Appendf(nil, `{%s"messages":[{"payload":1,"attributes":%s}]}`, c.origin, c.attributes))
		got := fmt.Sprint(err)
		if err == nil {
			if got = fmt.Sprintf("%x", ms[0].Attrs); ms[0].Attrs == nil {
				got = "none"
			}
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s%s: got %s, want %s", c.origin, c.attributes, got, c.want)
		}
	}
}
