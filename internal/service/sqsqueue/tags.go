package sqsqueue

import (
	"maps"
	"slices"
	"strings"
)

// Bounds of tags (SQS-47).
const (
	tagsMax          = 50
	tagKeyCharsMax   = 128
	tagValueCharsMax = 256
)

// Tags returns the queue's tags, or nil.
func (q Queue) Tags() (tags map[string]string) {
	for label, value := range q.t.Labels {
		if key, ok := strings.CutPrefix(label, tagPrefix); ok {
			if tags == nil {
				tags = map[string]string{}
			}
			tags[key] = value
		}
	}
	return tags
}

func (c *Request) checkTags() error {
	if len(c.Tags) > tagsMax {
		return tooManyTags(len(c.Tags))
	}
	for _, key := range append(slices.Sorted(maps.Keys(c.Tags)), c.Untag...) {
		if !isText(key, 1, tagKeyCharsMax) {
			return reject(CodeParameterValue, "invalid tag key %.80q: want 1 to %d characters, without control characters", key, tagKeyCharsMax)
		}
		if !isText(c.Tags[key], 0, tagValueCharsMax) {
			return reject(CodeParameterValue, "invalid value for the tag %q: want at most %d characters, without control characters", key, tagValueCharsMax)
		}
	}
	return nil
}

func (e *Edit) setTags(tags map[string]string, untag []string) error {
	for _, key := range untag {
		e.changeLabel(tagPrefix+key, nil)
	}
	for key, value := range tags {
		e.changeLabel(tagPrefix+key, &value)
	}
	if n := len(e.after().Tags()); len(tags) > 0 && n > tagsMax {
		return tooManyTags(n)
	}
	return nil
}

func tooManyTags(n int) error {
	return reject(CodeParameterValue, "the queue would have %d tags, and may have %d", n, tagsMax)
}
