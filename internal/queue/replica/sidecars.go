package replica

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/deliveries"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Limits on the sidecar files that are sent whole, which keep a request within one RPC. The largest position and a
// cursor for every child stay below them. The delivery state is sent in parts and may have any size.
const (
	filesMax     = 250
	fileBytesMax = 6 << 20 // of all files together
)

// journalPart names the file of an append request that holds a deliveries.Part.
const journalPart = "deliveries.part"

// sidecarReadTries is how often the leader tries an unreadable sidecar file before it lets a follower join InSync
// without that file.
const sidecarReadTries = 3

// noteSidecarsSent records whether the follower got all sidecar files. If not, it schedules another read. Caller holds
// the leader's lock.
func (f *follower) noteSidecarsSent() {
	if !f.skipsFile {
		f.skippedUpdates = 0
		return
	}
	f.skippedUpdates++
	f.l.SidecarChanged()
}

// noteJournal records what the follower has of the delivery state, and reports whether that has grown. Until the
// follower has all of it, it does not have the version of the sidecar files that it was sent. Caller holds the leader's
// lock.
func (f *follower) noteJournal(a *peer.AppendResponse) (grew bool) {
	was := f.journal
	if f.journal = a.Deliveries; was == nil && f.journal != nil && f.sidecarVersion >= 0 {
		f.l.SidecarChanged() // it may have missed parts, for example while it ran an older release
	}
	if f.journal == nil || f.sendingJournal == nil {
		return false
	}
	if !f.journal.Covers(*f.sendingJournal) {
		f.sendingVersion = f.sidecarVersion
	}
	return was == nil || *was != *f.journal
}

// files returns the sidecar files that differ on the follower, and the next part of the delivery state for a follower
// that has reported journal. It skips unreadable files, because commits and leadership transfers must not wait for
// them.
func (f *follower) files(journal *deliveries.Mark) (out []peer.Sidecar, skipped bool, err error) {
	l := f.l
	// The delivery state is read first: the position must settle every entry that its snapshot leaves out.
	part, want, unread := l.nextPart(journal)
	f.sendingJournal = want
	files, err := ReadSidecars(l.n.opts.FS, l.dir)
	if errors.Is(err, errSidecarUnreadable) {
		unread, err = err, nil
	}
	if unread != nil {
		l.n.warn.Warn(l.n.opts.Logger, "beside "+l.key.String(), "leader cannot read a consumer position or fan-out cursor, so it is not replicated",
			"topic", l.key.Topic, "partition", l.key.Partition, "err", unread)
	}
	return append(f.changed(files), part...), unread != nil, err
}

// nextPart returns what a follower at have needs next of the delivery state, if anything, and the mark that the
// follower must reach. A follower that has reported no mark is sent nothing.
func (l *Leader) nextPart(have *deliveries.Mark) (files []peer.Sidecar, want *deliveries.Mark, err error) {
	if have == nil {
		return nil, nil, nil
	}
	part, mark, err := deliveries.NextPart(l.n.opts.FS, l.dir, *have)
	if err != nil {
		return nil, nil, err
	}
	if part != nil {
		files = []peer.Sidecar{{Name: journalPart, Data: part.Encode()}}
	}
	return files, &mark, nil
}

// changed returns the files that differ on the follower, and assumes that the follower will receive them.
func (f *follower) changed(files []peer.Sidecar) (out []peer.Sidecar) {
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

var errSidecarUnreadable = errors.New("a position or cursor cannot be read")

// ReadSidecars reads the sidecar files in a partition's directory, except for the delivery state. If a file is
// unreadable or exceeds the limits, it returns the other files together with the error.
func ReadSidecars(fsys disk.FS, dir string) (out []peer.Sidecar, err error) {
	infos, err := fsys.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // an empty log has no directory
	}
	if err != nil {
		return nil, err
	}
	var unread error
	room := int64(fileBytesMax)
	for _, i := range infos {
		if !IsSidecar(i.Name) || i.Name == deliveries.FileName {
			continue
		}
		if len(out) == filesMax {
			return out, fmt.Errorf("%w: %s has more than %d sidecar files", errSidecarUnreadable, dir, filesMax)
		}
		b, err := disk.ReadFile(fsys, path.Join(dir, i.Name), room)
		switch {
		case err == nil:
			out, room = append(out, peer.Sidecar{Name: i.Name, Data: b}), room-int64(len(b))
		case !errors.Is(err, fs.ErrNotExist):
			unread = fmt.Errorf("%w: %w", errSidecarUnreadable, err)
		}
	}
	return out, unread
}

// IsSidecar reports whether a file in a partition's directory is a sidecar file that is replicated. Consumer positions,
// the delivery state and fan-out cursors are, and the log's own files are not.
func IsSidecar(name string) bool {
	return model.PathElement(name) == nil && (strings.HasSuffix(name, ".position") || strings.HasSuffix(name, ".offset"))
}
