package redrive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/partition"
)

// step is one step of a task in one partition; see the package comment.
type step struct {
	*Engine
	source *model.TopicView
	task   *model.Redrive        // shared with source, so read-only
	at     model.RedriveProgress // before the step
	report model.RedriveStep
}

func newStep(e *Engine, v *model.TopicView, p int) *step {
	task := v.ActiveRedrive()
	s := &step{Engine: e, source: v, task: task, at: task.Partitions[p]}
	s.report = model.RedriveStep{Task: task.ID, Partition: p, Progress: s.at}
	s.report.Progress.Claim = nil
	return s
}

// run carries out the partition's claim and makes the next one, which must then wait for its turn.
// applied is false without an error if there was nothing to report.
func (s *step) run() (wait time.Duration, applied bool, err error) {
	ctx, cancel := context.WithTimeout(s.ctx, stepTimeout)
	defer cancel()
	id := model.PartitionID{Topic: s.source.Name, Incarnation: s.source.ID, Partition: s.report.Partition}
	pt, err := s.Partitions.Led(id)
	if err != nil {
		return 0, false, err
	}
	if pt == nil { // the partition's data was lost
		s.report.Progress = model.RedriveProgress{Steps: s.at.Steps}
	} else if err := s.work(ctx, pt); err != nil {
		return 0, false, err
	}
	now := &s.report.Progress
	if s.at.Claim == nil && now.Claim == nil && s.report.Error == "" && now.Next == s.at.Next && now.End == s.at.End && slices.Equal(now.Passed, s.at.Passed) {
		return 0, false, nil
	}
	wait, err = s.Step(ctx, s.source.Name, s.report)
	if err != nil && now.Claim != nil {
		pt.Unhold(now.Claim.Offsets) // if the claim was applied all the same, the next step holds them again
	}
	return wait, err == nil, err
}

func (s *step) work(ctx context.Context, pt *partition.Partition) error {
	if s.at.Claim != nil {
		if err := s.move(ctx, pt, s.at.Claim); err != nil {
			return err
		}
	}
	routes, err := s.newRoutes()
	if err != nil {
		return err
	}
	if err := routes.check(); err != nil {
		s.report.Error = s.noteCause(err)
		return nil
	}
	room := s.task.Room(s.report.Partition, s.report.Moved)
	if rate := s.task.MaxPerSecond; rate > 0 {
		room = min(room, int64(max(1, rate/claimsPerSec)))
	}
	if room == 0 {
		return nil
	}
	return s.claim(ctx, pt, routes, int(room))
}

// claim looks at the next messages, holds up to room of them, and puts the new progress in the report.
func (s *step) claim(ctx context.Context, pt *partition.Partition, routes routes, room int) error {
	claim := &model.RedriveClaim{Since: s.Clock.Now().UnixMilli(), Spread: map[model.Incarnation]int{}}
	list, end, err := pt.Outstanding(ctx, s.at.Passed, s.at.Next, s.at.End, model.RedriveWindow)
	if err != nil {
		return err
	}
	next, bytes := end, 0
	if len(list) == model.RedriveWindow {
		next = max(s.at.Next, list[len(list)-1].Offset+1)
	}
	var passed []int64
	for _, o := range list {
		full := len(claim.Offsets) == room || bytes >= stepBytesMax
		if full && o.Offset >= s.at.Next {
			next = o.Offset
			break
		}
		if full || o.Busy {
			passed = append(passed, o.Offset)
			continue
		}
		m, ok, err := s.read(pt, o.Offset)
		if err != nil {
			return err
		}
		if !ok {
			continue
		}
		to, err := routes.accept(ctx, &m)
		if _, stays := errors.AsType[rejected](err); stays {
			s.fail(o.Offset, err)
		} else if err != nil {
			return err
		} else if len(passed) > 0 && len(m.Key) > 0 && to.Ordered() {
			passed = append(passed, o.Offset) // it must not overtake an earlier message of its key
		} else {
			claim.Offsets, claim.Spread[to.ID], bytes = append(claim.Offsets, o.Offset), to.Partitions, bytes+m.Size()
		}
	}
	held, left, err := pt.Hold(ctx, claim.Offsets, holdFor, next, end)
	if err != nil {
		return err
	}
	passed, claim.Offsets = append(passed, claim.Offsets[held:]...), claim.Offsets[:held] // a consumer was faster
	slices.Sort(passed)
	if held == 0 {
		claim = nil
	}
	s.report.Progress = model.RedriveProgress{Steps: s.at.Steps, Next: next, End: end, Passed: passed, Left: left + int64(len(passed)), Claim: claim}
	return nil
}

// read returns false for a record that has expired or is no message, and for a damaged one, which fails.
func (s *step) read(pt *partition.Partition, offset int64) (model.Message, bool, error) {
	m, ok, err := pt.ReadAt(offset)
	if errors.Is(err, model.ErrDamaged) {
		s.fail(offset, model.ErrDamaged)
	} else if !errors.Is(err, model.ErrOffsetGone) {
		return m, ok, err
	}
	return m, false, nil
}

// move commits the claimed messages to their destinations, and then settles them.
func (s *step) move(ctx context.Context, pt *partition.Partition, claim *model.RedriveClaim) error {
	if err := pt.Rehold(ctx, claim.Offsets, holdFor); err != nil {
		return err
	}
	var batches []model.Batch
	var moved, staying []int64
	for _, offset := range claim.Offsets {
		m, ok, err := s.read(pt, offset)
		if err != nil {
			return err
		}
		var to *model.TopicView
		if ok {
			if to, err = s.destination(&m); err != nil {
				s.fail(offset, err)
			}
		}
		if to == nil {
			staying = append(staying, offset)
			continue
		}
		key := model.PartitionKey{Topic: to.Name, Partition: s.partitionOf(&m, to, claim)}
		i := slices.IndexFunc(batches, func(b model.Batch) bool { return b.PartitionKey == key })
		if i < 0 { // Since is set on first attempts too, because a former leader cannot know that its attempt is not one
			i, batches = len(batches), append(batches, model.Batch{PartitionKey: key, Since: claim.Since})
		}
		batches[i].Records, moved = append(batches[i].Records, s.record(&m, to)), append(moved, offset)
	}
	if err := s.commitAll(ctx, batches); err != nil {
		return err
	}
	pt.Unhold(staying)
	s.report.Moved = int64(len(moved))
	return pt.RemoveDurably(ctx, moved)
}

// fail reports a message that stays where it is.
func (s *step) fail(offset int64, why error) {
	s.report.Failed++
	s.report.Failure = s.noteCause(fmt.Errorf("partition %d, offset %d: %w", s.report.Partition, offset, why))
}

// noteCause notes in the report if a failure is due to a deleted destination. It returns the failure's text as the
// metastore takes it.
func (s *step) noteCause(err error) string {
	s.report.DestinationGone = s.report.DestinationGone || errors.Is(err, errDeleted)
	text := err.Error()
	return strings.ToValidUTF8(text[:min(len(text), model.RedriveTextBytesMax)], "")
}
