package replica

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"syscall"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// handOverFile lies beside a log between a hand-over and the start of the new leader.
const handOverFile = "handover"

// handOverMax is its size at most, which holds some 100,000 leases.
const handOverMax = peer.CopyBytesMax

// HandsOver reports whether a step leaves the queue to the copy.
func HandsOver(s *peer.CopyStep) bool {
	return slices.ContainsFunc(s.Files, func(f peer.CopyFile) bool { return f.Name == handOverFile })
}

// left is its content: JSON.
type left struct {
	Epoch uint64       `json:"epoch"` // by which the successor leads
	Queue *lease.State `json:"queue"`
}

// at is the queue for who begins to lead at an epoch. At any other than its own there is none: the
// hand-over may have failed, and the old leader gone on.
func (l *left) at(epoch uint64) *lease.State {
	if l.Epoch != epoch {
		return nil
	}
	return l.Queue
}

// Left is what the node that led a partition until this epoch left off with; nil when the lead
// came another way, or the file is damaged. Whoever has taken it up calls done: it is taken up once.
func Left(fsys disk.FS, dir string, epoch uint64) (queue *lease.State, done func() error, err error) {
	name := path.Join(dir, handOverFile)
	b, err := disk.ReadFile(fsys, name, handOverMax)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, func() error { return nil }, nil
	}
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
		return nil, nil, fmt.Errorf("take over a queue: %w", err) // the next try may have a descriptor
	}
	done = func() error {
		if err := fsys.Remove(name); err != nil {
			return fmt.Errorf("take over a queue: %w", err)
		}
		return nil
	}
	var l left
	if err != nil || json.Unmarshal(b, &l) != nil {
		return nil, done, nil // the positions say enough: some messages are delivered again
	}
	return l.at(epoch), done, nil
}

// Successor is the copy that a leader hands the lead to when its node stops; false when no
// other is in sync.
func Successor(set *model.ReplicaSet, able func(node string) bool) (node string, ok bool) {
	for _, id := range Successors(set, 0) {
		if able(id) {
			return id, true
		}
	}
	return "", false
}

// Successors are the other nodes in sync: in the order of the wish from a place in it on, then those that are to leave.
func Successors(set *model.ReplicaSet, from int) []string {
	ids := slices.Concat(set.Replicas[from:], set.Replicas[:from])
	for _, v := range set.InSync {
		if !slices.Contains(ids, v.Node) {
			ids = append(ids, v.Node)
		}
	}
	return slices.DeleteFunc(ids, func(id string) bool {
		_, in := model.VolumeOf(set.InSync, id)
		return !in || id == set.Leader
	})
}

// HandOver gives the lead to the copy on another node, which has to be in sync. The caller has
// stopped the partition, and goes on with it only if moved is false: the record has been decided
// then. leave takes this node out of the set: it is about to stop.
func (l *Leader) HandOver(to string, queue *lease.State, leave bool) (moved bool, err error) {
	f, set, err := l.successor(to)
	if err == nil {
		if err = l.leaveTo(f, set, queue); err != nil && !errors.Is(err, errAlone) {
			l.outdate()
		}
	}
	if err != nil {
		l.resume(f)
		return errors.Is(err, model.ErrNotOwner), err // gone already, by another change
	}
	next := *set
	next.Leader = to
	l.mu.Lock()
	if leave {
		next = without(next, l.lead.Self, l.lead.MinInSync)
	}
	if l.lead.Set.Epoch == set.Epoch { // else it was changed while the successor stored the queue
		l.propose(&next)
	}
	for l.ended == nil && l.asked != nil {
		l.moved.Wait()
	}
	ended := l.ended
	l.mu.Unlock()
	switch {
	case errors.Is(ended, model.ErrNotOwner):
		return true, nil
	case ended == nil:
		l.resume(f)
		ended = fmt.Errorf("%w: the record of %s was changed at the same time", model.ErrConflict, l.key)
	}
	return false, ended
}

// Succeeded reports whether the record names another leader by now.
func (l *Leader) Succeeded() bool {
	v, ok := l.n.opts.Metadata.Topic(l.key.Topic)
	return ok && v.ID == l.id && v.OwnerOf(l.key.Partition) != l.lead.Self.Node
}

var errGivesWay = errors.New("the leader's log is damaged here; another copy takes the lead, and sends what it has")

// giveWay has the next copy lead where this node's log lacks records that f would lack as well, and
// count as in sync all the same. It goes by the order of the wish, so that it ends where all lack
// the same; and once a stint, for the other may be unable to.
func (l *Leader) giveWay(f *follower) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leaving || l.lead.Undecided || l.ended != nil {
		return true
	}
	if l.gaveWay {
		return false
	}
	set := l.lead.Set
	for _, id := range set.Replicas[slices.Index(set.Replicas, set.Leader)+1:] {
		if v, ok := model.VolumeOf(set.InSync, id); ok && v != f.volume && id != set.Leader && !l.lacks(v) {
			if !l.lead.Enough() && l.lead.Committed < l.log.End() {
				next := *set
				next.Leader = id
				l.yield(next) // a hand-over would wait for that commit, and the commit for f
				return true
			}
			l.gaveWay = true
			l.leaving = l.n.workers.Go(func() { l.handOver(l, id) })
			return l.leaving
		}
	}
	return false
}

// Resign is the change by which a node gives a partition away that it leads and has not open.
// This one stays in sync until the next leader finds it gone: should that be dead, it is the way back.
func Resign(v *model.TopicView, p int, to string) catalog.ReplicaChange {
	set := *v.SetOf(p)
	set.Leader = to
	return catalog.ReplicaChange{Topic: v.Name, ID: v.ID, Partition: p, Epoch: set.Epoch, Set: set}
}

// Doubt is the change of nothing by which a copy has its leader look at all of them anew. It does not leave the
// set by itself: the others may have lost more.
func Doubt(v *model.TopicView, p int) catalog.ReplicaChange {
	return Resign(v, p, v.SetOf(p).Leader)
}

func without(s model.ReplicaSet, gone model.Volume, minInSync int) model.ReplicaSet {
	return s.WithInSync(slices.DeleteFunc(slices.Clone(s.InSync), func(v model.Volume) bool { return v == gone }), minInSync)
}

// Change makes changes of records that nobody here has to wait for, as soon as there is a Raft
// leader and until ctx ends. Those whose record changed meanwhile are left as they are.
func (n *Node) Change(ctx context.Context, list []catalog.ReplicaChange) error {
	for part := range slices.Chunk(list, catalog.ReplicaChangesMax) {
		err := n.opts.Metadata.ChangeReplicas(ctx, part)
		for err != nil && !errors.Is(err, model.ErrConflict) {
			if !clock.Sleep(ctx, n.opts.Clock, retryMin) {
				return err
			}
			err = n.opts.Metadata.ChangeReplicas(ctx, part)
		}
	}
	return nil
}

// successor waits until a copy has all of the log and nothing is under way to it, and keeps it so.
func (l *Leader) successor(to string) (*follower, *model.ReplicaSet, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leaving = true
	for {
		v, ok := model.VolumeOf(l.lead.Set.InSync, to)
		f := l.follower(v)
		switch {
		case l.ended != nil:
			return nil, nil, l.ended
		case !ok || f == nil || f.lacks():
			return nil, nil, fmt.Errorf("%w: %s has no copy in sync on %q", model.ErrConflict, l.key, to)
		case l.asked == nil && !f.busy && f.placed && f.place.End == l.log.End() && l.lead.Committed == l.log.End():
			f.busy = true
			return f, l.lead.Set, nil
		case !f.placed || f.place.End < l.log.End():
			f.kick() // one that has everything would come back at once, and so for ever
		}
		l.moved.Wait()
	}
}

// A successor that stood still for a moment catches up in the time of a few requests. The partition stands still meanwhile.
const (
	aloneMax   = 200 * time.Millisecond
	alonePause = 20 * time.Millisecond
)

// errAlone: the successor has stored nothing.
var errAlone = errors.New("the successor hears nothing from the Raft leader")

// leaveTo has the successor store what lies beside the log, the queue among it.
func (l *Leader) leaveTo(f *follower, set *model.ReplicaSet, queue *lease.State) error {
	s := peer.CopyStep{
		Topic: l.key.Topic, Partition: l.key.Partition, Incarnation: l.id, Epoch: set.Epoch, Volume: f.volume.Instance,
		At: f.place, Committed: l.log.End(), Files: f.changed(l.filesInTime()), Recovered: set.Recovered,
	}
	if queue != nil {
		b, err := json.Marshal(left{Epoch: set.Epoch + 1, Queue: queue})
		if err != nil {
			return err
		}
		if len(b) <= handOverMax {
			s.Files = append(s.Files, peer.CopyFile{Name: handOverFile, Data: b})
		} else {
			l.n.opts.Logger.Warn("too many leases to hand over: their messages are delivered again, as after a takeover",
				"topic", l.key.Topic, "partition", l.key.Partition, "leases", len(queue.Leases), "bytes", len(b), "max_bytes", handOverMax)
		}
	}
	answers, err := f.link.askToTakeOver(s)
	for until := l.now().Add(aloneMax); err == nil && answers[0].Status == peer.CopyAlone && l.now().Before(until) && clock.Sleep(l.n.ctx, l.n.opts.Clock, alonePause); {
		answers, err = f.link.askToTakeOver(s)
	}
	if err != nil || answers[0].Status == peer.CopyUnable {
		l.refusedBy(f.volume.Node)
	}
	switch {
	case err != nil:
		return err
	case answers[0].Status == peer.CopyAlone:
		return fmt.Errorf("%w: %s to %q", errAlone, l.key, f.volume.Node)
	case answers[0].Status != peer.CopyDone:
		return fmt.Errorf("%w: %q does not take %s over", model.ErrConflict, f.volume.Node, l.key)
	}
	return nil
}

// askToTakeOver sends the step of a hand-over.
func (k *link) askToTakeOver(s peer.CopyStep) ([]peer.CopyAnswer, error) {
	sent := k.n.opts.Clock.Now()
	answers, err := k.ask([]peer.CopyStep{s})
	k.turns.note(sent, k.n.opts.Clock.Now(), err == nil && answers[0].Status == peer.CopyDone)
	return answers, err
}

// filesInTime is what lies beside the log, as far as the disk gives it within readMax: the partition stands still meanwhile.
func (l *Leader) filesInTime() []peer.CopyFile {
	var files []peer.CopyFile
	read := func() { files, _ = ReadBeside(l.n.opts.FS, l.dir) } // a disk that fails is a reason to hand over
	if !clock.Within(l.n.opts.Clock, readMax, read) {
		return nil
	}
	return files
}

// outdate has the epoch pass by which a successor would take up a queue that it may have stored:
// this node goes on with that. It waits for the change, and so do clients, who would be refused meanwhile.
func (l *Leader) outdate() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lead.Undecided = true
	l.decide()
	for l.ended == nil && l.lead.Undecided {
		l.moved.Wait()
	}
}

// resume has the leader go on; it does not try the same again at once.
func (l *Leader) resume(f *follower) {
	if f != nil {
		l.mu.Lock()
		f.busy, f.placed, f.sums = false, false, nil
		f.kick()
		l.mu.Unlock()
	}
	l.n.workers.Go(func() {
		clock.Sleep(l.n.ctx, l.n.opts.Clock, retryMax)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.leaving = false
		l.decide()
	})
}
