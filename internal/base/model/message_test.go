package model

import (
	"bytes"
	"encoding/hex"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func header(name, kind, value string) Header {
	return Header{[]byte(name), []byte(kind), []byte(value)}
}

func everyAttribute() Attributes {
	hs, _ := EncodeHeaders([]Header{header("b", "", ""), header("B", "Number", "\xff")})
	trace, _ := EncodeHeaders([]Header{header("t", "", "1")})
	a := Attributes(nil).WithDeadLetter(DeadLetter{"jobs", "ab", 1, 300, 5, 7, "why"})
	return a.With(TagHeaders, hs).With(TagTrace, trace).With(TagSystem, trace).WithID(MessageID{15: 1}).WithSentAt(2).WithDueAt(3).WithTTL(4)
}

func TestVectorOfEveryAttribute(t *testing.T) {
	a := everyAttribute()
	want := "020f" + "0142064e756d62657201ff" + "01620000" + "0805" + "0174000131" + "1410" + "00000000000000000000000000000001" +
		"1c08" + "0000000000000002" + "2508" + "0000000000000003" + "2910" + "00000000000000040000000000000003" +
		"3411" + "01ac020507" + "046a6f6273" + "026162" + "03776879" + "3c05" + "0174000131"
	if got := hex.EncodeToString(a); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if err := (&Content{Attrs: a}).CheckAttributes(); err != nil {
		t.Error(err)
	}
	if got := slices.Collect(a.Headers(TagHeaders).All()); !reflect.DeepEqual(got, []Header{header("B", "Number", "\xff"), header("b", "", "")}) {
		t.Errorf("headers %q", got)
	}
	if d, _ := a.DeadLetter(); d != (DeadLetter{"jobs", "ab", 1, 300, 5, 7, "why"}) {
		t.Errorf("%+v", d)
	}
}

func TestQ33BoundsOfHeaders(t *testing.T) {
	long := strings.Repeat("é", HeaderNameMax)
	var most []Header
	for i := range HeadersMax + 1 {
		most = append(most, header(string(rune('a'+i)), "", ""))
	}
	for i, c := range []struct {
		headers []Header
		valid   bool
	}{
		{[]Header{header(long, long, "\x00\xff"), header("narad-x", "", "")}, true}, {most[:HeadersMax], true}, {most, false},
		{[]Header{header(long+"a", "", "")}, false}, {[]Header{header("a", long+"a", "")}, false}, {[]Header{header("", "", "v")}, false},
		{[]Header{header("\xff", "", "")}, false}, {[]Header{header("a", "", "1"), header("a", "", "2")}, false},
	} {
		var unchecked []byte
		_, err := EncodeHeaders(c.headers)
		for _, h := range c.headers {
			unchecked = appendSized(appendSized(appendSized(unchecked, h.Name), h.Type), h.Value)
		}
		if errors.Is(err, ErrInvalid) == c.valid || validHeaders(unchecked) != c.valid {
			t.Errorf("case %d: %v, valid when stored: %t", i, err, validHeaders(unchecked))
		}
	}
}

// Released programs have shown these ids, so they must never change.
func TestQ40VectorsOfDerivedIDs(t *testing.T) {
	const topic = "0123456789abcdef"
	var got []string
	for _, d := range []DedupID{SequenceDedupID(1, 2), KeyDedupID("k", &Content{}), StreamDedupID(1, 2000, 3), {}} {
		got = append(got, DeriveMessageID(d, topic, 1, 2).String())
	}
	if want := []string{"e06dd043-328b-4287-b1f4-5fdeff625703", "6c2b9c9a-443c-4d7f-a1a0-28465a3360d5", "2f448feb-652f-4e00-8180-ff3ec0e9d94b", "c645a562-f095-43ed-b5e9-7cf9853d1fdf"}; !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestQ40WhatAnIDDependsOn(t *testing.T) {
	keyed := KeyDedupID("k", &Content{Payload: []byte("a")})
	for d, want := range map[DedupID][3]bool{SequenceDedupID(1, 2): {}, StreamDedupID(1, 2000, 3): {true}, keyed: {true, true, true}, {}: {true, true, true}} {
		id := DeriveMessageID(d, "a", 1, 2)
		if got := [3]bool{id != DeriveMessageID(d, "b", 1, 2), id != DeriveMessageID(d, "a", 2, 2), id != DeriveMessageID(d, "a", 1, 3)}; got != want {
			t.Errorf("%+v: depends on topic, partition, offset: %v, want %v", d, got, want)
		}
	}
	if DeriveMessageID(keyed, "a", 1, 2) != DeriveMessageID(KeyDedupID("k", &Content{Payload: []byte("b")}), "a", 1, 2) {
		t.Error("a duplicate with another payload cannot learn the first's id")
	}
}

func TestQ40IDAndSendTimeAreCarried(t *testing.T) {
	m := Message{ID: DeriveMessageID(DedupID{}, "a", 1, 2), CommittedAt: 5}
	moved := Message{Content: m.Carried(), CommittedAt: 9}
	if id := moved.MessageID(SequenceDedupID(1, 2), "b", 3, 4); id != m.ID || moved.SentAt() != 5 {
		t.Errorf("id %s, sent at %d", id, moved.SentAt())
	}
	if fresh := moved.Attrs.WithDueAt(7).Fresh(); fresh != nil {
		t.Errorf("a new message keeps %x", fresh)
	}
}

func TestQ13ATTLCountsFromTheDueTime(t *testing.T) {
	var none Attributes
	for i, c := range []struct {
		attrs Attributes
		want  int64
	}{
		{none.StartTTL(100), 0}, {none.WithTTL(10).StartTTL(100), 110},
		{none.WithTTL(10).WithDueAt(500).StartTTL(100), 510}, {none.WithDueAt(500).WithTTL(10).StartTTL(100).Fresh(), 510},
		{none.WithDueAt(50).WithTTL(10).StartTTL(100), 110}, {none.WithTTL(10).StartTTL(100).WithDeadLetter(DeadLetter{}), 0},
	} {
		if got := c.attrs.ExpiresAt(); got != c.want {
			t.Errorf("case %d: expires at %d, want %d", i, got, c.want)
		}
	}
	for ms, valid := range map[int64]bool{-1: false, 1: true, TTLMaxMS: true, TTLMaxMS + 1: false} {
		if err := (&Content{Attrs: none.WithTTL(ms)}).CheckAttributes(); (err == nil) != valid {
			t.Errorf("a TTL of %d ms: %v", ms, err)
		}
	}
}

// FuzzAttributeValues: any bytes can be read as each attribute, and valid headers can be encoded again.
func FuzzAttributeValues(f *testing.F) {
	for at := range everyAttribute().all() {
		f.Add(at.value)
	}
	f.Fuzz(func(t *testing.T, v []byte) {
		var a Attributes
		for _, k := range knownTags {
			a = a.With(k.tag, v)
		}
		if _, ok := a.DeadLetter(); a.ExpiresAt() < 0 || a.SentAt() < 0 || a.DueAt() < 0 || ok != validDeadLetter(v) {
			t.Fatalf("%x", v)
		}
		a.ID()
		hs := slices.Collect(a.Headers(TagHeaders).All())
		if validHeaders(v) {
			again, err := EncodeHeaders(slices.Clone(hs))
			if err != nil || !slices.EqualFunc(slices.Collect(again.All()), hs, func(a, b Header) bool { return bytes.Equal(a.Name, b.Name) && bytes.Equal(a.Value, b.Value) }) {
				t.Fatalf("%x became %x, %v", v, again, err)
			}
		}
	})
}
