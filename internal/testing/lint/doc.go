// Package lint holds the house rules that a program can check, as tests: go test
// ./internal/testing/lint. It has no code of its own to ship. The rules come from ARCHITECTURE.md
// and CONTRIBUTING.md; floors_test.go is the table of who may import whom, and
// exceptions_test.go lists every place that may break a rule, with the reason;
// references_test.go holds each ID and link to what it points to. A finding says what to
// do about it; an exception nothing needs is a finding too.
package lint
