// Package schema registers, compares and applies the JSON Schemas of topics (docs/spec/schemas.md). It is pure: no
// I/O, no metastore, no goroutine. The caller keeps the histories and their budgets.
//
// # Registration
//
// Register maps a document (layout.go): where its subschemas are and what their references mean. Nothing is loaded
// from outside the document. The jsonschema library then validates it against the meta-schema of its draft.
// compile.go turns it into a graph of nodes, pattern.go bounds the cost of its patterns, and paths.go bounds how
// often one value can reach one subschema. An accepted schema can be evaluated in time linear in the payload, with a
// factor bounded by the document's size.
//
// # Payloads
//
// A payload is decoded once, into a flat tape of cells that refer to its bytes (tape.go, decode.go), and the graph
// is evaluated over the tape (evaluate.go). The first pass computes only the result and allocates almost nothing; a
// second pass builds the report if the payload is invalid. Numbers are decimals, exact at any size (decimal.go).
//
// The library can evaluate too, and tests compare this package with it. It is not used for that because it parses
// numbers again for every keyword, finds equal items in time that a sender can make quadratic, builds unbounded
// reports, and compiles in quadratic time.
//
// # Versions
//
// Compatible (compatible*.go) walks two documents side by side, keyword by keyword, and rejects what it cannot
// decide. Equivalent compares documents as JSON values.
package schema
