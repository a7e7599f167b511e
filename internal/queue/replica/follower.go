package replica

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Bounds of what one step carries.
const (
	chunkMax    = 1 << 20 // bytes of frames, or one frame
	liveMax     = 4 << 20 // the same for a copy in sync: each step costs commits a sync there
	segmentsMax = 64      // newest segments that a copy tells of
	filesMax    = 250     // small files beside a log
	fileMax     = 2 << 20 // bytes of one
)

// unreadTries is how often the files beside a log are read before a copy comes into sync without one
// that the disk does not give.
const unreadTries = 3

// follower is what a leader knows of one copy. Its fields are guarded by the leader's lock.
type follower struct {
	l      *Leader
	volume model.Volume
	link   *link

	gone      bool // the leader does not copy there any more
	busy      bool // its link has it, until there is nothing to send
	placed    bool // place is where the copy is, as it said in this stint
	place     commitlog.Place
	cut       *commitlog.Place  // where it has to go back to first
	confirmed int64             // -1 = nothing in this stint
	aim       int64             // where the leader's log ended when the step under way was made
	near      bool              // its last step got there, see awaited
	owes      time.Time         // since when it owes a confirmation; zero = it owes none
	told      int               // which of the leader's news it has, see Leader.news
	telling   int               // which it has when the step under way is made
	skips     bool              // that step goes without a file that cannot be read
	unread    int               // how often in a row it was told so
	sums      map[string]uint32 // of the files it has; the link's while busy
	overdue   *peer.CopyStep    // made when its request had gone, so it goes with the next; the link's while busy
	outage    outage            // zero = it answered the last read
	failures  failures
	refusals  failures // of hand-overs, as the one who is meant to lead
}

// kick has the follower sent what it lacks. Caller holds the leader's lock.
func (f *follower) kick() {
	if f.busy || f.gone {
		return
	}
	f.busy = true
	if f.owes.IsZero() {
		f.owes = f.l.now()
	}
	f.link.push(f)
}

// hasAll reports whether there is nothing to send or to ask while the log ends at end. Caller holds the leader's lock.
func (f *follower) hasAll(end int64) bool {
	return f.placed && f.cut == nil && f.told == f.l.news && f.place.End >= end
}

// inSync reports whether the record has it so. Caller holds the leader's lock.
func (f *follower) inSync() bool { return slices.Contains(f.l.lead.Set.InSync, f.volume) }

// lacks reports whether it has said that its log ends before what is committed: by the high watermark, which after
// a crash stands before the last commit, or by the record. Caller holds the leader's lock.
func (f *follower) lacks() bool {
	lead := &f.l.lead
	return f.confirmed >= 0 && f.confirmed < lead.Committed || f.confirmed == 0 && lead.Set.Used && lead.Began > 0
}

// counts reports whether it is in sync, or proposed to be. Caller holds the leader's lock.
func (f *follower) counts() bool { return f.inSync() || slices.Contains(f.l.lead.Pending, f.volume) }

// awaited reports whether commits wait for it: it is in sync, or about to be. Else one that is a
// round trip behind would stay so for as long as there are commits. Caller holds the leader's lock.
func (f *follower) awaited() bool { return f.near && !f.l.silent(f.volume) || f.counts() }

// plan decides on the next step towards the copy, and answers what reads it from the disk; nil when there is none
// now. Only the link that has the follower calls them.
func (f *follower) plan() (read func() (peer.CopyStep, error)) {
	l := f.l
	l.mu.Lock()
	defer l.mu.Unlock()
	end, news := l.log.End(), l.news
	behind := f.place.End < end
	// One that lacks what it once confirmed gets nothing while it may lead: half refilled, it would not know of its loss.
	ousting := f.lacks() && (f.mayLead() || f.counts())
	if l.ended != nil || f.gone || ousting || f.hasAll(end) {
		f.busy, f.owes, f.failures = false, time.Time{}, failures{}
		if !f.inSync() {
			l.decide() // it owes nothing any more
		}
		l.moved.Broadcast()
		return nil
	}
	s := peer.CopyStep{
		Topic: l.key.Topic, Partition: l.key.Partition, Incarnation: l.id, Epoch: l.lead.Set.Epoch, Volume: f.volume.Instance,
		At: f.place, Committed: l.lead.Committed, Oldest: l.log.OldestOffset(), Recovered: l.lead.Set.Recovered,
	}
	f.aim, f.telling = end, f.told // unless the step carries the files
	most, bare := chunkMax, !f.placed || f.cut != nil
	switch {
	case !f.placed:
		s.At = nowhere() // it answers where it is
		s.Cut, s.To = f.question()
	case f.cut != nil:
		s.Cut, s.To = true, *f.cut
	case f.awaited():
		most = liveMax
	}
	return func() (peer.CopyStep, error) {
		if err := l.markRecovered(s.Recovered); err != nil || bare {
			return s, err
		}
		return f.fill(s, news, behind, most)
	}
}

// fill adds to a step the files of some news, and where the copy is behind most bytes of frames.
func (f *follower) fill(s peer.CopyStep, news int, behind bool, most int) (_ peer.CopyStep, err error) {
	l := f.l
	if f.told != news {
		if s.Files, f.skips, err = f.files(); err != nil {
			return s, err
		}
		f.telling = news
	}
	committed := l.log.HighWatermark()  // no file stands for more
	if behind && s.At.End >= s.Oldest { // else it has to drop what it has first
		s.Chunk, err = l.log.Frames(nil, s.At.End, most)
		if err == nil && s.Chunk.Lost {
			s.Chunk, err = f.overGap(s.At.End, s.Chunk)
		}
	}
	if err != nil || max(s.At.End, s.Chunk.Next) < committed {
		// A position past the end of a copy would hide new records, should that ever lead (RS-15).
		s.Files, f.sums, f.telling = nil, nil, f.told
	}
	return s, err
}

// takeOverdue is the step that missed its request, if the copy still is one of this stint.
func (f *follower) takeOverdue() (s peer.CopyStep, ok bool) {
	if f.overdue == nil {
		return s, false
	}
	s, f.overdue = *f.overdue, nil
	f.l.mu.Lock()
	defer f.l.mu.Unlock()
	return s, f.l.ended == nil && !f.gone
}

// answered takes what became of a step and reports whether the copy is to be left alone for
// a moment. cut is what locate said of a copy that is elsewhere.
func (f *follower) answered(a *peer.CopyAnswer, cut *commitlog.Place) (rest bool) {
	l := f.l
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.decide()
	f.near = a.Status == peer.CopyDone && a.Place.End >= f.aim
	if a.Status != peer.CopyDone {
		f.sums = nil // it did not take the files
	}
	switch a.Status {
	case peer.CopyDone:
		if f.cut != nil && f.cut.Salt == 0 && *f.cut != nowhere() { // to no place in common: what is left is looked at again
			f.placed, f.cut, f.near = false, nil, false
			return false
		}
		rest = f.placed && a.Place == f.place && f.told == f.telling // it stands, and so it would for ever
		if f.told != f.telling {
			f.tookFiles()
		}
		f.place, f.placed, f.cut, f.told = a.Place, true, nil, f.telling
	case peer.CopyElsewhere:
		f.place, f.placed, f.cut = a.Place, true, cut
		if cut != nil {
			return false
		}
	case peer.CopyAhead:
		f.placed = false
		l.stepDown(f)
		return true
	case peer.CopyLeaving:
		f.placed, f.owes = false, l.now().Add(-silentAfter) // so commits need not wait for that
		return true
	default:
		f.placed = false
		f.failures.add(l.now(), f.link.backAt())
		return true
	}
	if f.place.End > f.confirmed || a.Status == peer.CopyDone && !rest && f.place.End >= f.aim {
		f.owes = l.now() // it gets on, or has all that it was sent
	}
	if f.place.End > max(f.confirmed, l.log.OldestOffset()) { // to get to the oldest, it need take no record
		f.failures = failures{}
	}
	f.confirmed = f.place.End // less than before, if its disk lost records
	return rest
}

// tookFiles notes whether the copy has got all files; if not, they are read again in a moment. Caller holds
// the leader's lock.
func (f *follower) tookFiles() {
	if !f.skips {
		f.unread = 0
		return
	}
	f.unread++
	f.l.Touched()
}

// files are the small files beside the log that the copy does not have as they are. One that the disk does
// not give is skipped, for commits and hand-overs must not wait for it.
func (f *follower) files() (out []peer.CopyFile, skipped bool, err error) {
	l := f.l
	files, err := ReadBeside(l.n.opts.FS, l.dir)
	if skipped = errors.Is(err, errUnread); skipped {
		l.n.warn.Warn(l.n.opts.Logger, "beside "+l.key.String(), "copies lack a position or cursor: their leader cannot read it",
			"topic", l.key.Topic, "partition", l.key.Partition, "err", err)
		err = nil
	}
	return f.changed(files), skipped, err
}

// changed are those of some files that the copy does not have as they are. It is taken to get them.
func (f *follower) changed(files []peer.CopyFile) (out []peer.CopyFile) {
	for _, file := range files {
		if sum := crc32.ChecksumIEEE(file.Data); f.sums[file.Name] != sum {
			if f.sums == nil {
				f.sums = map[string]uint32{}
			}
			f.sums[file.Name] = sum
			out = append(out, file)
		}
	}
	return out
}

var errUnread = errors.New("a position or cursor cannot be read")

// ReadBeside reads the small files beside the log in a directory. Where the disk does not give one, the
// others come with the error.
func ReadBeside(fsys disk.FS, dir string) (out []peer.CopyFile, err error) {
	infos, err := fsys.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // a log without a record
	}
	if err != nil {
		return nil, err
	}
	var unread error
	for _, i := range infos {
		if !IsBeside(i.Name) || i.Size > fileMax || len(out) == filesMax {
			continue
		}
		b, err := disk.ReadFile(fsys, path.Join(dir, i.Name), fileMax)
		switch {
		case err == nil:
			out = append(out, peer.CopyFile{Name: i.Name, Data: b})
		case !errors.Is(err, fs.ErrNotExist):
			unread = fmt.Errorf("%w: %w", errUnread, err)
		}
	}
	return out, unread
}

// IsBeside reports whether a file of a partition's directory goes to its copies: consumer
// positions and cursors do, the log's own files do not.
func IsBeside(name string) bool {
	return model.PathElement(name) == nil && (strings.HasSuffix(name, ".position") || strings.HasSuffix(name, ".offset"))
}
