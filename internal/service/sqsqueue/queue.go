// Package sqsqueue maps between a topic and the SQS queue that it is (SQS-100): it reads a topic as a queue, and
// computes the settings and labels of a new or changed queue. It does no I/O.
//
// An attribute is a topic setting where one has its meaning, and otherwise a label "sqs.<attribute>". A tag is the
// label "tag.<key>". A topic without labels is a queue with the default values. These keys are stored data and never change.
//
// Many changes depend on the present state, such as the 51st tag or a statement added to a policy. So the Raft leader
// computes each change while it holds the topic's lock, and concurrent changes cannot overwrite each other.
package sqsqueue

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/narad-mq/narad/internal/base/model"
)

// Prefixes of label keys, and the labels that are read by name.
const (
	attributePrefix = "sqs."
	tagPrefix       = "tag."

	labelWait         = attributePrefix + "ReceiveMessageWaitTimeSeconds"
	labelSize         = attributePrefix + "MaximumMessageSize"
	labelContentBased = attributePrefix + "ContentBasedDeduplication"
	labelScope        = attributePrefix + "DeduplicationScope"
	labelThroughput   = attributePrefix + "FifoThroughputLimit"
	labelPolicy       = attributePrefix + "Policy"
	labelKey          = attributePrefix + "KmsMasterKeyId"
	labelKeyReuse     = attributePrefix + "KmsDataKeyReusePeriodSeconds"
	labelManagedSSE   = attributePrefix + "SqsManagedSseEnabled"
	labelAllowPolicy  = attributePrefix + "RedriveAllowPolicy"
	labelTargetARN    = attributePrefix + "deadLetterTargetArn"
	labelModified     = attributePrefix + "LastModifiedTimestamp"
)

// Queue is a topic as SQS sees it. Its methods that a send or a receive calls do not allocate.
type Queue struct{ t *model.Topic }

// Of returns the queue that a topic is.
func Of(t *model.Topic) Queue { return Queue{t} }

// FIFO reports whether the queue delivers each message group in order.
func (q Queue) FIFO() bool { return q.t.Ordered() }

// MaxMessageSize returns MaximumMessageSize, in bytes.
func (q Queue) MaxMessageSize() int { return int(q.number(labelSize, sizeRange())) }

// Wait returns how long a receive waits if it does not say.
func (q Queue) Wait() time.Duration {
	return time.Duration(q.number(labelWait, waitRange())) * time.Second
}

// ContentBasedDeduplication reports whether a message without a deduplication id gets the hash of its body.
func (q Queue) ContentBasedDeduplication() bool { return q.t.Labels[labelContentBased] == "true" }

// DeduplicatesByGroup reports whether a deduplication id holds only within its message group. With several
// partitions it always does, because each partition knows only its own ids (SQS-115).
func (q Queue) DeduplicatesByGroup() bool {
	return q.FIFO() && (q.t.Partitions > 1 || q.t.Labels[labelScope] == scopeGroup)
}

// number returns a numeric label, or the range's default.
func (q Queue) number(label string, r span) int64 {
	if text, ok := q.t.Labels[label]; ok {
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return r.nearest(n)
		}
	}
	return r.byDefault
}

// NameOfARN returns the queue that an ARN names. Only its last part counts (SQS-41).
func NameOfARN(arn string) string { return arn[strings.LastIndexByte(arn, ':')+1:] }

// Codes of this package's errors. Each is a *model.Refusal with status 400 and the SQS code, which it keeps on its
// way from the Raft leader.
const (
	CodeAttributeName  = "InvalidAttributeName"
	CodeAttributeValue = "InvalidAttributeValue"
	CodeParameterValue = "InvalidParameterValue"
	CodeExists         = "QueueAlreadyExists"
)

func reject(code, format string, args ...any) error {
	return &model.Refusal{Status: 400, Code: code, Text: fmt.Sprintf(format, args...)}
}

// isText reports whether s has minChars to maxChars characters, all of which both JSON and XML can carry.
func isText(s string, minChars, maxChars int) bool {
	n := utf8.RuneCountInString(s)
	return n >= minChars && n <= maxChars && utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool {
		return r < ' ' && r != '\t' && r != '\n' && r != '\r' || r == 0xFFFE || r == 0xFFFF
	})
}

// nameMax bounds the name of a new queue and the label of a permission.
const nameMax = 80

// isName reports whether s is 1 to nameMax letters, digits, hyphens and underscores.
func isName(s string) bool {
	for i := range len(s) {
		if s[i] == '.' || !model.NameByte(s[i]) {
			return false
		}
	}
	return s != "" && len(s) <= nameMax
}
