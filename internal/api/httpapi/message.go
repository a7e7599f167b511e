package httpapi

import (
	"bytes"
	"strconv"
	"unicode/utf8"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/rawjson"
)

// appendDelivery appends the message object of a queue delivery: its fields in the order of
// openapi.yaml.
func appendDelivery(dst []byte, d *model.Delivery, form messageForm) []byte {
	dst = appendMessageFields(dst, &d.Message, form)
	dst = append(dst, `,"receipt_handle":"`...)
	dst = d.Handle.AppendTo(dst)
	dst = append(dst, `","delivery_count":`...)
	dst = strconv.AppendInt(dst, int64(d.Count), 10)
	return append(dst, '}')
}

// appendReplayed appends the message object of a replay read, which has neither
// handle nor count.
func appendReplayed(dst []byte, m *model.Message, form messageForm) []byte {
	return append(appendMessageFields(dst, m, form), '}')
}

func appendMessageFields(dst []byte, m *model.Message, form messageForm) []byte {
	dst = append(dst, `{"topic":`...)
	dst = rawjson.AppendString(dst, m.Topic)
	dst = append(dst, `,"partition":`...)
	dst = strconv.AppendInt(dst, int64(m.Partition), 10)
	dst = append(dst, `,"offset":`...)
	dst = strconv.AppendInt(dst, m.Offset, 10)
	if len(m.Key) > 0 {
		dst = append(dst, `,"key":`...)
		if utf8.Valid(m.Key) {
			dst = rawjson.AppendString(dst, m.Key)
		} else {
			dst = rawjson.AppendBase64(dst, m.Key)
			dst = append(dst, `,"key_encoding":"base64"`...)
		}
	}
	dst = append(dst, `,"payload":`...)
	switch {
	case !utf8.Valid(m.Payload):
		dst = rawjson.AppendBase64(dst, m.Payload)
		dst = append(dst, `,"payload_encoding":"base64"`...)
	case rawjson.Portable(m.Payload): // other JSON goes as text: it would make the whole response unreadable
		dst = append(dst, m.Payload...)
		if form == currentForm && firstByte(m.Payload) == '"' {
			dst = append(dst, `,"payload_encoding":"json"`...) // else it would look like text
		}
	default:
		dst = rawjson.AppendString(dst, m.Payload)
	}
	dst = append(dst, `,"timestamp":`...)
	dst = strconv.AppendInt(dst, m.CommittedAt/1000, 10)
	if !m.ID.IsZero() {
		dst = append(m.ID.AppendTo(append(dst, `,"id":"`...)), '"')
	}
	if len(m.Attrs) > 0 {
		dst = appendHeaders(dst, m.Attrs)
	}
	return dst
}

// firstByte is the first byte of a JSON value that may have white space before it.
func firstByte(json []byte) byte { return bytes.TrimLeft(json, " \t\r\n")[0] }

// messageSizeHint is about what a message object takes.
func messageSizeHint(m *model.Message) int {
	return 240 + len(m.Topic) + m.Size()*3/2
}
