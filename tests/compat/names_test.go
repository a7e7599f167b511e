package compat

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

var (
	settingRow = regexp.MustCompile("(?m)^\\| `([a-z_]+\\.[a-z_.]+)` \\| ?`?(\\w*)`? \\|")
	metricRow  = regexp.MustCompile("(?m)^\\| `(narad_\\w+)` \\| (\\w+) \\|([\\w, ]*)\\|")
	errorRow   = regexp.MustCompile("(?m)^\\| `(\\d{3})` \\| ((?:`\\w+`(?:, )?)+) \\|")
	variable   = regexp.MustCompile(`^NARAD_[A-Z_]*[A-Z]$`)
	word       = regexp.MustCompile(`\w+`)
)

// literals returns the string literals of the product, without its tests and their helpers.
func (b build) literals(t *testing.T) surface {
	t.Helper()
	all := surface{}
	for _, root := range []string{"cmd", "internal"} {
		err := fs.WalkDir(os.DirFS(b.source), root, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.Contains(path, "/testutil/") {
				return err
			}
			src := []byte(b.read(t, path))
			var s scanner.Scanner
			s.Init(token.NewFileSet().AddFile(path, -1, len(src)), src, nil, 0)
			for _, tok, lit := s.Scan(); tok != token.EOF; _, tok, lit = s.Scan() {
				if text, err := strconv.Unquote(lit); tok == token.STRING && err == nil {
					all[text] = true
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// Today's loader must know each documented key of a release, and its variable must still set it.
func TestCPT2ConfigKeys(t *testing.T) {
	testutil.Long(t)
	eachRelease(t, "config", func(t *testing.T, old build) []string {
		was, is := surface{}, surface{}
		for _, m := range settingRow.FindAllStringSubmatch(old.read(t, "docs/configuration.md"), -1) {
			key, env := m[1], m[2]
			was["config key "+key] = true
			is["config key "+key] = knownKey(key)
			if env != "" {
				fact := "variable " + env + " for " + key
				was[fact], is[fact] = true, variableSets(env, key)
			}
		}
		return gone(t, was, is, 60)
	})
}

// probe is a value that a setting either takes or rejects in an error that names the setting.
const probe = "compat-probe"

func knownKey(key string) bool {
	c := config.Default()
	err := c.Set(key, probe)
	return err == nil || !strings.Contains(err.Error(), "no such key")
}

func variableSets(env, key string) bool {
	got, err := config.Load(nil, func(name string) string { return map[string]string{env: probe}[name] })
	if err != nil {
		return strings.Contains(err.Error(), key+" ("+env+")")
	}
	want := config.Default()
	return want.Set(key, probe) == nil && reflect.DeepEqual(got, want)
}

// This includes the variables that are no settings: secrets, and those of the CLI.
func TestCPT2EnvironmentVariables(t *testing.T) {
	testutil.Long(t)
	variables := func(t *testing.T, b build) surface {
		s := surface{}
		for text := range b.literals(t) {
			if variable.MatchString(text) {
				s["variable "+text] = true
			}
		}
		return s
	}
	now := variables(t, today(t))
	eachRelease(t, "environment", func(t *testing.T, old build) []string { return gone(t, variables(t, old), now, 30) })
}

// Many series appear only after a fault, so one scrape cannot list them. A metric counts if it is
// both documented and named in the code; tests/docs compares the document with a running node.
func TestCPT2Metrics(t *testing.T) {
	testutil.Long(t)
	metrics := func(t *testing.T, b build, exists func(name string) bool) surface {
		s := surface{}
		for _, m := range metricRow.FindAllStringSubmatch(b.read(t, "docs/metrics.md"), -1) {
			if !exists(m[1]) {
				continue
			}
			s[m[2]+" "+m[1]] = true
			for _, label := range word.FindAllString(m[3], -1) {
				s["label "+label+" of "+m[1]] = true
			}
		}
		return s
	}
	code := today(t).literals(t)
	now := metrics(t, today(t), func(name string) bool { return code[name] })
	eachRelease(t, "metrics", func(t *testing.T, old build) []string {
		return gone(t, metrics(t, old, func(string) bool { return true }), now, 100)
	})
}

// An error code counts if it is both documented and named in the code.
func TestCPT2ErrorCodes(t *testing.T) {
	testutil.Long(t)
	codes := func(t *testing.T, b build, exists func(code string) bool) surface {
		s := surface{}
		for _, m := range errorRow.FindAllStringSubmatch(b.read(t, "docs/errors.md"), -1) {
			for _, code := range word.FindAllString(m[2], -1) {
				s["error code "+code+" with status "+m[1]] = exists(code)
			}
		}
		return s
	}
	code := today(t).literals(t)
	now := codes(t, today(t), func(name string) bool { return code[name] })
	eachRelease(t, "errors", func(t *testing.T, old build) []string {
		return gone(t, codes(t, old, func(string) bool { return true }), now, 30)
	})
}
