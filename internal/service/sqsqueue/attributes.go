package sqsqueue

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
)

// span is the range and the default of a numeric attribute.
type span struct{ min, max, byDefault int64 }

// The ranges of SQS-43 and SQS-46, in seconds or bytes.

func visibilityRange() span { return span{0, 43_200, 30} }
func delayRange() span      { return span{0, 900, 0} }
func waitRange() span       { return span{0, 20, 0} }
func retentionRange() span  { return span{60, 1_209_600, 345_600} }
func sizeRange() span       { return span{1024, model.PayloadBytesMax, model.PayloadBytesMax} }
func keyReuseRange() span   { return span{60, 86_400, 300} }

// nearest returns n, or the bound that it exceeds (SQS-121).
func (r span) nearest(n int64) int64 { return min(max(n, r.min), r.max) }

// Values of DeduplicationScope and FifoThroughputLimit.
const (
	scopeQueue = "queue"
	scopeGroup = "messageGroup"
	perQueue   = "perQueue"
	perGroup   = "perMessageGroupId"
)

// Bounds of attributes, in bytes.
const (
	valueBytesMax = 20 << 10 // of any value; a Policy can be this long
	keyIDBytesMax = 2048     // of KmsMasterKeyId
)

// attribute is a queue attribute that the topic's record holds.
type attribute struct {
	name string
	fifo bool                                    // only FIFO queues have it
	get  func(q Queue, arn string) string        // "" = not shown; arn is the queue's
	set  func(e *Edit, name, value string) error // nil = read only
	same func(a, b string) bool                  // compares two results of get; nil = as text
}

// attributes are set in this order, so a KMS key overrides an SqsManagedSseEnabled of the same request.
var attributes = []attribute{
	{name: "QueueArn", get: func(_ Queue, arn string) string { return arn }},
	{name: "CreatedTimestamp", get: func(q Queue, _ string) string { return decimal(q.t.CreatedAt) }},
	{name: "LastModifiedTimestamp", get: func(q Queue, _ string) string { return cmp.Or(q.t.Labels[labelModified], decimal(q.t.CreatedAt)) }},
	numeric("VisibilityTimeout", visibilityRange(), func(q Queue) int64 { return q.t.VisibilityTimeoutMS / 1000 }, (*Edit).setVisibility),
	numeric("DelaySeconds", delayRange(), func(q Queue) int64 { return q.t.DelayMS / 1000 }, func(e *Edit, n int64) { e.Settings.DelayMS = new(n * 1000) }),
	numeric("MessageRetentionPeriod", retentionRange(), Queue.retention, (*Edit).setRetention),
	numericLabel(labelWait, waitRange()),
	numericLabel(labelSize, sizeRange()),
	{name: "RedrivePolicy", get: Queue.redrivePolicy, set: (*Edit).setRedrivePolicy, same: sameRedrivePolicy},
	{name: "RedriveAllowPolicy", get: label(labelAllowPolicy, ""), set: (*Edit).setAllowPolicy, same: sameAllowPolicy},
	{name: "FifoQueue", fifo: true, get: func(Queue, string) string { return "true" }, set: (*Edit).keepFIFO},
	{name: "ContentBasedDeduplication", fifo: true, get: label(labelContentBased, "false"), set: (*Edit).setBoolean},
	{name: "DeduplicationScope", fifo: true, get: Queue.scope, set: (*Edit).setScope},
	{name: "FifoThroughputLimit", fifo: true, get: label(labelThroughput, perQueue), set: (*Edit).setThroughput},
	{name: "Policy", get: label(labelPolicy, ""), set: (*Edit).setPolicy, same: sameJSON},
	{name: "SqsManagedSseEnabled", get: label(labelManagedSSE, "true"), set: (*Edit).setManagedSSE},
	{name: "KmsMasterKeyId", get: label(labelKey, ""), set: (*Edit).setKey},
	{name: "KmsDataKeyReusePeriodSeconds", get: Queue.keyReuse, set: numericLabel(labelKeyReuse, keyReuseRange()).set},
}

// depthAttributes are the attributes that count messages, which only the partitions' leaders know (SQS-45).
var depthAttributes = map[string]func(model.Depth) int64{
	"ApproximateNumberOfMessages":           func(d model.Depth) int64 { return d.Ready },
	"ApproximateNumberOfMessagesNotVisible": func(d model.Depth) int64 { return d.Leased },
	"ApproximateNumberOfMessagesDelayed":    func(d model.Depth) int64 { return d.Delayed },
}

// Attributes returns the named attributes, or with "All" every one that the queue shows. arn is the queue's. It calls
// depth at most once, and only if the result counts messages.
func (q Queue) Attributes(names []string, arn string, depth func() (model.Depth, error)) (map[string]string, error) {
	all := slices.Contains(names, "All")
	counts := all
	for _, name := range names {
		if depthAttributes[name] != nil {
			counts = true
		} else if _, err := q.attribute(name); err != nil && name != "All" {
			return nil, err
		}
	}
	values := map[string]string{}
	for _, a := range attributes {
		if (all || slices.Contains(names, a.name)) && (!a.fifo || q.FIFO()) {
			if value := a.get(q, arn); value != "" {
				values[a.name] = value
			}
		}
	}
	if !counts {
		return values, nil
	}
	d, err := depth()
	if err != nil {
		return nil, err
	}
	for name, count := range depthAttributes {
		if all || slices.Contains(names, name) {
			values[name] = decimal(count(d))
		}
	}
	return values, nil
}

// attribute returns an attribute that the queue has.
func (q Queue) attribute(name string) (*attribute, error) {
	a := attributeNamed(name)
	switch {
	case a == nil:
		return nil, unknownAttribute(name)
	case a.fifo && !q.FIFO():
		return nil, reject(CodeAttributeName, "only a FIFO queue has the attribute %s; leave it out for the standard queue %s", name, q.t.Name)
	}
	return a, nil
}

func attributeNamed(name string) *attribute {
	if i := slices.IndexFunc(attributes, func(a attribute) bool { return a.name == name }); i >= 0 {
		return new(attributes[i])
	}
	return nil
}

func unknownAttribute(name string) error {
	return reject(CodeAttributeName, "unknown queue attribute %.80q; check its spelling and letter case", name)
}

func badValue(name, value, want string) error {
	return reject(CodeAttributeValue, "invalid value %.80q for the attribute %s: want %s", value, name, want)
}

func decimal(n int64) string { return strconv.FormatInt(n, 10) }

// numeric makes an attribute whose value is an integer in a range.
func numeric(name string, r span, get func(Queue) int64, set func(*Edit, int64)) attribute {
	return attribute{name: name,
		get: func(q Queue, _ string) string { return decimal(r.nearest(get(q))) },
		set: func(e *Edit, _, value string) error {
			n, err := strconv.ParseInt(value, 10, 64)
			if err != nil || n != r.nearest(n) {
				return badValue(name, value, "an integer from "+decimal(r.min)+" to "+decimal(r.max))
			}
			set(e, n)
			return nil
		},
	}
}

// numericLabel is numeric for an attribute that is a label.
func numericLabel(key string, r span) attribute {
	return numeric(strings.TrimPrefix(key, attributePrefix), r,
		func(q Queue) int64 { return q.number(key, r) },
		func(e *Edit, n int64) { e.setLabel(key, decimal(n)) })
}

// label makes the getter of an attribute that is a label.
func label(key, byDefault string) func(Queue, string) string {
	return func(q Queue, _ string) string { return cmp.Or(q.t.Labels[key], byDefault) }
}

// setVisibility stores 0 as 1 ms, because the setting's 0 selects the server's default (SQS-109).
func (e *Edit) setVisibility(seconds int64) {
	e.Settings.VisibilityTimeoutMS = new(max(seconds*1000, 1))
}

// retention returns the lower of the topic's two limits on a message's age, in seconds.
func (q Queue) retention() int64 {
	forever := retentionRange().max * 1000
	return min(cmp.Or(q.t.MaxAgeMS, forever), cmp.Or(q.t.RetentionMS, forever)) / 1000
}

// setRetention limits the age of messages, and keeps the log as briefly as that allows (SQS-112).
func (e *Edit) setRetention(seconds int64) {
	e.Settings.MaxAgeMS, e.Settings.RetentionMS = new(seconds*1000), new(max(seconds*1000, model.RetentionMSMin))
}

func isTrue(value string) bool { return strings.EqualFold(value, "true") }

func (e *Edit) setBoolean(name, value string) error {
	if !isTrue(value) && !strings.EqualFold(value, "false") {
		return badValue(name, value, "true or false")
	}
	e.setLabel(attributePrefix+name, strconv.FormatBool(isTrue(value)))
	return nil
}

func (e *Edit) keepFIFO(name, value string) error {
	if !isTrue(value) {
		return badValue(name, value, "true, because the kind of a queue cannot change")
	}
	return nil
}

func (q Queue) scope(string) string {
	if q.DeduplicatesByGroup() {
		return scopeGroup
	}
	return scopeQueue
}

func (e *Edit) setScope(name, value string) error {
	switch {
	case value != scopeQueue && value != scopeGroup:
		return badValue(name, value, scopeQueue+" or "+scopeGroup)
	case value == scopeQueue && e.before.t.Partitions > 1:
		return badValue(name, value, scopeGroup+", because the queue has several partitions; create a new queue to deduplicate across groups")
	}
	e.setLabel(labelScope, value)
	return nil
}

func (e *Edit) setThroughput(name, value string) error {
	if value != perQueue && value != perGroup {
		return badValue(name, value, perQueue+" or "+perGroup)
	}
	e.setLabel(labelThroughput, value)
	return nil
}

// setManagedSSE removes the KMS key when it turns the other kind of encryption on: a queue has one kind at most.
func (e *Edit) setManagedSSE(name, value string) error {
	if isTrue(value) {
		e.setLabel(labelKey, "")
	}
	return e.setBoolean(name, value)
}

func (e *Edit) setKey(name, value string) error {
	if len(value) > keyIDBytesMax {
		return badValue(name, value, "at most "+decimal(keyIDBytesMax)+" bytes")
	}
	if e.setLabel(labelKey, value); value != "" {
		e.setLabel(labelManagedSSE, "false")
	}
	return nil
}

func (q Queue) keyReuse(string) string {
	if n := q.number(labelKeyReuse, keyReuseRange()); n != keyReuseRange().byDefault || q.t.Labels[labelKey] != "" {
		return decimal(n)
	}
	return ""
}
