package model

import "fmt"

// OrderingKey is the value of Topic.Ordering that delivers the messages of each key in order.
const OrderingKey = "key"

// Ordered reports whether the topic delivers the messages of each key in order.
func (t *Topic) Ordered() bool { return t.Ordering == OrderingKey }

func checkOrdering(t *Topic) error {
	if t.Ordering != "" && !t.Ordered() {
		return fmt.Errorf("ordering %.40q, want %q or none", t.Ordering, OrderingKey)
	}
	return nil
}

// MinPartitions returns the fewest partitions that the topic may have.
func (t *Topic) MinPartitions() int {
	if t.Ordered() {
		return 1
	}
	return PartitionsMin
}

// OrderedChild returns the name of an ordered child of the topic, or "" if it has none. A child gets its
// messages in the parent's commit order, so such a parent must commit each key in the producer's order too.
func (t *Topic) OrderedChild(topics TopicLookup) string {
	for _, name := range t.Children {
		if child := topics(name); child != nil && child.Parent == t.Name && child.Ordered() {
			return name
		}
	}
	return ""
}

// KeepsKeyOrder reports whether the topic must commit the messages of each key in the producer's order: it is
// ordered, or the parent of an ordered child.
func (t *Topic) KeepsKeyOrder(topics func(name string) (*TopicView, bool)) bool {
	return t.Ordered() || t.OrderedChild(func(name string) *Topic {
		if child, ok := topics(name); ok {
			return &child.Topic
		}
		return nil
	}) != ""
}

// CheckGrowth rejects more partitions for a topic whose keys must stay in their partitions.
func (t *Topic) CheckGrowth(topics TopicLookup) error {
	if t.Ordered() {
		return fmt.Errorf("%w: partitions is fixed when an ordered topic is created, because more partitions would move its keys", ErrInvalid)
	}
	if child := t.OrderedChild(topics); child != "" {
		return fmt.Errorf("%w: more partitions would move the keys of %q and break the order of its child %q", ErrConflict, t.Name, child)
	}
	return nil
}
