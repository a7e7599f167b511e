package model

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"slices"
	"testing"
)

const (
	tagServer  = 1 << tagNumberShift
	tagHere    = 2<<tagNumberShift | tagLocal | tagRequired
	tagLater   = 30 << tagNumberShift
	tagMustSee = 31<<tagNumberShift | tagRequired
)

// declareTags makes tagServer and tagHere the only known tags after TagHeaders, and lets TagHeaders hold any bytes, until the test ends.
func declareTags(t *testing.T) {
	before := knownTags
	t.Cleanup(func() { knownTags = before })
	knownTags = slices.Repeat(before[:1], 3)
	knownTags[0].valid = nil
	knownTags[1].tag, knownTags[1].valid = tagServer, nil
	knownTags[2].tag, knownTags[2].valid = tagHere, func(v []byte) bool { return len(v) == 1 }
}

func attrs(tag Tag, size int) Attributes { return Attributes(nil).With(tag, make([]byte, size)) }

func TestKnownTagsAreInTheOrderOfTheirNumbers(t *testing.T) {
	for n, k := range knownTags {
		if k.tag.number() != n {
			t.Errorf("row %d has tag %#x", n, k.tag)
		}
	}
}

func TestAttributesVector(t *testing.T) {
	a := Attributes(nil).With(tagLater, []byte("old")).With(TagHeaders, []byte("hi")).With(tagServer, []byte{}).With(tagLater, []byte("z"))
	if got, want := hex.EncodeToString(a), "02026869"+"0800"+"f0017a"; got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
	if got, err := ParseAttributes(a); err != nil || !bytes.Equal(got, a) {
		t.Errorf("an unknown optional attribute is not passed on: %x, %v", got, err)
	}
	if string(a.Get(TagHeaders)) != "hi" || a.Get(tagServer) == nil || string(a.Get(tagLater)) != "z" || a.Get(tagHere) != nil {
		t.Errorf("Get of %x", a)
	}
	if none := a.With(TagHeaders, nil).With(tagServer, nil).With(tagLater, nil); none != nil {
		t.Errorf("%x is left", none)
	}
	if n := testing.AllocsPerRun(10, func() { a.Get(tagLater); a.Remote(); _, _ = ParseAttributes(a) }); n != 0 {
		t.Errorf("reading takes %v allocations", n)
	}
}

func TestFMT30OnlyARequiredAttributeStopsAReader(t *testing.T) {
	_, err := ParseAttributes(attrs(tagMustSee, 1))
	if e, ok := errors.AsType[*FormatError](err); !ok || e.Older() || errors.Is(err, ErrCorrupt) {
		t.Errorf("got %v", err)
	}
	for _, b := range []string{"\x02", "\x02\x02a", "\x02\x80", "\x02\x00\x02\x00", "\x08\x00\x02\x00", "\x02\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"} {
		if _, err := ParseAttributes([]byte(b)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%x: %v", b, err)
		}
	}
}

func TestFMT31AcceptedAttributesAreKnownValidAndBounded(t *testing.T) {
	declareTags(t)
	const framing = 3 // a tag and a length of two bytes
	userRoom := UserBytesMax - PayloadBytesMax - framing
	for i, c := range []struct {
		payload int
		attrs   Attributes
		want    error
	}{
		{PayloadBytesMax, attrs(TagHeaders, userRoom).With(tagServer, make([]byte, ServerAttributeBytesMax-framing)), nil},
		{PayloadBytesMax, attrs(TagHeaders, userRoom+1), ErrTooLarge},
		{1, attrs(TagHeaders, PayloadBytesMax-1), nil},
		{1, attrs(tagServer, ServerAttributeBytesMax-framing+1), ErrTooLarge},
		{1, attrs(tagHere, 1), nil},
		{1, attrs(tagHere, 2), ErrInvalid},
		{1, attrs(tagHere&^tagLocal, 1), ErrInvalid},
		{1, attrs(tagLater, 1), ErrInvalid},
		{1, attrs(tagMustSee, 1), ErrInvalid},
		{1, Attributes{2}, ErrInvalid},
	} {
		if err := (&Content{Payload: make([]byte, c.payload), Attrs: c.attrs}).CheckAttributes(); !errors.Is(err, c.want) {
			t.Errorf("case %d: got %v, want %v", i, err, c.want)
		}
	}
}

func TestOnlyLocalAttributesStayBehind(t *testing.T) {
	travels := attrs(TagHeaders, 1).With(tagLater, []byte("z"))
	if got := travels.With(tagHere, []byte("x")).Remote(); !bytes.Equal(got, travels) {
		t.Errorf("got %x, want %x", got, travels)
	}
}

func TestAnIdempotencyKeyCoversUserAttributes(t *testing.T) {
	source := func(a Attributes) DedupID { return KeyDedupID("k", &Content{Payload: []byte("p"), Attrs: a}) }
	if a, b := source(attrs(TagHeaders, 1)), source(attrs(TagHeaders, 2)); a == b || a == source(nil) || a.Name() != b.Name() {
		t.Errorf("%+v, %+v", a, b)
	}
	if source(attrs(tagServer, 1)) != source(nil) {
		t.Error("a server attribute makes a retry look like another message")
	}
}

// Peeks and replays travel between nodes as JSON.
func TestMessageInJSON(t *testing.T) {
	const plain = `{"Topic":"t","Partition":0,"Offset":0,"Key":null,"Payload":"cA==","CommittedAt":0}`
	m, got := Message{Topic: "t", Content: Content{Payload: []byte("p")}}, Message{}
	if b, _ := json.Marshal(m); string(b) != plain {
		t.Errorf("got %s", b)
	}
	for tag, want := range map[Tag]error{TagHeaders: nil, tagMustSee: ErrFormatVersion} {
		m.Attrs = attrs(tag, 1)
		b, _ := json.Marshal(m)
		if err := json.Unmarshal(b, &got); !errors.Is(err, want) || err == nil && !bytes.Equal(got.Attrs, m.Attrs) {
			t.Errorf("%s: %x, %v", b, got.Attrs, err)
		}
	}
}

// FuzzAttributes: any bytes can be read, and those that parse keep their values through With.
func FuzzAttributes(f *testing.F) {
	f.Add([]byte(attrs(TagHeaders, 200).With(tagLater, []byte("z"))))
	f.Add([]byte(attrs(tagMustSee, 1)))
	f.Add([]byte{2, 0x80})
	f.Fuzz(func(t *testing.T, b []byte) {
		Attributes(b).Remote().Get(tagLater)
		_ = (&Content{Attrs: b}).CheckAttributes()
		a, err := ParseAttributes(b)
		if err != nil {
			if errors.Is(err, ErrCorrupt) == errors.Is(err, ErrFormatVersion) {
				t.Fatalf("error %v does not match exactly one of ErrCorrupt and ErrFormatVersion", err)
			}
			return
		}
		changed, err := ParseAttributes(a.With(tagServer, []byte("v")))
		if err != nil || string(changed.Get(tagServer)) != "v" {
			t.Fatalf("%x became %x, %v", a, changed, err)
		}
		for at := range a.all() {
			if at.tag.number() != Tag(tagServer).number() && !bytes.Equal(changed.Get(at.tag), at.value) {
				t.Fatalf("%x became %x", a, changed)
			}
		}
	})
}
