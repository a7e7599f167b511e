package reclaim

import (
	"errors"
	"io/fs"
	"path"
	"time"

	"github.com/narad-mq/narad/internal/storage/datadir"
)

// Copy is a quarantined directory: the data of a topic incarnation whose deletion is not confirmed.
// Nothing serves it.
type Copy struct {
	Topic   string
	Dir     string // path from the root of the volume
	Bytes   int64
	ModTime time.Time
}

// listedMax limits the quarantined directories that are logged individually when a node starts.
const listedMax = 20

// logQuarantined logs up to listedMax quarantined directories, and the totals.
func (r *Reclaimer) logQuarantined() {
	list, err := r.Quarantined()
	if err != nil {
		return // the sweep has reported the error
	}
	bytes := int64(0)
	for i, c := range list {
		bytes += c.Bytes
		if i < listedMax {
			r.log.Error("quarantined partition copy on this node", "kind", "topic_incarnation", "topic", c.Topic,
				"dir", c.Dir, "bytes", c.Bytes, "mod_time", c.ModTime)
		}
	}
	if len(list) > 0 {
		r.log.Error("total of quarantined partition copies on this node", "copies", len(list), "bytes", bytes)
	}
}

// Quarantined lists the quarantined directories on this node, ascending by name. It reads the topics
// directory and walks each quarantined one, so it is for operators, not for a hot path.
func (r *Reclaimer) Quarantined() ([]Copy, error) {
	entries, err := r.fs.List(r.root)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil // nothing was ever stored here
	}
	var out []Copy
	for _, e := range entries {
		topic, _, ok := datadir.ParseStale(e.Name)
		if _, live := r.topics.Topic(e.Name); !ok || live || !e.IsDir {
			continue
		}
		dir := path.Join(r.root, e.Name)
		out = append(out, Copy{Topic: topic, Dir: dir, Bytes: r.treeSize(dir, 0), ModTime: e.ModTime})
	}
	return out, err
}
