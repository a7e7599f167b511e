package main

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/rawjson"
)

// messageFormat is how consume, sub and replay print a message.
type messageFormat struct {
	json, raw bool
	terminal  bool // standard output is a terminal
	dated     bool // times are printed with their dates
	handles   bool // a line ends with the receipt handle
}

func (r *app) messageFormat(raw bool) messageFormat {
	return messageFormat{json: r.json, raw: raw, terminal: interactive(r.out)}
}

// print writes a message with a single Write.
func (f messageFormat) print(w io.Writer, d client.Delivery) (err error) {
	var b []byte
	switch {
	case f.json:
		if b, err = encodeJSON(jsonMessage(d), "", f.terminal); err != nil {
			return err
		}
	case f.raw:
		b = append(bytes.Clone(d.Payload), '\n')
	case f.handles && d.Handle != "":
		b = []byte(messageLine(d, f.dated) + " " + printable(d.Handle, true) + "\n")
	default:
		b = []byte(messageLine(d, f.dated) + "\n")
	}
	_, err = w.Write(b)
	return err
}

// messageLine is the one-line form of a message: JSON verbatim, text as text, binary
// as hex with its size (CLI-4). Control characters are escaped.
func messageLine(d client.Delivery, dated bool) string {
	var b strings.Builder
	fmt.Fprintf(&b, "[p%d @%d] ", d.Partition, d.Offset)
	if len(d.Key) > 0 {
		if utf8.Valid(d.Key) {
			fmt.Fprintf(&b, "key=%s ", printable(string(d.Key), true))
		} else {
			fmt.Fprintf(&b, "key=%s(binary) ", hex.EncodeToString(d.Key))
		}
	}
	b.WriteString(headersText(d.Headers))
	layout := time.TimeOnly
	if dated {
		layout = time.DateTime
	}
	b.WriteString(d.Timestamp.Local().Format(layout))
	b.WriteByte(' ')
	if utf8.Valid(d.Payload) {
		b.WriteString(printable(string(d.Payload), true))
	} else {
		fmt.Fprintf(&b, "%s (%d bytes)", hex.EncodeToString(d.Payload), len(d.Payload))
	}
	return b.String()
}

// jsonMessage returns the message object as the server sends it, apart from white space in the payload.
func jsonMessage(d client.Delivery) map[string]any {
	m := map[string]any{
		"topic": d.Topic, "partition": d.Partition, "offset": d.Offset, "timestamp": d.Timestamp.Unix(),
	}
	switch {
	case !utf8.Valid(d.Payload):
		m["payload"], m["payload_encoding"] = d.Payload, "base64"
	case !rawjson.Portable(d.Payload):
		m["payload"] = string(d.Payload)
	default:
		m["payload"] = json.RawMessage(d.Payload)
		if bytes.TrimLeft(d.Payload, " \t\r\n")[0] == '"' {
			m["payload_encoding"] = "json"
		}
	}
	if len(d.Key) > 0 {
		if utf8.Valid(d.Key) {
			m["key"] = string(d.Key)
		} else {
			m["key"], m["key_encoding"] = d.Key, "base64"
		}
	}
	if d.ID != "" {
		m["id"] = d.ID
	}
	addHeaders(m, d.Headers)
	if len(d.HeaderTypes) > 0 {
		m["header_types"] = d.HeaderTypes
	}
	if d.Handle != "" {
		m["receipt_handle"], m["delivery_count"] = d.Handle, d.DeliveryCount
	}
	return m
}
