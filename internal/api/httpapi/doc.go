// Package httpapi is the native HTTP API of a node. It routes, authenticates, decodes and encodes.
// Grants, limits, audit and forwarding belong to service/queue and service/admin.
//
// A handler returns an error and never writes one. request.Translate turns the error into a status and
// a code; errors.go has the errors that concern only HTTP. docs/errors.md lists them all.
//
// Reading order: route.go (the table of routes), api.go (the steps that all requests share), then
// one file per family of routes. Bodies on the hot paths go through package rawjson.
package httpapi
