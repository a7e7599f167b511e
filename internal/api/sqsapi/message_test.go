package sqsapi

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/narad-mq/narad/internal/base/model"
)

func messageHeader(name, dataType, value string) model.Header {
	return model.Header{Name: []byte(name), Type: []byte(dataType), Value: []byte(value)}
}

// textByTheRule is SQS-50 as it is written.
func textByTheRule(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool {
		return !(r == 9 || r == 0xA || r == 0xD || 0x20 <= r && r <= 0xD7FF || 0xE000 <= r && r <= 0xFFFD || r >= 0x10000)
	})
}

func TestSQS50EveryCharacterIsJudgedByTheRule(t *testing.T) {
	for r := range rune(utf8.MaxRune + 1) {
		if s := string(r); isText(s) != textByTheRule(s) {
			t.Fatalf("%U is text: %v", r, isText(s))
		}
	}
	if at := firstNonText("é\xed\xa0\x80"); at != 2 {
		t.Errorf("a surrogate is found at %d", at)
	}
}

func FuzzText(f *testing.F) {
	for _, s := range []string{"", "a\r\n", "\x7f\u0085", "\x00", "\x80", "\xc0\x80", "\xe2\x82", "\xed\xb0\x80", "\xf4\x90\x80\x80", "\ufffd\uffff"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if want := textByTheRule(s); isText(s) != want || isText([]byte(s)) != want {
			t.Errorf("%q: want %v", s, want)
		}
	})
}

func TestSQS53DigestsOfTheSpecification(t *testing.T) {
	for want, hs := range map[string][]model.Header{
		"":                                 nil,
		"a45daa70926828a2f0a1db3418e6feb4": {messageHeader("k", "String", "x")},
		"235c5c510d26fb653d073faed50ae77c": {messageHeader("timestamp", "Number", "1493147359900")},
	} {
		if got := attributesDigest(hs); got != want {
			t.Errorf("%q: %q, want %q", hs, got, want)
		}
	}
}

func TestSQS72SequenceNumbersHaveOneLength(t *testing.T) {
	if got := sequenceNumber(0) + " " + sequenceNumber(1<<40); got != "10000000000000000000 10000001099511627776" {
		t.Error(got)
	}
}

// A batch from another cluster may bring headers of any type and value, and each must be fit for XML and for a digest.
func TestSQS105EveryHeaderIsShownWithATypeThatFits(t *testing.T) {
	m := &model.Message{Content: model.Content{Key: []byte{0xff}, Payload: []byte{0}}}
	m.Attrs = m.Attrs.With(model.TagHeaders, storedHeaders(
		messageHeader("a", "", "text"), messageHeader("b", "", "\x00"), messageHeader("c", "Number.x", "1"),
		messageHeader("d", "String", "\xff"), messageHeader("e", "Binary.x", "text"), messageHeader("f", "Binary", ""),
		messageHeader("g", "Other", "x"), messageHeader("h", "String.\x01", "x"), messageHeader("\x01", "", "x"),
		messageHeader("narad-encoding", "", "none"), messageHeader("traceparent", "", "own"),
	)).With(model.TagTrace, storedHeaders(
		messageHeader(model.AWSTraceHeader, "", "Root=1"), messageHeader("traceparent", "", "other"), messageHeader("tracestate", "", "s"),
	)).With(model.TagSystem, storedHeaders(messageHeader("sender", "", "ann"), messageHeader("dedup", "", "d1")))
	body, attributes := shownMessage(m)
	got := fmt.Sprintf("%s %s", body, attributes)
	want := "AA== [{a String text} {b Binary \x00} {c Number.x 1} {d Binary \xff} {e Binary.x text} {f String } {g String x} {h String x} " +
		"{narad-encoding String base64} {traceparent String own} {tracestate String s}]"
	if got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	if got := strings.Join([]string{senderOf(m), deduplicationIDOf(m), traceHeaderOf(m), groupOf(m)}, " "); got != "ann d1 Root=1 /w==" {
		t.Error(got)
	}
}

func TestSQS52DecimalNumbers(t *testing.T) {
	for want, list := range map[bool]string{true: "0 -1 +001.500 .5 5. 1e9 -1.5E-07", false: "- . +-1 1.2.3 .-1 1e e1 1e1.5 1e2e3 1_0 0x1 Inf 1,5"} {
		for s := range strings.FieldsSeq(list) {
			if isDecimal(s) != want {
				t.Errorf("%q: want %v", s, want)
			}
		}
	}
}
