package sender

import (
	"bytes"
	"encoding/base64"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/rawjson"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// batch is the body of a batch produce.
type batch struct {
	origin   string // needs no escaping; "" = the target does not support origins
	topicID  string // the model.TargetID of the only topic that may accept it; "" = any
	opaque   bool   // payloads go in base64 even if they are JSON
	untraced bool   // trace contexts are left out
	body     []byte
}

// encode makes the body of as many records as fit into limit bytes, at least one, and returns how many.
func (b *batch) encode(recs []*commitlog.Stored, limit int) (n int) {
	const end = "]}"
	body := append(b.body[:0], '{')
	if b.origin != "" {
		body = append(body, `"origin":"`+b.origin+`",`...)
	}
	if b.topicID != "" {
		body = append(body, `"topic_id":"`+b.topicID+`",`...)
	}
	body = b.appendMessage(append(body, `"messages":[`...), recs[0])
	for n = 1; n < len(recs) && len(body)+recs[n].Size() < limit; n++ {
		longer := b.appendMessage(append(body, ','), recs[n])
		if len(longer)+len(end) > limit {
			break
		}
		body = longer
	}
	b.body = append(body, end...)
	return n
}

func (b *batch) appendMessage(dst []byte, r *commitlog.Stored) []byte {
	dst = append(dst, '{')
	if b.origin != "" {
		dst = strconv.AppendInt(append(dst, `"source_offset":`...), r.Offset, 10)
		dst = strconv.AppendInt(append(dst, `,"source_time_ms":`...), r.CommittedAt, 10)
		dst = append(dst, ',')
	}
	if attrs := b.attributes(r); len(attrs) > 0 { // a target that does not know them rejects the message (FMT-27)
		dst = append(rawjson.AppendBase64(append(dst, `"attributes":`...), attrs), ',')
	}
	switch {
	case len(r.Key) == 0:
	case slices.ContainsFunc(r.Key, needsEscape):
		dst = base64.StdEncoding.AppendEncode(append(dst, `"key_encoding":"base64","key":"`...), r.Key)
		dst = append(dst, `",`...)
	default:
		dst = append(append(append(dst, `"key":"`...), r.Key...), `",`...)
	}
	if !b.opaque && isJSON(r.Payload) {
		return append(append(append(dst, `"payload":`...), r.Payload...), '}')
	}
	dst = base64.StdEncoding.AppendEncode(append(dst, `"payload_encoding":"base64","payload":"`...), r.Payload)
	return append(dst, `"}`...)
}

// attributes returns what the target gets of a record's attributes. Without an origin it takes none, and
// a trace context, which no producer asked for, is no reason to stop the link.
func (b *batch) attributes(r *commitlog.Stored) model.Attributes {
	attrs := r.Attrs.Remote()
	if b.untraced || b.origin == "" {
		return attrs.With(model.TagTrace, nil)
	}
	return attrs
}

// onlyTraced reports whether a trace context is all that a record sends besides key and payload.
func onlyTraced(r *commitlog.Stored) bool {
	return r.Attrs.Get(model.TagTrace) != nil && r.Attrs.Remote().With(model.TagTrace, nil) == nil
}

func needsEscape(c byte) bool { return c < ' ' || c > '~' || c == '"' || c == '\\' }

// isJSON reports whether the target stores a payload byte for byte if it stands in the body as it is.
func isJSON(p []byte) bool {
	return len(bytes.TrimSpace(p)) == len(p) && utf8.Valid(p) && rawjson.Valid(p)
}
