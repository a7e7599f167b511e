package sqsapi

import (
	"bytes"
	"crypto/md5"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/narad-mq/narad/internal/base/model"
)

// attributesMax is the most attributes that a send may give one message (SQS-52).
const attributesMax = 10

// The types of attributes. Each may be followed by a dot and a suffix.
const (
	typeString = "String"
	typeNumber = "Number"
	typeBinary = "Binary"
)

// attributeValue is a message attribute or a system attribute on the wire. In memory, either is a model.Header.
type attributeValue struct {
	StringValue *string // a native header may be empty
	BinaryValue []byte
	DataType    string
}

// size is what the value and its type add to the size of a message (SQS-51).
func (v *attributeValue) size() int {
	n := len(v.DataType) + len(v.BinaryValue)
	if v.StringValue != nil {
		n += len(*v.StringValue)
	}
	return n
}

// baseType returns a type without its suffix, or "" if it is no type of SQS.
func baseType[T ~string | ~[]byte](dataType T) string {
	for _, base := range [...]string{typeString, typeNumber, typeBinary} {
		if n := len(base); len(dataType) >= n && string(dataType[:n]) == base && (len(dataType) == n || dataType[n] == '.') {
			return base
		}
	}
	return ""
}

// decodeAttributes checks the message attributes of a send, and returns them sorted by name (SQS-52).
func decodeAttributes(values map[string]attributeValue) ([]model.Header, error) {
	if len(values) == 0 {
		return nil, nil
	}
	if len(values) > attributesMax {
		return nil, invalidParameterValue.errorf("the message has %d attributes, at most %d", len(values), attributesMax)
	}
	hs := make([]model.Header, 0, len(values))
	for name := range values {
		hs = append(hs, model.Header{Name: []byte(name)})
	}
	sortAttributes(hs) // before the checks, so that the same request always gets the same error
	for i := range hs {
		name := string(hs[i].Name)
		err := checkAttributeName(name)
		if err == nil {
			hs[i].Type, hs[i].Value, err = decodeAttributeValue(name, values[name])
		}
		if err != nil {
			return nil, err
		}
	}
	return hs, nil
}

func sortAttributes(hs []model.Header) {
	slices.SortFunc(hs, func(a, b model.Header) int { return bytes.Compare(a.Name, b.Name) })
}

func checkAttributeName(name string) error {
	hasPrefix := func(prefix string) bool {
		return len(name) >= len(prefix) && strings.EqualFold(name[:len(prefix)], prefix)
	}
	var want string
	switch {
	case name == "" || utf8.RuneCountInString(name) > model.HeaderNameMax:
		want = "have 1 to 256 characters"
	case strings.ContainsFunc(name, func(r rune) bool { return !isWordCharacter(r) && r != '.' && !isAccentedLetter(r) }):
		want = "have only Latin letters, digits, underscores, hyphens and dots"
	case name[0] == '.' || name[len(name)-1] == '.' || strings.Contains(name, ".."):
		want = "not have a dot first, last or twice in a row"
	case hasPrefix("aws.") || hasPrefix("amazon."):
		want = "not begin with AWS. or Amazon., which are reserved"
	default:
		return nil
	}
	return invalidParameterValue.errorf("the name of message attribute %.60q must %s", name, want)
}

// isAccentedLetter reports whether r is a letter of Latin-1, Latin Extended-A, -B or Additional.
func isAccentedLetter(r rune) bool {
	return (0xC0 <= r && r <= 0x24F || 0x1E00 <= r && r <= 0x1EFF) && unicode.IsLetter(r)
}

// isDecimal reports whether s is a decimal number. It may have a sign, a fraction and an exponent.
func isDecimal(s string) bool {
	unsigned := func(s string) string {
		if s != "" && (s[0] == '+' || s[0] == '-') {
			return s[1:]
		}
		return s
	}
	isDigits := func(s string) bool { return s != "" && strings.TrimLeft(s, "0123456789") == "" }
	if at := strings.IndexAny(s, "eE"); at >= 0 {
		if !isDigits(unsigned(s[at+1:])) {
			return false
		}
		s = s[:at]
	}
	return isDigits(strings.Replace(unsigned(s), ".", "", 1))
}

func decodeAttributeValue(name string, v attributeValue) (dataType, value []byte, err error) {
	if v.StringValue != nil {
		value = []byte(*v.StringValue)
	}
	var want string
	switch base := baseType(v.DataType); {
	case base == "" || utf8.RuneCountInString(v.DataType) > model.HeaderNameMax || !isText(v.DataType):
		want = "the DataType String, Number or Binary, with or without a .suffix, in at most 256 characters"
	case base == typeBinary && (len(v.BinaryValue) == 0 || len(value) > 0):
		want = "a BinaryValue that is not empty, and no StringValue"
	case base == typeBinary:
		return []byte(v.DataType), v.BinaryValue, nil
	case len(value) == 0 || len(v.BinaryValue) > 0:
		want = "a StringValue that is not empty, and no BinaryValue"
	case !isText(value):
		want = "only the characters that a message body may have; other bytes need the type Binary"
	case base == typeNumber && !isDecimal(*v.StringValue):
		want = "a decimal number as its value"
	default:
		return []byte(v.DataType), value, nil
	}
	return nil, nil, invalidParameterValue.errorf("attribute %.60q of type %.60q must have %s", name, v.DataType, want)
}

// encodeAttributes returns attributes in their form on the wire, or nil for none. Each must have a type.
func encodeAttributes(hs []model.Header) map[string]attributeValue {
	if len(hs) == 0 {
		return nil
	}
	values := make(map[string]attributeValue, len(hs))
	for _, h := range hs {
		v := attributeValue{DataType: string(h.Type)}
		if baseType(h.Type) == typeBinary {
			v.BinaryValue = h.Value
		} else {
			v.StringValue = new(string(h.Value))
		}
		values[string(h.Name)] = v
	}
	return values
}

// attributesDigest returns the digest of attributes that are sorted by name, or "" for none (SQS-53).
func attributesDigest(hs []model.Header) string {
	if len(hs) == 0 {
		return ""
	}
	const stringTransport, binaryTransport = 1, 2
	sum, head := md5.New(), make([]byte, 0, 128)
	for _, h := range hs {
		transport := byte(stringTransport)
		if baseType(h.Type) == typeBinary {
			transport = binaryTransport
		}
		head = append(binary.BigEndian.AppendUint32(head[:0], uint32(len(h.Name))), h.Name...)
		head = append(binary.BigEndian.AppendUint32(head, uint32(len(h.Type))), h.Type...)
		head = binary.BigEndian.AppendUint32(append(head, transport), uint32(len(h.Value)))
		sum.Write(head)
		sum.Write(h.Value)
	}
	return hex.EncodeToString(sum.Sum(head[:0]))
}
