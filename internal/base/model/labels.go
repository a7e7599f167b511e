package model

import (
	"fmt"
	"maps"
	"unicode/utf8"
)

// Bounds of a topic's labels. They leave room for every tag and attribute of an SQS queue (SQS-121).
const (
	LabelsMax      = 128       // per topic
	LabelsBytesMax = 128 << 10 // of a topic's keys and values together
)

// Labels hold what a front end knows about a topic and no setting has a place for. The data plane does not
// read them. A topic with labels needs data format 3.
type Labels map[string]string

// LabelChange gives new values by key; nil removes the label. Other labels stay as they are, so a change
// cannot undo a concurrent one.
type LabelChange map[string]*string

// With returns the labels after a change, and leaves l as it is.
func (l Labels) With(change LabelChange) Labels {
	if len(change) == 0 {
		return l
	}
	after := make(Labels, len(l)+len(change))
	maps.Copy(after, l)
	for key, value := range change {
		if value == nil {
			delete(after, key)
		} else {
			after[key] = *value
		}
	}
	if len(after) == 0 {
		return nil
	}
	return after
}

// Check rejects labels that exceed the bounds, or that JSON would not store unchanged.
func (l Labels) Check() error {
	bytes := 0
	for key, value := range l {
		if key == "" || !utf8.ValidString(key) || !utf8.ValidString(value) {
			return fmt.Errorf("%w: a label has an empty key or is not UTF-8", ErrInvalid)
		}
		bytes += len(key) + len(value)
	}
	if len(l) > LabelsMax || bytes > LabelsBytesMax {
		return fmt.Errorf("%w: %d labels of %d bytes, want at most %d of %d bytes", ErrInvalid, len(l), bytes, LabelsMax, LabelsBytesMax)
	}
	return nil
}
