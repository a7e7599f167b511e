package sqsqueue

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/rawjson"
)

const (
	arnCharsMax = 512 // of a deadLetterTargetArn
	sourcesMax  = 10  // of a RedriveAllowPolicy (SQS-78)
)

// redrivePolicy is a RedrivePolicy (SQS-76). The zero value is none.
type redrivePolicy struct {
	arn   string
	count int
}

func parseRedrivePolicy(text string) (p redrivePolicy, err error) {
	if text == "" {
		return p, nil
	}
	var members map[string]json.RawMessage
	if json.Unmarshal([]byte(text), &members) != nil {
		return p, badPolicy("RedrivePolicy", `want a JSON object like {"deadLetterTargetArn":"...","maxReceiveCount":5}`)
	}
	if json.Unmarshal(members["deadLetterTargetArn"], &p.arn) != nil || !isText(p.arn, 1, arnCharsMax) || model.PathElement(NameOfARN(p.arn)) != nil {
		return p, badPolicy("RedrivePolicy", "it needs a deadLetterTargetArn that is the ARN of a queue")
	}
	p.count, err = strconv.Atoi(strings.Trim(string(members["maxReceiveCount"]), `"`))
	if err != nil || p.count < 1 || p.count > model.MaxDeliveriesMax {
		return p, badPolicy("RedrivePolicy", "it needs a maxReceiveCount from 1 to %d", model.MaxDeliveriesMax)
	}
	return p, nil
}

func badPolicy(attribute, format string, args ...any) error {
	return reject(CodeParameterValue, "invalid %s: %s", attribute, fmt.Sprintf(format, args...))
}

// redrivePolicy shows the target's ARN as it was given, since clients compare it with what they set. If the native API has
// named the target, the ARN is made from the queue's own.
func (q Queue) redrivePolicy(arn string) string {
	if q.t.MaxDeliveries == 0 {
		return ""
	}
	target := q.t.Labels[labelTargetARN]
	if NameOfARN(target) != q.t.DeadLetterTopic {
		target = strings.TrimSuffix(arn, q.t.Name) + q.t.DeadLetterTopic
	}
	return fmt.Sprintf(`{"deadLetterTargetArn":%s,"maxReceiveCount":%d}`, rawjson.AppendString(nil, target), q.t.MaxDeliveries)
}

func (e *Edit) setRedrivePolicy(_, text string) error {
	p, err := parseRedrivePolicy(text)
	// A dead-letter topic without max_deliveries is not shown as a policy, so it is not removed as one.
	if err != nil || p.count == 0 && e.before.t.MaxDeliveries == 0 {
		return err
	}
	e.Settings.MaxDeliveries, e.Settings.DeadLetterTopic = &p.count, new(NameOfARN(p.arn))
	e.setLabel(labelTargetARN, p.arn)
	return nil
}

func sameRedrivePolicy(a, b string) bool {
	p, _ := parseRedrivePolicy(a)
	q, _ := parseRedrivePolicy(b)
	return p.count == q.count && NameOfARN(p.arn) == NameOfARN(q.arn)
}

// CheckDeadLetterQueue checks the target of a RedrivePolicy that the edit sets (SQS-76, SQS-78).
func (e *Edit) CheckDeadLetterQueue(topics model.TopicLookup) error {
	if e.Settings.DeadLetterTopic == nil || *e.Settings.DeadLetterTopic == "" {
		return nil
	}
	source, name := e.before.t, *e.Settings.DeadLetterTopic
	target := topics(name)
	if target != nil && name == source.Name {
		target = e.after().t
	}
	switch {
	case target == nil:
		return badPolicy("RedrivePolicy", "the dead-letter queue %q does not exist; create it first", name)
	case target.Ordered() != source.Ordered():
		return badPolicy("RedrivePolicy", "%s and its dead-letter queue %s must both be FIFO queues, or both standard queues", source.Name, name)
	}
	if allow, err := parseAllowPolicy(target.Labels[labelAllowPolicy]); err != nil || !allow.allows(source.Name) {
		return badPolicy("RedrivePolicy", "the RedriveAllowPolicy of %s does not allow %s as a source", name, source.Name)
	}
	return nil
}

// allowPolicy is a RedriveAllowPolicy (SQS-78).
type allowPolicy struct {
	permission string
	sources    []string // names of queues, sorted
}

func parseAllowPolicy(text string) (p allowPolicy, err error) {
	if text == "" {
		return allowPolicy{permission: "allowAll"}, nil
	}
	var members map[string]json.RawMessage
	if json.Unmarshal([]byte(text), &members) != nil || json.Unmarshal(members["redrivePermission"], &p.permission) != nil ||
		!slices.Contains([]string{"allowAll", "denyAll", "byQueue"}, p.permission) {
		return p, badPolicy("RedriveAllowPolicy", "want a JSON object whose redrivePermission is allowAll, denyAll or byQueue")
	}
	if list, ok := members["sourceQueueArns"]; ok && (json.Unmarshal(list, &p.sources) != nil || len(p.sources) > sourcesMax) {
		return p, badPolicy("RedriveAllowPolicy", "sourceQueueArns must be a list of at most %d ARNs", sourcesMax)
	}
	if len(p.sources) > 0 && p.permission != "byQueue" {
		return p, badPolicy("RedriveAllowPolicy", "sourceQueueArns goes only with the redrivePermission byQueue")
	}
	for i, arn := range p.sources {
		p.sources[i] = NameOfARN(arn)
	}
	slices.Sort(p.sources)
	return p, nil
}

func (p allowPolicy) allows(source string) bool {
	return p.permission == "allowAll" || slices.Contains(p.sources, source)
}

func (e *Edit) setAllowPolicy(_, text string) error {
	e.setLabel(labelAllowPolicy, text)
	_, err := parseAllowPolicy(text)
	return err
}

func sameAllowPolicy(a, b string) bool {
	p, _ := parseAllowPolicy(a)
	q, _ := parseAllowPolicy(b)
	return p.permission == q.permission && slices.Equal(p.sources, q.sources)
}
