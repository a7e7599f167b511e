package fanout

import (
	"path"
	"slices"
	"strings"

	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// sweeper finds cursor files that have no cursor. They are left by a crash between a detach and the file's removal, or
// come from a restored data directory. Each sweep covers a limited number of topics, and the next sweep continues from
// there.
type sweeper struct {
	fs      disk.FS
	dataDir string
	after   string // the last topic swept
}

// findOrphans runs one sweep, and adds the files without a wanted cursor to the orphans.
func (r *reconciler) findOrphans(wanted map[cursorKey]*link) {
	found, err := r.sweeper.next()
	if err != nil {
		r.e.limiter.Warn(r.e.log, "sweep", "fanout: looking for orphaned cursor files failed", "err", err)
	}
	for _, k := range found {
		if wanted[k] == nil {
			r.orphans[k] = struct{}{}
		}
	}
}

// next lists the cursor files of the next topics.
func (s *sweeper) next() (found []cursorKey, err error) {
	root := datadir.TopicsDir(s.dataDir)
	topics, err := s.fs.List(root)
	if err != nil {
		return nil, nil // no topic has a directory yet
	}
	from, _ := slices.BinarySearchFunc(topics, s.after+"\x00", func(i disk.Info, name string) int { return strings.Compare(i.Name, name) })
	batch := topics[from:min(from+sweepTopicsMax, len(topics))]
	s.after = ""
	if from+len(batch) < len(topics) {
		s.after = batch[len(batch)-1].Name
	}
	for _, t := range batch {
		if _, _, stale := datadir.ParseStale(t.Name); stale || !t.IsDir {
			continue
		}
		more, ferr := s.topic(path.Join(root, t.Name), t.Name)
		if ferr != nil && err == nil {
			err = ferr
		}
		found = append(found, more...)
	}
	return found, err
}

func (s *sweeper) topic(dir, name string) (found []cursorKey, err error) {
	parts, err := s.fs.List(dir)
	if err != nil {
		return nil, err
	}
	for _, part := range parts {
		p, ok := datadir.ParsePartition(part.Name)
		if !ok || !part.IsDir {
			continue
		}
		files, err := s.fs.List(path.Join(dir, part.Name))
		if err != nil {
			return found, err
		}
		for _, f := range files {
			if child, ok := childOf(f.Name); ok {
				found = append(found, cursorKey{name, p, child})
			}
		}
	}
	return found, nil
}
