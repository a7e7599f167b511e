package redrive

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
)

// commitsAtOnce bounds the destination partitions that one step commits to at a time.
const commitsAtOnce = 16

// rejected is the reason why a message cannot be moved. Other errors are retried.
type rejected struct{ error }

func (r rejected) Unwrap() error { return r.error }

// errDeleted follows the name of a destination that no longer exists.
var errDeleted = errors.New("was deleted")

// routes decides which messages a step may claim.
type routes struct {
	*step
	user *access.Caller // with the current grants; nil if the user was deleted
}

func (s *step) newRoutes() (routes, error) {
	if s.Users == nil || s.task.User == "" {
		return routes{s, access.SecurityOff()}, nil
	}
	account, ok, err := s.Users.User(s.task.User)
	if !ok {
		return routes{s, nil}, err
	}
	return routes{s, access.NewCaller(account.User)}, err
}

// check returns the reason why the task can move no message at all, if there is one.
func (r routes) check() error {
	if r.user.MayConsume(r.source.Name) != nil {
		return fmt.Errorf("user %q may no longer consume from topic %q", r.task.User, r.source.Name)
	}
	if r.task.To == "" {
		return nil
	}
	_, err := r.lookup(r.task.To, r.task.ToID)
	return cmp.Or(err, r.mayProduce(r.task.To))
}

func (r routes) mayProduce(topic string) error {
	if r.user.MayProduce(topic) != nil {
		return rejected{fmt.Errorf("user %q may not produce to topic %q", r.task.User, topic)}
	}
	return nil
}

// accept returns a message's destination, if the user's grants and the destination's schema allow the move.
func (r routes) accept(ctx context.Context, m *model.Message) (*model.TopicView, error) {
	to, err := r.destination(m)
	if err == nil {
		err = r.mayProduce(to.Name)
	}
	if err == nil && to.SchemaVersion != 0 {
		if err = r.Schemas.Check(ctx, to, m.Payload); errors.Is(err, model.ErrInvalid) {
			err = rejected{fmt.Errorf("topic %q rejects the payload: %w", to.Name, err)}
		}
	}
	return to, err
}

// destination returns the topic that a message goes to. Any error is a rejected.
func (s *step) destination(m *model.Message) (*model.TopicView, error) {
	if s.task.To != "" {
		return s.lookup(s.task.To, s.task.ToID)
	}
	letter, ok := m.Attrs.DeadLetter()
	if !ok {
		return nil, rejected{errors.New("the message is not a dead letter, so the redrive must name a destination")}
	}
	return s.lookup(letter.Topic, letter.Incarnation)
}

func (s *step) lookup(name string, id model.Incarnation) (*model.TopicView, error) {
	v, ok := s.Directory.Topic(name)
	switch {
	case !ok:
		return nil, rejected{fmt.Errorf("topic %q %w", name, errDeleted)}
	case v.ID != id:
		return nil, rejected{fmt.Errorf("topic %q %w; the one that has its name now is another topic", name, errDeleted)}
	}
	return v, nil
}

// origin identifies the records that the task takes from this partition.
func (s *step) origin() uint64 {
	sum := sha256.Sum256(binary.BigEndian.AppendUint32(s.task.ID[:len(s.task.ID):len(s.task.ID)], uint32(s.report.Partition)))
	return binary.BigEndian.Uint64(sum[:])
}

// partitionOf chooses the destination partition: by key, or else the same for the whole claim. The
// result is the same on every attempt, even if partitions were added meanwhile.
func (s *step) partitionOf(m *model.Message, to *model.TopicView, claim *model.RedriveClaim) int {
	count := max(1, min(claim.Spread[to.ID], to.Partitions))
	if len(m.Key) > 0 {
		return model.KeyPartition(m.Key, count)
	}
	return int((s.at.Steps + uint64(s.report.Partition)) % uint64(count))
}

// record returns a message as its destination stores it. It gets a new send time, or else max_age_ms
// could drop it on arrival.
func (s *step) record(m *model.Message, to *model.TopicView) model.Record {
	c := m.Carried()
	c.Attrs = c.Attrs.With(model.TagDead, nil).With(model.TagSchedule, nil).WithDueAt(0).WithSentAt(0)
	if s.task.AsNew {
		c.Attrs = c.Attrs.Fresh()
	}
	return model.Record{Content: c, AcceptedAt: s.Clock.Now().UnixMilli(), Incarnation: to.ID, DedupID: model.SequenceDedupID(s.origin(), uint64(m.Offset))}
}

// commitAll makes one attempt at each batch. After a failure the whole step is repeated.
func (s *step) commitAll(ctx context.Context, batches []model.Batch) error {
	var commits errgroup.Group
	commits.SetLimit(commitsAtOnce)
	for _, b := range batches {
		commits.Go(func() error {
			if _, err := s.Commits.Try(ctx, b); err != nil {
				return fmt.Errorf("commit to %s: %w", b.PartitionKey, err)
			}
			return nil
		})
	}
	return commits.Wait()
}
