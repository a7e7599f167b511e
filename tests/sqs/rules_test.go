package sqs

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// Every rule of docs/spec/sqs.md is in the name of a test of this package.
func TestEveryRuleHasATest(t *testing.T) {
	files, err := filepath.Glob("*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	tested := map[string]bool{}
	for _, file := range files {
		for _, name := range capturesInFile(t, file, `(?m)^func (Test\w+)\(`) {
			for _, id := range regexp.MustCompile(`SQS\d+`).FindAllString(name, -1) {
				tested[id] = true
			}
		}
	}
	rules := capturesInFile(t, filepath.Join("..", "..", "docs", "spec", "sqs.md"), `(?m)^\| SQS-(\d+) \|`)
	if len(rules) == 0 {
		t.Fatal("found no rules")
	}
	for _, number := range rules {
		if !tested["SQS"+number] {
			t.Errorf("SQS-%s has no test: add one with SQS%[1]s in its name", number)
		}
	}
}

// capturesInFile returns the first group of each match of a pattern.
func capturesInFile(t *testing.T, file, pattern string) (captures []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1) {
		captures = append(captures, match[1])
	}
	return captures
}
