package sqsqueue

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/rawjson"
)

// Permission is a statement that AddPermission adds to a queue's Policy, which has no effect (SQS-46).
type Permission struct {
	Label    string   `json:"label"`
	Accounts []string `json:"accounts"`
	Actions  []string `json:"actions"`
	Resource string   `json:"resource"` // the queue's ARN
}

func (c *Request) checkPermissions() error {
	label, p := c.RemovePermission, c.AddPermission
	if p != nil {
		label = p.Label
	}
	if (label != "" || p != nil) && !isName(label) {
		return reject(CodeParameterValue, "invalid Label %.100q: want 1 to %d letters, digits, hyphens and underscores", label, nameMax)
	}
	if p == nil {
		return nil
	}
	for _, name := range slices.Concat(p.Accounts, p.Actions) {
		if !isText(name, 1, nameMax) {
			return reject(CodeParameterValue, "invalid account id or action %.100q: want 1 to %d characters, without control characters", name, nameMax)
		}
	}
	if len(p.statement()) > valueBytesMax {
		return errPolicyFull
	}
	return nil
}

var errPolicyFull = &model.Refusal{Status: 400, Code: CodeParameterValue, Text: fmt.Sprintf("the Policy would be longer than %d bytes", valueBytesMax)}

func (p *Permission) statement() json.RawMessage {
	return fmt.Appendf(nil, `{"Sid":%s,"Effect":"Allow","Principal":{"AWS":%s},"Action":%s,"Resource":%s}`, quote(p.Label),
		oneOrList("arn:aws:iam::%s:root", p.Accounts), oneOrList("SQS:%s", p.Actions), quote(p.Resource))
}

func quote(s string) json.RawMessage { return rawjson.AppendString(nil, s) }

// oneOrList formats each value, and returns one as a JSON string and several as a list.
func oneOrList(format string, values []string) json.RawMessage {
	var items []json.RawMessage
	for _, value := range values {
		items = append(items, quote(fmt.Sprintf(format, value)))
	}
	if len(items) == 1 {
		return items[0]
	}
	return list(items)
}

func list(items []json.RawMessage) json.RawMessage {
	text := []byte{'['}
	for i, item := range items {
		if i > 0 {
			text = append(text, ',')
		}
		text = append(text, item...)
	}
	return append(text, ']')
}

// policy is a Policy. Only the labels of its statements are interpreted.
type policy struct {
	members    map[string]json.RawMessage // without Statement
	statements []json.RawMessage
}

// parsePolicy reports false unless text is a JSON object.
func parsePolicy(text string) (p policy, ok bool) {
	if json.Unmarshal([]byte(text), &p.members) != nil || p.members == nil {
		return policy{}, false
	}
	if value, ok := p.members["Statement"]; ok && json.Unmarshal(value, &p.statements) != nil {
		p.statements = []json.RawMessage{value} // a single statement needs no list
	}
	delete(p.members, "Statement")
	return p, true
}

// text returns the policy as JSON, or "" if it has no statement.
func (p policy) text() string {
	if len(p.statements) == 0 {
		return ""
	}
	text, rest := []byte{'{'}, maps.Clone(p.members)
	for _, name := range append([]string{"Version", "Id"}, slices.Sorted(maps.Keys(rest))...) {
		if value, ok := rest[name]; ok {
			text = fmt.Appendf(text, "%s:%s,", quote(name), value)
			delete(rest, name)
		}
	}
	return fmt.Sprintf(`%s"Statement":%s}`, text, list(p.statements))
}

// labelled returns a test for the statements with a label.
func labelled(label string) func(json.RawMessage) bool {
	return func(statement json.RawMessage) bool {
		var s struct{ Sid string }
		return json.Unmarshal(statement, &s) == nil && s.Sid == label
	}
}

func (e *Edit) setPolicy(name, text string) error {
	if _, ok := parsePolicy(text); !ok && text != "" {
		return badValue(name, text, "a JSON object, or the empty string to remove the policy")
	}
	e.setLabel(labelPolicy, text)
	return nil
}

func (e *Edit) setPermissions(c Request) error {
	add, remove := c.AddPermission, c.RemovePermission
	if add == nil && remove == "" {
		return nil
	}
	p, exists := parsePolicy(e.before.t.Labels[labelPolicy])
	switch {
	case add == nil && !slices.ContainsFunc(p.statements, labelled(remove)):
		return reject(CodeParameterValue, "the queue's Policy has no statement with the Label %s", remove)
	case add == nil:
		p.statements = slices.DeleteFunc(p.statements, labelled(remove))
	case slices.ContainsFunc(p.statements, labelled(add.Label)):
		return reject(CodeParameterValue, "the queue's Policy already has a statement with the Label %s; remove it first, or choose another label", add.Label)
	default:
		if !exists {
			p.members = map[string]json.RawMessage{"Version": quote("2008-10-17"), "Id": quote(add.Resource + "/SQSDefaultPolicy")}
		}
		p.statements = append(p.statements, add.statement())
	}
	text := p.text()
	if len(text) > valueBytesMax {
		return errPolicyFull
	}
	e.setLabel(labelPolicy, text)
	return nil
}

// sameJSON reports whether two texts are the same JSON value.
func sameJSON(a, b string) bool {
	var x, y any
	return json.Unmarshal([]byte(a), &x) == nil && json.Unmarshal([]byte(b), &y) == nil && reflect.DeepEqual(x, y)
}
