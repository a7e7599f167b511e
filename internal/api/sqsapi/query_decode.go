package sqsapi

import (
	"bytes"
	"cmp"
	"reflect"
	"slices"
	"strconv"
)

// param is a parameter of a Query request, unescaped. While a request is decoded, name is the part of
// the name that is left, and index is the number of the element that the parameter belongs to.
type param struct {
	name, value []byte
	index       uint64
}

// parseForm appends the parameters of a form or a query string, which it unescapes in place.
func parseForm(params []param, form []byte) ([]param, error) {
	for len(form) > 0 {
		var pair []byte
		if pair, form, _ = bytes.Cut(form, []byte("&")); len(pair) == 0 {
			continue
		}
		if len(params) == valuesMax {
			return nil, errTooManyValues
		}
		name, value, _ := bytes.Cut(pair, []byte("="))
		name, nameOK := unescapeForm(name)
		value, valueOK := unescapeForm(value)
		if !nameOK || !valueOK {
			return nil, invalidParameterValue.errorf("parameter %d of the request has a %% that two hexadecimal digits do not follow: check its URL encoding", len(params)+1)
		}
		params = append(params, param{name: name, value: value})
	}
	return params, nil
}

// unescapeForm decodes a name or a value in place. It returns false for a malformed escape.
func unescapeForm(s []byte) ([]byte, bool) {
	out := s[:0]
	for i := 0; i < len(s); i++ {
		c := s[i]
		switch c {
		case '+':
			c = ' '
		case '%':
			if i+2 >= len(s) {
				return nil, false
			}
			value := hexValue(s[i+1 : i+3])
			if value < 0 {
				return nil, false
			}
			c, i = byte(value), i+2
		}
		out = append(out, c)
	}
	return out, true
}

// hasAction reports whether a query string may name an action. A malformed one may.
func hasAction(query string) bool {
	params, err := parseForm(nil, []byte(query))
	name, _ := valueOf(params, "Action")
	return err != nil || len(name) > 0
}

// valueOf returns the value of a parameter. Of several with the name, the last counts.
func valueOf(params []param, name string) (value []byte, ok bool) {
	for _, p := range slices.Backward(params) {
		if string(p.name) == name {
			return p.value, true
		}
	}
	return nil, false
}

// under returns the parameters that are called prefix or start with it and a dot, without that start.
func under(params []param, prefix string) (found []param) {
	for _, p := range params {
		n := len(prefix)
		switch {
		case len(p.name) < n || string(p.name[:n]) != prefix:
		case len(p.name) == n:
			found = append(found, param{value: p.value})
		case p.name[n] == '.' && len(p.name) > n+1:
			found = append(found, param{name: p.name[n+1:], value: p.value})
		}
	}
	return found
}

// decodeQuery fills a struct from the parameters of a Query request (SQS-5). Members of type text share
// the parameters' memory.
func decodeQuery(params []param, s *shape, v reflect.Value) error {
	for i := range s.members {
		m := &s.members[i]
		var err error
		if field := v.FieldByIndex(m.index); m.kind == listShape || m.kind == mapShape {
			err = decodeElements(params, m, field)
		} else {
			err = decodeNamed(params, m.queryName, m.shape, field)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// decodeNamed sets v, which is not a list or a map, if there are parameters for it.
func decodeNamed(params []param, name string, s *shape, v reflect.Value) error {
	if s.kind == structShape {
		return decodeQuery(under(params, name), s, v)
	}
	value, ok := valueOf(params, name)
	if !ok {
		return nil
	}
	if s.kind == optionalShape {
		v.Set(reflect.New(s.elem.typ))
		s, v = s.elem, v.Elem()
	}
	return setScalar(name, s, v, value)
}

// decodeElements fills a list or a map, in the order of the elements' numbers.
func decodeElements(params []param, m *member, v reflect.Value) error {
	rest := numbered(under(params, m.queryName), m)
	if value, ok := valueOf(params, m.name); len(rest) > 0 || ok && len(value) == 0 {
		m.makeEmpty(v)
	}
	for count := 1; len(rest) > 0; count++ {
		if count > elementsMax {
			return tooMany(m.name)
		}
		n := 1
		for n < len(rest) && rest[n].index == rest[0].index {
			n++
		}
		if err := decodeElement(rest[:n], m, v); err != nil {
			return err
		}
		rest = rest[n:]
	}
	return nil
}

// numbered moves the element's number from the name of each parameter to its index, and sorts by that.
// Amazon also takes one element without a number (AttributeName=All, Tag.Key=k); it gets number 0.
// Parameters that can be no part of an element are unknown, and dropped.
func numbered(params []param, m *member) []param {
	kept := params[:0]
	for _, p := range params {
		digits, rest, _ := bytes.Cut(p.name, []byte("."))
		if index, err := strconv.ParseUint(string(digits), 10, 64); err == nil {
			p.name, p.index = rest, index
		}
		if m.elementHas(p.name) {
			kept = append(kept, p)
		}
	}
	slices.SortStableFunc(kept, func(a, b param) int { return cmp.Compare(a.index, b.index) })
	return kept
}

// elementHas reports whether name, which follows an element's number, names a part of the element.
func (m *member) elementHas(name []byte) bool {
	first, _, _ := bytes.Cut(name, []byte("."))
	switch {
	case m.kind == mapShape:
		return string(first) == m.keyName || string(first) == "Value"
	case m.elem.kind == structShape:
		return slices.ContainsFunc(m.elem.members, func(part member) bool { return part.queryName == string(first) })
	}
	return len(name) == 0
}

// decodeElement adds the element that params describe to a list or a map.
func decodeElement(params []param, m *member, v reflect.Value) error {
	switch {
	case m.kind == mapShape:
		key, _ := valueOf(params, m.keyName)
		elem := reflect.New(m.elem.typ).Elem()
		err := decodeNamed(params, "Value", m.elem, elem)
		v.SetMapIndex(reflect.ValueOf(string(key)), elem)
		return err
	case m.elem.kind == structShape:
		return decodeQuery(params, m.elem, appendElement(v))
	}
	return setScalar(m.queryName, m.elem, appendElement(v), params[len(params)-1].value)
}
