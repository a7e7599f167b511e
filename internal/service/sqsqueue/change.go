package sqsqueue

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// Request is what one action asks of a queue. Its JSON is what a node forwards to the Raft leader.
type Request struct {
	Attributes       map[string]string `json:"attributes,omitempty"`
	Tags             map[string]string `json:"tags,omitempty"`
	Untag            []string          `json:"untag,omitempty"`
	AddPermission    *Permission       `json:"add_permission,omitempty"`
	RemovePermission string            `json:"remove_permission,omitempty"` // the permission's label
}

// Check rejects a change that is invalid for any queue. A change that passes has a bounded size, and is the same
// after it was forwarded as JSON.
func (c *Request) Check() error {
	for _, name := range slices.Sorted(maps.Keys(c.Attributes)) {
		switch a, value := attributeNamed(name), c.Attributes[name]; {
		case a == nil && depthAttributes[name] == nil:
			return unknownAttribute(name)
		case a == nil || a.set == nil:
			return reject(CodeAttributeName, "the attribute %s is read only", name)
		case len(value) > valueBytesMax || !isText(value, 0, valueBytesMax):
			return badValue(name, value, "text of at most "+decimal(valueBytesMax)+" bytes, without control characters")
		}
	}
	return cmp.Or(c.checkTags(), c.checkPermissions())
}

// Fields names what the change is about, for audit lines.
func (c *Request) Fields() []string {
	names := slices.Sorted(maps.Keys(c.Attributes))
	if c.AddPermission != nil || c.RemovePermission != "" {
		names = append(names, "Policy")
	}
	if len(c.Tags)+len(c.Untag) > 0 {
		names = append(names, "tags")
	}
	return names
}

// Edit is a Request in a topic's terms. One change of metadata applies all of it (SQS-121).
type Edit struct {
	Settings model.TopicSettings
	Labels   model.LabelChange // only those that differ

	before Queue
}

// Empty reports whether the edit would change nothing.
func (e *Edit) Empty() bool { return e.Settings == model.TopicSettings{} && len(e.Labels) == 0 }

// Edit computes a change of the queue, or returns the first rule that it breaks. topics finds the dead-letter queue.
func (q Queue) Edit(c Request, topics model.TopicLookup, now time.Time) (*Edit, error) {
	e, err := q.edit(c)
	if err != nil {
		return nil, err
	}
	if len(c.Attributes) > 0 || c.AddPermission != nil || c.RemovePermission != "" {
		e.setLabel(labelModified, decimal(now.Unix()))
	}
	return e, e.CheckDeadLetterQueue(topics)
}

// edit applies the rules that involve no other queue.
func (q Queue) edit(c Request) (*Edit, error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	e := &Edit{Labels: model.LabelChange{}, before: q}
	if err := cmp.Or(e.setAttributes(c.Attributes), e.setTags(c.Tags, c.Untag), e.setPermissions(c)); err != nil {
		return nil, err
	}
	return e, nil
}

func (e *Edit) setAttributes(values map[string]string) error {
	for _, a := range attributes {
		value, given := values[a.name]
		if !given {
			continue
		}
		if _, err := e.before.attribute(a.name); err != nil {
			return err
		}
		if err := a.set(e, a.name, value); err != nil {
			return err
		}
	}
	if after := e.after(); after.t.Labels[labelThroughput] == perGroup && !after.DeduplicatesByGroup() {
		return reject(CodeAttributeValue, "FifoThroughputLimit %s needs DeduplicationScope %s; set both in one request", perGroup, scopeGroup)
	}
	return nil
}

// setLabel sets the label of an attribute; "" removes it.
func (e *Edit) setLabel(key, value string) {
	if value == "" {
		e.changeLabel(key, nil)
	} else {
		e.changeLabel(key, &value)
	}
}

func (e *Edit) changeLabel(key string, value *string) {
	if old, had := e.before.t.Labels[key]; had == (value != nil) && (!had || old == *value) {
		delete(e.Labels, key)
	} else {
		e.Labels[key] = value
	}
}

// after returns the queue with the edit applied.
func (e *Edit) after() Queue {
	t := *e.before.t
	_ = t.Set(e.Settings) // every attribute's range is within its setting's
	t.Labels = t.Labels.With(e.Labels)
	return Of(&t)
}
