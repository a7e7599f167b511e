package model

import (
	"crypto/sha256"
	"fmt"
)

// Limits of the dead-letter settings.
const (
	MaxDeliveriesMax            = 1000
	DeadRetentionMSMin    int64 = 14 * 24 * 3_600_000 // of a dead-letter topic that the server creates
	deadSuffix                  = ".dead"
	deadNameHashHexDigits       = 8
)

// DefaultDeadLetterTopic returns the name of the dead-letter topic that the server creates for a topic. If
// that name would be too long, the end of the topic's name is replaced by a hash of the whole name.
func DefaultDeadLetterTopic(topic string) string {
	if len(topic)+len(deadSuffix) <= TopicNameMax {
		return topic + deadSuffix
	}
	sum := sha256.Sum256([]byte(topic))
	tail := fmt.Sprintf("-%x%s", sum[:deadNameHashHexDigits/2], deadSuffix)
	return topic[:TopicNameMax-len(tail)] + tail
}

// checkDeadLetterName checks only the form of the name. The rules that involve the named topic differ
// between front ends, so service/topics applies them.
func checkDeadLetterName(t *Topic) error {
	if t.DeadLetterTopic == "" {
		return nil
	}
	if err := PathElement(t.DeadLetterTopic); err != nil {
		return fmt.Errorf("dead_letter_topic: %w", err)
	}
	return nil
}

// DeadLetterTarget returns the topic that takes t's dead letters now. It returns nil if t names none, or names
// itself, a deleted topic or a remote child; t's messages then do not die.
func (t *Topic) DeadLetterTarget(topics func(name string) (*TopicView, bool)) *TopicView {
	if t.DeadLetterTopic == "" || t.DeadLetterTopic == t.Name {
		return nil
	}
	if target, ok := topics(t.DeadLetterTopic); ok && target.Partitions > 0 && target.Remote == nil {
		return target
	}
	return nil
}
