package config

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/narad-mq/narad/internal/base/userfile"
)

// Bounds of a config file.
const (
	fileBytesMax    = 1 << 20
	fileProblemsMax = 20 // that are reported at once
)

// internalStorage lists storage keys that exist but cannot be configured, so that their error differs from a typo's.
var internalStorage = []string{
	"storage.fsync", "storage.segment_bytes", "storage.flush_interval_ms", "storage.sync_interval_ms",
	"storage.ingress_wal_sync_interval_ms", "storage.high_watermark_sync_interval_ms",
}

// fileLoader applies the tree of a config file to the settings, and collects its problems.
type fileLoader struct {
	name     string
	keys     []key
	seen     map[string]bool
	problems []error
}

func (c *Config) applyFile(name string, text []byte) error {
	root, err := parseFile(name, text)
	if err != nil {
		return err
	}
	l := &fileLoader{name: name, keys: c.keys(), seen: map[string]bool{}}
	for blockKey, block := range entries(root) {
		switch {
		case block.Kind != yaml.MappingNode && !l.isBlock(blockKey.Value):
			l.set(blockKey.Value, blockKey, block) // a full name, such as http.addr
		case block.Kind != yaml.MappingNode && !isNull(block):
			l.problem(blockKey, fmt.Errorf("%s must be a block of settings", blockKey.Value))
		case l.once(blockKey.Value, blockKey):
			for leaf, value := range entries(block) {
				l.set(blockKey.Value+"."+leaf.Value, leaf, value)
			}
		}
	}
	return errors.Join(l.problems...)
}

func (l *fileLoader) problem(at *yaml.Node, err error) {
	if len(l.problems) < fileProblemsMax {
		l.problems = append(l.problems, fmt.Errorf("config: %w", &userfile.Error{Name: l.name, Line: at.Line, Err: err}))
	}
}

func (l *fileLoader) isBlock(name string) bool {
	return slices.ContainsFunc(l.keys, func(k key) bool { return strings.HasPrefix(k.name, name+".") })
}

// once reports whether this is the first occurrence of name in the file.
func (l *fileLoader) once(name string, at *yaml.Node) bool {
	if l.seen[name] {
		l.problem(at, fmt.Errorf("%s is given twice", shown(name)))
		return false
	}
	l.seen[name] = true
	return true
}

func (l *fileLoader) set(name string, at, value *yaml.Node) {
	if len(l.problems) == fileProblemsMax || !l.once(name, at) {
		return
	}
	i := slices.IndexFunc(l.keys, func(k key) bool { return k.name == name })
	if i < 0 {
		l.problem(at, l.unknown(name))
	} else if err := setNode(l.keys[i].field, value); err != nil {
		l.problem(at, fmt.Errorf("%s: %w", name, err))
	}
}

func (l *fileLoader) unknown(name string) error {
	switch lower := strings.ToLower(name); {
	case slices.Contains(internalStorage, name):
		return fmt.Errorf("%s is an internal setting and cannot be configured", name)
	case strings.HasSuffix(lower, "secret") || strings.HasSuffix(lower, "password"):
		return fmt.Errorf("unknown setting %s; secrets come from the variables NARAD_CLUSTER_SECRET and NARAD_ADMIN_PASSWORD", shown(name))
	}
	if meant := similarKey(name, l.keys); meant != "" {
		return fmt.Errorf("unknown setting %s; did you mean %s?", shown(name), meant)
	}
	return fmt.Errorf("unknown setting %s", shown(name))
}

// shown formats a name from the file for a message: shortened, and quoted unless it is plain.
func shown(name string) string {
	quoted := fmt.Sprintf("%+.*q", nameRunesMax, name)
	if name != "" && quoted == `"`+name+`"` && !strings.Contains(name, " ") {
		return name
	}
	return quoted
}

// setNode sets a field from a value of the file. A single value is read as the same text in a
// variable would be, whatever type YAML would guess: 010 is ten, and a node id may be 1.
func setNode(field any, n *yaml.Node) error {
	if isNull(n) {
		return errors.New("the value is missing or null; leave the setting out to keep its default")
	}
	switch f := field.(type) {
	case *[]string:
		return setList(f, n)
	case *[]int:
		return setList(f, n)
	case *[]Peer:
		return setList(f, n)
	case *Peer:
		return setPeer(f, n)
	case *int, *int64:
		if x, err := strconv.ParseFloat(n.Value, 64); err == nil && floatSpelling.MatchString(n.Value) && x == math.Trunc(x) && math.Abs(x) < 1<<53 {
			return setText(f, strconv.FormatInt(int64(x), 10))
		}
	case *bool:
		if b, ok := yamlBooleans[strings.ToLower(n.Value)]; ok {
			return setText(f, strconv.FormatBool(b))
		}
	}
	if n.Kind != yaml.ScalarNode {
		return errors.New("want a single value, not a list or a block; in YAML, put a value with brackets in quotes")
	}
	return setText(field, n.Value)
}

// floatSpelling matches whole numbers as templates write them, 4000.0 and 1e+06. It leaves out
// 4.000, which may mean four thousand.
var floatSpelling = regexp.MustCompile(`^-?\d+(\.0|(\.\d+)?[eE]\+?\d+)$`)

// yamlBooleans are the words of YAML 1.1 that many tools still write.
var yamlBooleans = map[string]bool{"yes": true, "on": true, "no": false, "off": false}

func setList[T any](list *[]T, n *yaml.Node) error {
	if n.Kind != yaml.SequenceNode {
		return errors.New("want a list")
	}
	*list = make([]T, len(n.Content))
	for i, item := range n.Content {
		if err := setNode(&(*list)[i], resolve(item)); err != nil {
			return fmt.Errorf("item %d: %w", i+1, err)
		}
	}
	return nil
}

// setPeer reads one item of cluster.peers.
func setPeer(p *Peer, n *yaml.Node) error {
	if n.Kind != yaml.MappingNode {
		return errors.New("want a block with id, addr and optionally api_port")
	}
	var apiPort int
	fields, seen := map[string]any{"id": &p.ID, "addr": &p.RaftAddr, "api_port": &apiPort}, map[string]bool{}
	for name, value := range entries(n) {
		switch field := fields[name.Value]; {
		case field == nil:
			return fmt.Errorf("unknown field %s; a peer has id, addr and api_port", shown(name.Value))
		case seen[name.Value]:
			return fmt.Errorf("%s is given twice", name.Value)
		case name.Value == "api_port" && isNull(value):
		default:
			seen[name.Value] = true
			if err := setNode(field, value); err != nil {
				return fmt.Errorf("%s: %w", name.Value, err)
			}
		}
	}
	if !seen["api_port"] {
		return nil
	}
	return p.setAPIPort(apiPort)
}
