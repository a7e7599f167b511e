package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/fanout"
)

const (
	retryFor    = 30 * time.Second // for one read; long enough for a failover or a restart
	retryPause  = 200 * time.Millisecond
	restartsMax = 16 // how often a WAL's compaction may overtake the reader

	pastAnyWAL = math.MaxUint64 // a page from there has no records
)

// taker is one backup in progress. The package comment says why its steps have this order.
type taker struct {
	Options
	out     *writer
	extents map[peer.LogRange]peer.Extent // as at step 1, with the end of step 4
	starts  map[peer.LogRange]int64       // see scheduleStart; as at step 4
	volumes map[string]model.ID           // the ids of the members' data directories, as first seen
}

func (t *taker) take(ctx context.Context, head Head) error {
	if err := cmp.Or(t.out.putJSON(kindHead, head), t.out.to.Flush()); err != nil {
		return err
	}
	members := t.Metadata.Members() // before any wait, during which a data directory could be replaced
	for _, m := range members {
		t.volumes[m.ID] = m.Instance
	}
	if err := t.catchUp(ctx, head.Without); err != nil {
		return err
	}
	first, _, err := t.Metadata.Contents()
	if err != nil {
		return err
	}
	if err := t.eachExtent(ctx, first.Topics, func(r peer.LogRange, x peer.Extent) { t.extents[r] = x }); err != nil {
		return err
	}
	if err := t.copyBacklogs(ctx, members, head.Without); err != nil {
		return err
	}
	all, remote, err := t.Metadata.Contents()
	if err != nil {
		return err
	}
	slices.SortStableFunc(all.Topics, func(a, b catalog.TopicContents) int { return len(b.Children) - len(a.Children) }) // parents first
	offsets, err := t.readEnds(ctx, all.Topics)
	if err != nil {
		return err
	}
	for _, u := range all.Users {
		if err := t.out.putJSON(kindUser, u); err != nil {
			return err
		}
	}
	if err := t.out.putJSON(kindManifest, manifest{Offsets: offsets, RemoteChildren: remote, Deleted: deletedBetween(first, all)}); err != nil {
		return err
	}
	children := map[string][]*model.Topic{}
	for i, topic := range all.Topics {
		children[topic.Parent] = append(children[topic.Parent], &all.Topics[i].Topic)
	}
	for _, topic := range all.Topics {
		if err := t.copyTopic(ctx, topic, children[topic.Name]); err != nil {
			return err
		}
	}
	if f := t.Format(); f > head.EntryTypes.Format() { // an older release would restore what it cannot read
		return fmt.Errorf("the cluster moved to data format %d during the backup: take the backup again", f)
	}
	return t.out.put(kindEnd, nil)
}

// catchUp waits until the local metadata is as new as every member's. A node that was cut off may
// still believe that it leads partitions that have moved.
func (t *taker) catchUp(ctx context.Context, without []string) error {
	for _, m := range t.Metadata.Members() {
		if slices.Contains(without, m.ID) {
			continue
		}
		if _, err := t.readPage(ctx, m, pastAnyWAL); err != nil {
			return err
		}
	}
	return nil
}

// deletedBetween returns the topics that were deleted between two reads, including recreated ones.
func deletedBetween(before, after catalog.Contents) (names []string) {
	ids := make(map[string]model.Incarnation, len(after.Topics))
	for _, topic := range after.Topics {
		ids[topic.Name] = topic.ID
	}
	for _, topic := range before.Topics {
		if ids[topic.Name] != topic.ID {
			names = append(names, topic.Name)
		}
	}
	return names
}

func (t *taker) readEnds(ctx context.Context, topics []catalog.TopicContents) (offsets int64, err error) {
	topics = slices.Clone(topics)
	slices.Reverse(topics) // parents last
	var lost error
	err = t.eachExtent(ctx, topics, func(r peer.LogRange, x peer.Extent) {
		if first, ok := t.extents[r]; ok && lost == nil {
			lost = t.sameLog(r, first.History, x.History)
		}
		if end := t.extents[r].End; x.End < end && lost == nil {
			lost = fmt.Errorf("%s/%d ended at offset %d when the backup began, and now at %d: it has lost messages, so keep the backup before this one",
				r.Topic, r.Partition, end, x.End)
		}
		if start, ok := scheduleStart(x); ok {
			t.starts[r] = start
		}
		x.Files, x.Oldest = filesAt(t.extents[r], x), min(x.Oldest, t.extents[r].Oldest) // records removed since then show as expired
		t.extents[r] = x
		offsets += x.End - x.Oldest
	})
	return offsets, cmp.Or(err, lost)
}

// sameLog fails if the log that was first seen has been replaced.
func (t *taker) sameLog(r peer.LogRange, first, now peer.History) error {
	volume := now.Volume.Instance
	if volume.IsZero() { // it has a replica set by now, which started from its leader's data directory
		members := t.Metadata.Members()
		if i := slices.IndexFunc(members, func(m model.Member) bool { return m.ID == first.Volume.Node }); i >= 0 {
			volume = members[i].Instance
		}
	}
	if now.Recovered != first.Recovered || volume.Differs(first.Volume.Instance) {
		return fmt.Errorf("%s/%d is no longer the log that it was when the backup began: it may have lost messages, so keep the backup before this one", r.Topic, r.Partition)
	}
	return nil
}

// eachExtent calls f for each partition. It skips deleted topics, which copyTopic detects as well.
func (t *taker) eachExtent(ctx context.Context, topics []catalog.TopicContents, f func(peer.LogRange, peer.Extent)) error {
	for _, topic := range topics {
		for p := range topic.Partitions {
			r := peer.LogRange{Topic: topic.Name, Incarnation: topic.ID, Partition: p}
			x, err := askLeader(ctx, t, r, peer.BackupSource.Extent)
			if errors.Is(err, errDeleted) {
				break
			}
			if err != nil {
				return err
			}
			f(r, x)
		}
	}
	return nil
}

// copyBacklogs fails unless the members are still those that the backup began with.
func (t *taker) copyBacklogs(ctx context.Context, members []model.Member, without []string) error {
	rounds := model.BacklogRoundsOf(members)
	for _, m := range slices.Concat(rounds.Leaving, rounds.Staying) {
		if slices.Contains(without, m.ID) {
			continue
		}
		if err := t.copyBacklog(ctx, m); err != nil {
			return err
		}
	}
	if !rounds.HoldFor(t.Metadata.Members()) {
		return errors.New("a member joined or left before all accepted messages were read: take the backup again")
	}
	return nil
}

// readPage reads from the WAL of a member, and waits until the local metadata is as new as that member's.
func (t *taker) readPage(ctx context.Context, m model.Member, from uint64) (page peer.Backlog, err error) {
	if err := t.retry(ctx, func() (err error) {
		if page, err = t.Source(m).Backlog(ctx, from); err == nil && !t.Metadata.Reach(ctx, page.Index) {
			return model.ErrBehind
		}
		return err
	}); err != nil {
		return page, fmt.Errorf("%s: %w", missing(m.ID), err)
	}
	return page, nil
}

func (t *taker) copyBacklog(ctx context.Context, m model.Member) error {
	var from, end uint64
	for restarts := 0; restarts <= restartsMax; {
		page, err := t.readPage(ctx, m, from)
		if err != nil {
			return err
		}
		if page.Volume.Differs(t.volumes[m.ID]) {
			return fmt.Errorf("member %s has another volume than when the backup began: it may have lost messages, so keep the backup before this one", m.ID)
		}
		if t.volumes[m.ID] = page.Volume; page.Anew {
			end, restarts = page.End, restarts+1
		}
		for _, record := range page.Records {
			if err := t.out.put(kindAccepted, record); err != nil {
				return err
			}
		}
		if from = page.Next; from >= min(end, page.End) {
			return nil
		}
	}
	return fmt.Errorf("member %s accepts messages faster than the backup is received: take it over a faster link", m.ID)
}

func (t *taker) copyTopic(ctx context.Context, topic catalog.TopicContents, children []*model.Topic) error {
	err := t.out.putJSON(kindTopic, topic)
	for p := 0; err == nil && p < topic.Partitions; p++ {
		err = t.copyPartition(ctx, children, peer.LogRange{Topic: topic.Name, Incarnation: topic.ID, Partition: p})
	}
	switch {
	case !errors.Is(err, errDeleted):
		return err
	case len(topic.Children) > 0:
		return fmt.Errorf("topic %s was deleted meanwhile, and its children may lack messages: take the backup again", topic.Name)
	}
	return t.out.put(kindDeleted, nil)
}

func (t *taker) copyPartition(ctx context.Context, children []*model.Topic, r peer.LogRange) error {
	v, err := t.view(r)
	if err != nil {
		return err
	}
	x, before := t.extents[r], t.extents[r].Oldest
	needed, err := t.followSchedule(ctx, v, r, &x)
	if err != nil {
		return err
	}
	if err := t.out.put(kindPartition, x.Encode()); err != nil {
		return err
	}
	for r.From, r.Until = x.Oldest, x.End; r.From < r.Until; {
		f, err := askLeader(ctx, t, r, peer.BackupSource.Frames)
		if err != nil {
			return err
		}
		if err := t.sameLog(r, x.History, f.History); err != nil {
			return err
		}
		if err := t.out.put(kindFrames, f.Encode()); err != nil {
			return err
		}
		if r.From = f.Chunk.Next; f.Expired {
			x.Oldest = r.From
		}
		if f.Expired && r.From > needed {
			return fmt.Errorf("retention or a purge took records meanwhile that may have held scheduled messages of %s/%d: take the backup again", r.Topic, r.Partition)
		}
	}
	return checkChildren(children, r.Partition, before, x)
}

// checkChildren fails if a parent's partition has lost records that a restored child would have to copy.
// before is its oldest offset at step 1, and x is what the archive holds of it.
func checkChildren(children []*model.Topic, partition int, before int64, x peer.Extent) error {
	cursors := fanout.Positions{}
	for _, f := range x.Files {
		cursors.Add(f.Name, f.Data)
	}
	for _, child := range children {
		if lost := x.Oldest - max(before, cursors.Needed(partition, child)); lost > 0 {
			return fmt.Errorf("retention or a purge took %d messages from %s/%d meanwhile that its child %s may lack: take the backup again",
				lost, child.Parent, partition, child.Name)
		}
	}
	return nil
}

// view returns the current topic of a range, or errDeleted.
func (t *taker) view(r peer.LogRange) (*model.TopicView, error) {
	v, ok := t.Metadata.Topic(r.Topic)
	if !ok || v.ID != r.Incarnation {
		return nil, errDeleted
	}
	return v, nil
}

// askLeader asks the partition's current leader, and retries until one responds.
func askLeader[A any](ctx context.Context, t *taker, r peer.LogRange, ask func(peer.BackupSource, context.Context, peer.LogRange) (A, error)) (a A, err error) {
	err = t.retry(ctx, func() error {
		v, err := t.view(r)
		if err != nil {
			return err
		}
		members := t.Metadata.Members()
		i := slices.IndexFunc(members, func(m model.Member) bool { return m.ID == v.OwnerOf(r.Partition) })
		if i < 0 {
			return fmt.Errorf("%s/%d has no leader", r.Topic, r.Partition)
		}
		if a, err = ask(t.Source(members[i]), ctx, r); err != nil {
			return fmt.Errorf("cannot read %s/%d from member %s: %w", r.Topic, r.Partition, members[i].ID, err)
		}
		return nil
	})
	return a, err
}

func (t *taker) retry(ctx context.Context, try func() error) error {
	for until := t.Clock.Now().Add(retryFor); ctx.Err() == nil; {
		err := try()
		if err == nil || errors.Is(err, errDeleted) || errors.Is(err, peer.ErrUnsupported) ||
			errors.Is(err, model.ErrFormatVersion) || t.Clock.Now().After(until) {
			return err
		}
		clock.Sleep(ctx, t.Clock, retryPause)
	}
	return ctx.Err()
}
