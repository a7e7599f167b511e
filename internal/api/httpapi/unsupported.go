package httpapi

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/narad-mq/narad/internal/service/request"
)

// ignoredHeader names the query parameters of a request that had no effect (BODY-12).
const ignoredHeader = "X-Narad-Ignored-Parameters"

// Bounds of that header, which has to fit the 4 KiB that proxies allow for all response headers.
const (
	ignoredNamesMax = 10
	nameBytesMax    = 64 // before escaping
)

// strayBodyMax is how many bytes are read of a body that a route does not take, to see what it asks for.
const strayBodyMax = 4096

// bodyKind says what a route does with a request body.
type bodyKind uint8

const (
	noBody      bodyKind = iota
	jsonBody             // uncompressed
	messageBody          // the handler deals with Content-Encoding
)

// rejectUnsupported holds a request to its row in the table of routes, so that no handler can
// ignore a parameter or a body that asks for something else than it does (BODY-11 to BODY-13).
func (c *call) rejectUnsupported() error {
	if c.query != "" {
		if err := c.checkParams(); err != nil {
			return err
		}
	}
	switch r := c.route; {
	case r.body == messageBody:
		return c.checkHeaders()
	case c.req.ContentLength == 0 || r.ops:
		return nil
	case r.body == jsonBody:
		return rejectCompression(c.req.Header.Get("Content-Encoding"))
	}
	if err := c.checkStrayBody(); err != nil {
		return err
	}
	caller, err := c.Reauthenticate() // the body may have been held back
	if err == nil {
		c.caller = caller
	}
	return err
}

// checkParams rejects the first unknown parameter that must not be ignored, or else names all
// unknown ones in a response header. It allocates nothing for a query of known parameters.
func (c *call) checkParams() error {
	var ignored []string
	for pair := range strings.SplitSeq(c.query, "&") {
		name, value, _ := strings.Cut(pair, "=")
		if decoded, err := unescapeQuery(name); err == nil {
			name = decoded
		}
		if pair == "" || slices.Contains(c.route.params, name) {
			continue
		}
		name = name[:min(len(name), nameBytesMax)]
		if why := c.route.objection(name, value, c.route.strict); why != "" {
			return request.Invalid(fmt.Sprintf("query parameter %q is not supported: %s", name, why))
		}
		if name == "" || len(ignored) > ignoredNamesMax {
			continue
		}
		if name = url.QueryEscape(name); !slices.Contains(ignored, name) {
			ignored = append(ignored, name)
		}
	}
	if len(ignored) > ignoredNamesMax {
		ignored[ignoredNamesMax] = "..."
	}
	if len(ignored) > 0 {
		c.resp.Header().Set(ignoredHeader, strings.Join(ignored, ", "))
	}
	return nil
}

// checkHeaders rejects a request header such as Narad-Delay, which stands for a parameter. Names without the
// prefix pass, because a proxy or a library may have added them.
func (c *call) checkHeaders() error {
	for header, values := range c.req.Header {
		name, ours := strings.CutPrefix(strings.TrimPrefix(header, "X-"), "Narad-")
		if !ours || header == clientHeader || strings.HasPrefix(header, headerPrefix) {
			continue
		}
		if why := c.route.objection(name, strings.Join(values, ","), false); why != "" {
			return request.Invalid(fmt.Sprintf("header %.*q is not supported: %s", nameBytesMax, header, why))
		}
	}
	return nil
}

// objection says why the route cannot ignore an unknown parameter and what to use instead; "" if it can.
// With strict it ignores none.
func (r *route) objection(name, value string, strict bool) string {
	if r.ops {
		return "" // a probe or a scrape never fails for its query
	}
	stem := stemOf(name)
	for _, known := range r.params {
		if stem == stemOf(known) {
			return "use " + known + " in the query"
		}
	}
	g, guessed := r.guessed(stem)
	switch {
	case guessed && !hasWord(g.harmless, strings.ToLower(value)):
		return g.advice
	case strict && len(r.params) == 0 && r.body == jsonBody:
		return adviceBody
	case strict:
		return "want " + strings.Join(r.params, ", ")
	}
	return ""
}

// stemOf is a parameter's name without what differs between its spellings: letter case,
// separators, a unit of time at the end, and the prefixes of RabbitMQ's arguments and of &amp;.
func stemOf(name string) string {
	name = strings.TrimPrefix(strings.TrimPrefix(strings.ToLower(name), "amp;"), "x-")
	name = strings.Map(func(c rune) rune {
		if strings.ContainsRune("_-. []", c) {
			return -1
		}
		return c
	}, name)
	for _, unit := range [...]string{"milliseconds", "millis", "ms", "seconds", "secs", "sec"} {
		if stem, ok := strings.CutSuffix(name, unit); ok && stem != "" {
			return stem
		}
	}
	return name
}

// hasWord reports whether a list of words with spaces between them holds word.
func hasWord(list, word string) bool {
	for w := range strings.FieldsSeq(list) {
		if w == word {
			return true
		}
	}
	return false
}

// strayWords reads a body that the request has no use for, and splits it into names and values,
// whether it is JSON, a form or neither. What HTTP libraries send in place of no body has none.
// A body that is too long is rejected with over.
func (c *call) strayWords(over *apiError) ([]string, error) {
	body, err := readBody(c.req, strayBodyMax, over, nil)
	words := strings.FieldsFunc(string(body), func(c rune) bool { return unicode.IsSpace(c) || strings.ContainsRune(`{}[]:,"'=&`, c) })
	if len(words) == 1 && words[0] == "null" {
		words = nil
	}
	return words, err
}

// checkStrayBody rejects a body on a route that takes none, if it names a parameter of the route or
// one that the query must not have either.
func (c *call) checkStrayBody() error {
	r := c.route
	text := r.op + " takes no body"
	if len(r.params) > 0 {
		text += ", only the query parameters " + strings.Join(r.params, ", ")
	}
	words, err := c.strayWords(request.Invalid(text))
	if err != nil {
		return err
	}
	strict := r.strict && r.method != "DELETE" // some REST clients send the resource with its DELETE
	words = append(words, "")
	for i, name := range words[:len(words)-1] {
		if why := r.objection(name, words[i+1], strict); why != "" {
			return request.Invalid(fmt.Sprintf("%s; %.*q in the body is not supported: %s", text, nameBytesMax, name, why))
		}
	}
	return nil
}

// rejectCompression rejects a Content-Encoding that names a compression. Other values pass, as
// some clients put the character set there.
func rejectCompression(header string) error {
	for name := range strings.SplitSeq(header, ",") {
		if name = strings.ToLower(strings.TrimSpace(name)); hasWord("gzip x-gzip zstd deflate br compress x-compress snappy lz4", name) {
			return &apiError{Status: 415, Code: errEncoding.Code, Text: "unsupported Content-Encoding " + name + ": only produce takes a compressed body"}
		}
	}
	return nil
}
