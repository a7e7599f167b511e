package sqsapi

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
)

// Bounds of a request, which keep the memory of a decoded one near the size of its body.
const (
	elementsMax = 1000 // of a list or a map; no action takes as many
	valuesMax   = 4096 // parameters, or JSON values of known members; the largest valid batch has about 400
)

var errTooManyValues = &apiError{kind: invalidParameterValue, message: "the request has more than 4096 values"}

// text is a string that is kept as bytes, so that a message body needs no copy. nil means absent.
type text []byte

// shapeKind is a type of the API model.
type shapeKind uint8

const (
	stringShape shapeKind = iota
	textShape
	blobShape
	integerShape
	booleanShape
	optionalShape // a pointer, which tells an absent member from its zero value
	listShape
	mapShape
	structShape
)

// shape describes a Go type to the codecs. Shapes are made once, when an action is registered.
type shape struct {
	kind    shapeKind
	typ     reflect.Type
	elem    *shape   // of an optional, a list or a map
	members []member // of a struct
}

// member is a field of a struct.
type member struct {
	*shape
	index     []int
	name      string // in the API model and in JSON
	queryName string // of the parameter and the XML element; a list or a map repeats it
	keyName   string // what the Query protocol calls the key of a map
	required  bool
	always    bool
}

// shapeOf describes the input or output of an action, or a part of it. It panics for a type that the
// protocols cannot carry.
//
// A struct's members are its exported fields and those of embedded structs. The tag
// `sqs:"Name,option"` gives a member another name than its field, and "-" leaves the field out. The
// option "required" rejects an input whose member is absent or an empty string; it counts only at the
// top, because a fault in a batch entry fails that entry alone. An output leaves empty members out
// (SQS-3), but for numbers and booleans that are not pointers, and members with the option "always".
func shapeOf(action string, t reflect.Type) *shape {
	s := &shape{typ: t}
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[text]():
		s.kind = textShape
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		s.kind = blobShape
	case kind == reflect.String:
		s.kind = stringShape
	case kind == reflect.Int, kind == reflect.Int64:
		s.kind = integerShape
	case kind == reflect.Bool:
		s.kind = booleanShape
	case kind == reflect.Pointer:
		s.kind, s.elem = optionalShape, shapeOf(action, t.Elem())
	case kind == reflect.Slice:
		s.kind, s.elem = listShape, shapeOf(action, t.Elem())
	case kind == reflect.Map && t.Key() == reflect.TypeFor[string]():
		s.kind, s.elem = mapShape, shapeOf(action, t.Elem())
	case kind == reflect.Struct:
		s.kind, s.members = structShape, membersOf(action, t)
	default:
		panic("sqsapi: " + action + " has a member of type " + t.String())
	}
	return s
}

func membersOf(action string, t reflect.Type) (members []member) {
	for _, f := range reflect.VisibleFields(t) {
		name, option, _ := strings.Cut(f.Tag.Get("sqs"), ",")
		if f.Anonymous || !f.IsExported() || name == "-" {
			continue
		}
		m := member{shape: shapeOf(action, f.Type), index: f.Index, name: cmp.Or(name, f.Name), required: option == "required", always: option == "always"}
		m.queryName, m.keyName = m.name, "Name"
		if m.kind == listShape || m.kind == mapShape {
			m.queryName = elementName(action, m.name)
		}
		if m.queryName == "Tag" {
			m.keyName = "Key"
		}
		members = append(members, m)
	}
	return members
}

// elementName returns what the Query protocol calls one element of a list or a map (SQS-5, SQS-6).
func elementName(action, member string) string {
	switch member {
	case "Entries":
		return action + "RequestEntry"
	case "Successful", "Results":
		return action + "ResultEntry"
	case "Failed":
		return "BatchResultErrorEntry"
	case "Actions":
		return "ActionName"
	}
	return strings.ToUpper(member[:1]) + strings.TrimSuffix(member[1:], "s")
}

// empty reports whether a value of this shape is left out of a response.
func (s *shape) empty(v reflect.Value) bool {
	switch s.kind {
	case integerShape, booleanShape, structShape:
		return false
	case optionalShape:
		return v.IsNil()
	}
	return v.Len() == 0
}

// checkRequired rejects an input that lacks a required member.
func (s *shape) checkRequired(input reflect.Value) error {
	for i := range s.members {
		m := &s.members[i]
		if !m.required {
			continue
		}
		v := input.FieldByIndex(m.index)
		if given := (m.kind == listShape || m.kind == mapShape) && !v.IsNil(); !given && m.empty(v) {
			return missingMember(m.name)
		}
	}
	return nil
}

// tooMany is the error for a list or a map of more than elementsMax elements.
func tooMany(member string) error {
	if member == "Entries" {
		return tooManyEntriesInBatchRequest.errorf("a batch has 10 entries at most")
	}
	return invalidParameterValue.errorf("%s has more than %d elements", member, elementsMax)
}

// makeEmpty sets a list or a map to an empty one, which unlike nil counts as present.
func (s *shape) makeEmpty(v reflect.Value) {
	if s.kind == mapShape {
		v.Set(reflect.MakeMap(s.typ))
	} else {
		v.Set(reflect.MakeSlice(s.typ, 0, 0))
	}
}

// appendElement lengthens a list by one element, and returns that.
func appendElement(list reflect.Value) reflect.Value {
	n := list.Len()
	list.Grow(1)
	list.SetLen(n + 1)
	return list.Index(n)
}

// sortedKeys returns the keys of a map in byte order.
func sortedKeys(m reflect.Value) []reflect.Value {
	keys := m.MapKeys()
	slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
	return keys
}
