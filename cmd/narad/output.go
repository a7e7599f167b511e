package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/narad-mq/narad/client"
)

// show prints a result (CLI-6): the value with --json, and otherwise the output of text, in which tabs
// separate columns. Control characters other than tabs and newlines are escaped.
func (r *app) show(value any, text func(io.Writer)) error {
	if r.json {
		return printJSON(r.out, value)
	}
	var plain strings.Builder
	text(&plain)
	var table bytes.Buffer
	tw := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	_, _ = io.WriteString(tw, printable(plain.String(), false)) // writing to a buffer cannot fail
	_ = tw.Flush()
	_, err := table.WriteTo(r.out)
	return err
}

// say is show for a result that is one sentence.
func (r *app) say(value any, format string, args ...any) error {
	return r.show(value, func(w io.Writer) { fmt.Fprintf(w, format+"\n", args...) })
}

// print shows a result of the client. A document, such as a schema, is printed as JSON even without --json.
func (r *app) print(result any) error {
	switch a := result.(type) {
	case client.Topic:
		return showAs(r, a, printTopic)
	case []client.Topic:
		return showAs(r, a, printTopics)
	case client.TopicDetails:
		return showAs(r, a, printTopicDetails)
	case client.SchemaHistory:
		return showAs(r, a, printSchemas)
	case client.Children:
		return showAs(r, a, printChildren)
	case client.Remote:
		return showAs(r, a, printRemote)
	case client.User:
		return showAs(r, a, printUser)
	case []client.User:
		return showAs(r, a, printUsers)
	case client.AccessKey:
		return showAs(r, a, printAccessKey)
	case []client.AccessKey:
		return showAs(r, a, printAccessKeys)
	case []client.Move:
		return showAs(r, a, printMoves)
	case []client.Placement:
		return showAs(r, a, printPlacements)
	}
	return printJSON(r.out, result)
}

func showAs[T any](r *app, value T, text func(io.Writer, T)) error {
	return r.show(value, func(w io.Writer) { text(w, value) })
}

func printJSON(w io.Writer, v any) error {
	b, err := encodeJSON(v, "  ", interactive(w))
	if err == nil {
		_, err = w.Write(b)
	}
	return err
}

// encodeJSON encodes a value and a newline. JSON allows C1 controls and bidirectional overrides in
// strings: they are escaped for a terminal, which keeps the value, and left alone for programs.
func encodeJSON(v any, indent string, terminal bool) ([]byte, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false) // it would rewrite payloads
	enc.SetIndent("", indent)
	if err := enc.Encode(v); err != nil || !terminal {
		return b.Bytes(), err
	}
	return []byte(printable(b.String(), false)), nil
}
