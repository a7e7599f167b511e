// Package httpapi is the HTTP front door of a node: routes, decoding and limits.
//
// Handlers are thin: decode, call one floor down, encode. Each returns an error and never
// writes one: the table of package model says what an error is answered with, and
// refusal.go holds what this package refuses on its own account (docs/errors.md is the
// public form of both).
//
// Reading order: route.go (the table of routes), api.go (assembly, phases, pipeline), then
// one file per route family. Hot bodies go through package rawjson.
package httpapi
