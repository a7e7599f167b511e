// Package compat checks that programs written against a released commit keep working
// (docs/spec/compatibility.md). It reads each release from the git history, so there is no
// checked-in list of names to keep up to date. To protect another release, append it to releases
// in releases_test.go.
package compat
