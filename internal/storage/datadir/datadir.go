// Package datadir defines the layout of a node's data directory: its paths, the marker that ties a topic
// directory to an incarnation, and the names of quarantined directories. The files inside a partition
// directory belong to the packages that write them.
package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Files and directories in the data directory.
const (
	Lock      = "LOCK"            // held by the running process
	ResetKey  = "rpc.reset"       // key that lets peers detect a restart
	Removed   = "removed"         // empty; exists once a leader has reported this node as removed
	Restored  = "restored"        // names the backup that was restored; empty until the restore is complete
	Metastore = "metastore"       // replicated metadata
	WAL       = "ingress/produce" // ingress write-ahead log
	Keys      = "keys"            // scratch files of the index of idempotency keys
	Trash     = "trash"           // large files that were removed and are being freed
	topics    = "topics"          // partition logs, by topic
)

// Names below topics/.
const (
	MarkerName    = "incarnation" // names the incarnation that a topic directory belongs to
	markerMax     = 64            // bytes; a larger marker is damage
	staleInfix    = ".stale-"     // between the name of a topic and the incarnation in a quarantined directory's name
	partitionsMax = 100_000
)

// TopicsDir is the directory of all topics.
func TopicsDir(dataDir string) string { return path.Join(dataDir, topics) }

// TopicDir returns the directory of a topic. It rejects a name that is not a single path element, so the
// result is always inside <data_dir>/topics.
func TopicDir(dataDir, topic string) (string, error) {
	if err := model.PathElement(topic); err != nil {
		return "", err
	}
	return path.Join(dataDir, topics, topic), nil
}

// PartitionDir is the directory of one partition of a topic.
func PartitionDir(dataDir, topic string, p int) (string, error) {
	dir, err := TopicDir(dataDir, topic)
	if err != nil {
		return "", err
	}
	if p < 0 || p >= partitionsMax {
		return "", fmt.Errorf("%w: partition %d of topic %q: want 0 to %d", model.ErrInvalid, p, topic, partitionsMax-1)
	}
	return path.Join(dir, fmt.Sprintf("p%05d", p)), nil
}

// ParsePartition returns the partition number in the name of a partition directory.
func ParsePartition(name string) (p int, ok bool) {
	digits, ok := strings.CutPrefix(name, "p")
	p, err := strconv.Atoi(digits)
	return p, ok && err == nil && p >= 0
}

// leftInfix separates a partition directory's name from a timestamp, once this node is no longer a replica
// of the partition.
const leftInfix = ".left-"

// IsRetiredReplica reports whether name, an entry of a topic directory, is a replica that RetireReplica renamed.
func IsRetiredReplica(name string) bool {
	p, at, ok := strings.Cut(name, leftInfix)
	_, partition := ParsePartition(p)
	return ok && partition && at != ""
}

// RetireReplica durably renames the directory of a partition that is no longer assigned to this node. It removes
// nothing. The partition's log must be closed.
func RetireReplica(fsys disk.FS, dir string, now time.Time) (newPath string, err error) {
	newPath = fmt.Sprintf("%s%s%d", dir, leftInfix, now.UnixNano())
	if err := fsys.Rename(dir, newPath); err != nil {
		return "", err
	}
	return newPath, disk.SyncDir(fsys, path.Dir(dir))
}

// ReadMarker returns the incarnation a topic directory belongs to, "" when it
// carries no marker (FILE-5).
func ReadMarker(fsys disk.FS, topicDir string) (model.Incarnation, error) {
	name := path.Join(topicDir, MarkerName)
	b, err := disk.ReadFile(fsys, name, markerMax)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read incarnation marker: %w", err)
	}
	id, err := model.ParseIncarnation(strings.Trim(string(b), " \t\r\n\v\f"))
	if err != nil {
		return "", fmt.Errorf("%w: marker %s: %w", model.ErrCorrupt, name, err)
	}
	return id, nil
}

// WriteMarker durably records the incarnation that a topic directory belongs to, creating the directory if
// it is missing.
func WriteMarker(fsys disk.FS, topicDir string, id model.Incarnation) error {
	if _, err := model.ParseIncarnation(string(id)); err != nil {
		return fmt.Errorf("write incarnation marker: %w", err)
	}
	if err := disk.MkdirDurable(fsys, topicDir); err != nil {
		return fmt.Errorf("write incarnation marker: %w", err)
	}
	if err := disk.WriteFileAtomic(fsys, path.Join(topicDir, MarkerName), []byte(id)); err != nil {
		return fmt.Errorf("write incarnation marker: %w", err)
	}
	return nil
}

// StaleDir returns the path under which the directory of a topic's incarnation is quarantined.
func StaleDir(topicDir string, id model.Incarnation) string {
	return topicDir + staleInfix + string(id)
}

// ParseStale parses the name of a quarantined directory: <topic>.stale-<id>[.<ns>].
func ParseStale(name string) (topic string, id model.Incarnation, ok bool) {
	i := strings.LastIndex(name, staleInfix)
	if i < 1 {
		return "", "", false
	}
	rest, ns, hasNS := strings.Cut(name[i+len(staleInfix):], ".")
	if hasNS && (ns == "" || strings.Trim(ns, "0123456789") != "") {
		return "", "", false
	}
	id, err := model.ParseIncarnation(rest)
	return name[:i], id, err == nil
}

// SetAside quarantines a topic directory as <topic>.stale-<old>, with the time in
// nanoseconds appended when that name is taken, and makes the rename durable. It
// removes nothing. Every log of the topic must be closed.
func SetAside(fsys disk.FS, topicDir string, old model.Incarnation, now time.Time) (newPath string, err error) {
	if _, err := model.ParseIncarnation(string(old)); err != nil {
		return "", fmt.Errorf("quarantine %s: %w", topicDir, err)
	}
	newPath = StaleDir(topicDir, old)
	if _, err := fsys.Stat(newPath); err == nil {
		newPath = fmt.Sprintf("%s.%d", newPath, now.UnixNano())
		if _, err := fsys.Stat(newPath); !errors.Is(err, fs.ErrNotExist) {
			return "", fmt.Errorf("quarantine %s: %s: %w", topicDir, newPath, errors.Join(fs.ErrExist, err))
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("quarantine %s: %w", topicDir, err)
	}
	if err := fsys.Rename(topicDir, newPath); err != nil {
		return "", fmt.Errorf("quarantine: %w", err)
	}
	if err := disk.SyncDir(fsys, path.Dir(topicDir)); err != nil {
		return newPath, fmt.Errorf("quarantine %s: %w", topicDir, err)
	}
	return newPath, nil
}
