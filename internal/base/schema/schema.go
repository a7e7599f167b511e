package schema

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"github.com/narad-mq/narad/internal/base/model"
)

// Schema is a compiled version of a topic's schema. It is immutable and safe for
// concurrent use.
type Schema struct {
	topic   string
	version int
	graph   *graph
	costly  bool
	dynamic bool
	// refusal, when set, is the error for every payload: the stored document would not pass today's rules
	// (errPattern, errPaths).
	refusal  error
	decoders *sync.Pool // of *decoder
}

// Removed is the version that means no schema: any payload passes, JSON or not, and any schema may follow. To
// a reader that does not know this, it is a schema that accepts all JSON.
const Removed = `{"$comment":"narad: no schema"}`

// keptCells bounds the memory a decoder keeps for the next message.
const keptCells = 1 << 16

// Register checks a document by SR-1 to SR-9 and returns it compiled, together with
// the bytes to store: the document without insignificant white space (SR-10). Errors
// wrap model.ErrInvalid and say which rule is broken where; none shows a reference.
func Register(topic string, version int, doc []byte) (*Schema, []byte, error) {
	if len(doc) > DocumentBytesMax {
		return nil, nil, refusef("the document has %d bytes, at most %d", len(doc), DocumentBytesMax)
	}
	l, err := open(doc)
	if err != nil {
		return nil, nil, err
	}
	if err := checkGrammar(l); err != nil {
		return nil, nil, err
	}
	s, err := build(topic, version, l)
	if err != nil {
		return nil, nil, err
	}
	if s.refusal != nil {
		return nil, nil, refusef("%w", s.refusal)
	}
	var compact bytes.Buffer
	if err := json.Compact(&compact, doc); err != nil {
		return nil, nil, refusef("the document is %w", err)
	}
	return s, compact.Bytes(), nil
}

// Compile compiles a stored document, which Register has accepted, perhaps under other rules. If its patterns or
// paths exceed today's bounds, the schema rejects every payload. Any other problem matches model.ErrCorrupt, because
// the document is not what was stored.
func Compile(topic string, version int, doc []byte) (*Schema, error) {
	l, err := open(bytes.Clone(doc))
	if err != nil {
		return nil, &storedError{topic, version, err}
	}
	s, err := build(topic, version, l)
	if err != nil {
		return nil, &storedError{topic, version, err}
	}
	return s, nil
}

// storedError means that a stored document is not a schema. It hides its cause, because the producer's request is
// not at fault.
type storedError struct {
	topic   string
	version int
	cause   error
}

func (e *storedError) Error() string {
	return fmt.Sprintf("stored schema %d of topic %q is %s: %s", e.version, e.topic, model.ErrCorrupt, e.cause)
}

// Is makes the error match model.ErrCorrupt.
func (e *storedError) Is(target error) bool { return target == model.ErrCorrupt }

// open decodes a document and maps its schemas and references.
func open(doc []byte) (*layout, error) {
	d, err := decodeDocument(doc)
	switch {
	case errors.Is(err, errDeep):
		return nil, refusef("the document nests deeper than %d levels", NestingMax)
	case err != nil:
		return nil, refusef("the document is %w", err)
	}
	return newLayout(d)
}

func build(topic string, version int, l *layout) (*Schema, error) {
	s := &Schema{topic: topic, version: version, decoders: &sync.Pool{New: func() any { return new(decoder) }}}
	g, err := compile(l)
	if err == nil {
		s.graph = g
		s.costly, err = g.checkPaths()
	}
	switch {
	case errors.Is(err, errPattern), errors.Is(err, errPaths):
		s.refusal = err
	case err != nil:
		return nil, err
	default:
		s.dynamic = g.scoped()
	}
	return s, nil
}

// scoped reports whether some reference depends on the resources in scope.
func (g *graph) scoped() bool {
	for _, n := range g.nodes {
		for _, c := range n.calls {
			if c.candidates != nil {
				return true
			}
		}
	}
	return false
}

// Validate checks one payload (SV-1 to SV-8). The error wraps model.ErrInvalid; its
// text is what the client gets.
func (s *Schema) Validate(payload []byte) error {
	if s.refusal != nil {
		reason := reasonPaths
		if errors.Is(s.refusal, errPattern) {
			reason = reasonPattern
		}
		return &payloadError{reason, fmt.Sprintf("version %d accepts no payload: ", s.version), s.refusal}
	}
	d := s.decoders.Get().(*decoder)
	defer s.release(d)
	doc, err := d.decode(payload, PayloadNestingMax)
	switch {
	case errors.Is(err, errDeep):
		return &payloadError{reason: reasonDepth, text: fmt.Sprintf("payload nests deeper than %d levels", PayloadNestingMax)}
	case err != nil:
		return &payloadError{reasonMalformed, "payload is ", err}
	}
	e := evaluation{doc: doc, dynamic: s.dynamic, hash: s.graph.hash}
	if e.check(s.graph.root, doc.root(), nil) {
		return nil
	}
	e = evaluation{doc: doc, dynamic: s.dynamic, hash: s.graph.hash, rep: &report{}}
	e.check(s.graph.root, doc.root(), nil)
	return &payloadError{reason: reasonInvalid, text: e.rep.render(fmt.Sprintf("narad://schema/%s/%d#", s.topic, s.version))}
}

// ErrPayload matches the errors of Validate, and tells them from the other errors that match model.ErrInvalid.
var ErrPayload = errors.New("the schema rejects the payload")

// payloadError says why a payload is rejected. It matches model.ErrInvalid, and its text starts with that error's.
type payloadError struct {
	reason string // label of narad_schema_rejections_total
	text   string
	cause  error // continues the text; may be nil
}

func (e *payloadError) Error() string {
	text := model.ErrInvalid.Error() + ": schema: " + e.text
	if e.cause != nil {
		text += e.cause.Error()
	}
	return text
}

// Is makes the error match model.ErrInvalid and ErrPayload.
func (e *payloadError) Is(target error) bool {
	return target == model.ErrInvalid || target == ErrPayload
}

func (e *payloadError) Unwrap() error { return e.cause }

// release gives a decoder back without the payload, unless it has grown large.
func (s *Schema) release(d *decoder) {
	if cap(d.doc.cells) > keptCells || cap(d.doc.text) > keptCells || cap(d.table) > keptCells {
		return
	}
	d.doc.src = nil
	s.decoders.Put(d)
}
