package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"path"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/narad-mq/narad/internal/base/userfile"
)

var (
	// otherFormat matches a file that begins, after comments, as TOML, INI, XML or a list of variables.
	otherFormat = regexp.MustCompile(`\A(?:\s*[#;].*\n)*\s*(?:\[[\w. ]+\]|(?:export )?[\w.-]+ *=|<)`)
	yamlError   = regexp.MustCompile(`(?s)\A(?:yaml: )?(?:line (\d+): )?(.*)`)
)

// parseFile returns the top-level mapping of a YAML or JSON file. The content decides the format.
// JSON has its own parser because YAML's reads some escapes differently and explains mistakes
// in terms of YAML.
func parseFile(name string, text []byte) (root *yaml.Node, err error) {
	trimmed, ext := bytes.TrimSpace(text), strings.ToLower(path.Ext(name))
	likeJSON := bytes.HasPrefix(trimmed, []byte("{")) || bytes.HasPrefix(trimmed, []byte("/"))
	switch {
	case len(trimmed) == 0:
		err = userfile.Errorf(name, 0, "the config file is empty")
	case otherFormat.Match(text):
		err = userfile.Errorf(name, 0, "the config file must be YAML or JSON")
	case json.Valid(text) || likeJSON && ext != ".yaml" && ext != ".yml":
		root, err = parseJSON(name, text)
	default:
		root, err = parseYAML(name, text)
	}
	if err == nil && root.Kind != yaml.MappingNode {
		err = userfile.Errorf(name, root.Line, "the config file must be YAML or JSON with blocks of settings, such as http and storage")
	}
	if err != nil {
		return nil, fmt.Errorf("config: %w", err)
	}
	return root, nil
}

func parseYAML(name string, text []byte) (*yaml.Node, error) {
	if err := userfile.CheckUTF8(name, text); err != nil {
		return nil, err
	}
	root, found := &yaml.Node{Kind: yaml.MappingNode}, false // a file of comments sets nothing
	for dec := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var doc yaml.Node
		switch err := dec.Decode(&doc); {
		case errors.Is(err, io.EOF):
			return root, nil
		case err != nil:
			return nil, explainYAML(name, text, err)
		case len(doc.Content) == 0 || isNull(doc.Content[0]):
		case found:
			return nil, userfile.Errorf(name, doc.Line, "a second YAML document begins here; the config file must have only one")
		default:
			root, found = doc.Content[0], true
		}
	}
}

// explainYAML gives an error of the YAML parser its line. The parser's own number is often that
// of the enclosing block, so this looks for the first line with which the same error appears.
func explainYAML(name string, text []byte, err error) error {
	cause := func(err error) string { return yamlError.FindStringSubmatch(err.Error())[2] }
	lines := bytes.SplitAfter(text, []byte("\n"))
	low, _ := strconv.Atoi(yamlError.FindStringSubmatch(err.Error())[1])
	high := len(lines)
	for low = min(max(low, 1), high); low < high; {
		mid := (low + high) / 2
		if e := yaml.Unmarshal(bytes.Join(lines[:mid], nil), new(yaml.Node)); e != nil && cause(e) == cause(err) {
			high = mid
		} else {
			low = mid + 1
		}
	}
	if bytes.HasPrefix(bytes.TrimLeft(lines[low-1], " "), []byte("\t")) {
		return userfile.Errorf(name, low, "YAML must be indented with spaces, not tabs")
	}
	if at := bytes.IndexRune(text, '\u00a0'); at >= 0 { // as in text copied from a web page
		return userfile.Errorf(name, low, "invalid YAML: %s; line %d has a no-break space", cause(err), 1+bytes.Count(text[:at], []byte("\n")))
	}
	return userfile.Errorf(name, low, "invalid YAML: %s", cause(err))
}

// jsonParser builds the tree that the YAML parser would, from text that is valid JSON.
type jsonParser struct {
	dec          *json.Decoder
	text         []byte
	offset, line int // of the end of the last token
}

func parseJSON(name string, text []byte) (*yaml.Node, error) {
	if err := userfile.CheckJSON(name, text); err != nil {
		return nil, err
	}
	p := &jsonParser{dec: json.NewDecoder(bytes.NewReader(text)), text: text, line: 1}
	p.dec.UseNumber()
	return p.value()
}

func (p *jsonParser) value() (*yaml.Node, error) {
	token, err := p.dec.Token()
	if err != nil {
		return nil, err
	}
	end := int(p.dec.InputOffset())
	p.line, p.offset = p.line+bytes.Count(p.text[p.offset:end], []byte("\n")), end
	n := &yaml.Node{Line: p.line}
	switch token {
	case json.Delim('{'):
		n.Kind = yaml.MappingNode
	case json.Delim('['):
		n.Kind = yaml.SequenceNode
	case nil:
		n.Kind, n.Tag = yaml.ScalarNode, nullTag
		return n, nil
	default:
		n.Kind, n.Value = yaml.ScalarNode, fmt.Sprint(token)
		return n, nil
	}
	for p.dec.More() {
		child, err := p.value()
		if err != nil {
			return nil, err
		}
		n.Content = append(n.Content, child)
	}
	_, err = p.dec.Token() // the closing bracket
	return n, err
}

const nullTag = "!!null"

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.Tag == nullTag }

// resolve returns the node that a YAML alias stands for, and any other node as it is.
func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// entries yields the keys and values of a mapping in the order of the file.
func entries(mapping *yaml.Node) iter.Seq2[*yaml.Node, *yaml.Node] {
	return func(yield func(key, value *yaml.Node) bool) {
		for pairs := mapping.Content; len(pairs) >= 2; pairs = pairs[2:] {
			if !yield(resolve(pairs[0]), resolve(pairs[1])) {
				return
			}
		}
	}
}
