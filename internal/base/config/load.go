package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/userfile"
)

// LoadFile merges the layers: defaults, then the YAML or JSON file at path ("" = no file), then
// the environment. Flags are applied by the caller with Set, then Validate is called once. An
// unset or empty variable leaves the key alone.
func LoadFile(path string, getenv func(string) string) (Config, error) {
	if path == "" {
		return Load(nil, getenv)
	}
	f, err := userfile.Open(path)
	if err != nil {
		return Config{}, fmt.Errorf("config: %w", err)
	}
	defer f.Close()
	return load(f, path, getenv)
}

// Load is LoadFile for the content of a file (nil = no file).
func Load(file []byte, getenv func(string) string) (Config, error) {
	if file == nil {
		return load(nil, "", getenv)
	}
	return load(bytes.NewReader(file), "file", getenv)
}

func load(file io.Reader, name string, getenv func(string) string) (Config, error) {
	c := Default()
	if file != nil {
		text, err := userfile.Text(file, name, fileBytesMax)
		if err != nil {
			return Config{}, fmt.Errorf("config: %w", err)
		}
		if err := c.applyFile(name, text); err != nil {
			return Config{}, err
		}
	}
	var errs []error
	for _, k := range c.keys() {
		if k.env == "" {
			continue
		}
		if v := getenv(k.env); v != "" {
			if err := setText(k.field, v); err != nil {
				errs = append(errs, fmt.Errorf("config: %s (%s): %w", k.name, k.env, err))
			}
		}
	}
	return c, errors.Join(errs...)
}

const variablePrefix = "NARAD_"

// knownVariables are the variables of all settings, and others.
func knownVariables(others []string) []string {
	known := slices.Clone(others)
	for _, k := range (&Config{}).keys() {
		known = append(known, k.env)
	}
	return known
}

// serviceLink matches the variables that Kubernetes sets in each container for a service named narad.
var serviceLink = regexp.MustCompile(`_SERVICE_(HOST|PORT)|_PORT_[0-9]+_|_PORT=[a-z]+://`)

// UnknownVariables are the names of the NARAD_* variables in environ that are neither settings
// nor among others: most likely misspelt.
func UnknownVariables(environ []string, others ...string) (unknown []string) {
	known := knownVariables(others)
	for _, v := range environ {
		name, _, _ := strings.Cut(v, "=")
		if strings.HasPrefix(name, variablePrefix) && !slices.Contains(known, name) && !serviceLink.MatchString(v) {
			unknown = append(unknown, name)
		}
	}
	return unknown
}

// Set overrides one key with a flag's text.
func (c *Config) Set(name, value string) error {
	for _, k := range c.keys() {
		if k.name == name {
			if err := setText(k.field, value); err != nil {
				return fmt.Errorf("config: %s: %w", name, err)
			}
			return nil
		}
	}
	return fmt.Errorf("config: no such key %q", name)
}

func setText(field any, v string) error {
	switch f := field.(type) {
	case *string:
		*f = v
	case *bool:
		b, err := strconv.ParseBool(v)
		if err != nil {
			return fmt.Errorf("%q is not true or false", v)
		}
		*f = b
	case *int:
		n, err := strconv.Atoi(v)
		if err != nil {
			return fmt.Errorf("%q is not a whole number", v)
		}
		*f = n
	case *int64:
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil {
			return fmt.Errorf("%q is not a whole number", v)
		}
		*f = n
	case *time.Duration:
		d, err := time.ParseDuration(v)
		if err != nil || strings.Trim(v, "+-0123456789.") == "" {
			return fmt.Errorf("%q is not a duration with a unit, such as \"10s\"", v)
		}
		*f = d
	case *[]string:
		items, err := splitList(v)
		*f = items
		return err
	case *[]int:
		items, err := splitList(v)
		*f = make([]int, len(items))
		for i := 0; i < len(items) && err == nil; i++ {
			err = setText(&(*f)[i], items[i])
		}
		return err
	case *[]Peer:
		items, err := splitList(v)
		peers := make([]Peer, len(items))
		for i := 0; i < len(items) && err == nil; i++ {
			peers[i], err = parsePeer(items[i])
		}
		*f = peers
		return err
	default:
		return fmt.Errorf("no way to set a %T", field)
	}
	return nil
}
