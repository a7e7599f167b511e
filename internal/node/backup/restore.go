package backup

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/identity"
)

// receiptBytesMax bounds the file datadir.Restored.
const receiptBytesMax = 1 << 20

// Target is the node that an archive is restored for.
type Target struct {
	FS    disk.FS
	Dir   string        // its data directory, which is locked by the caller
	Node  string        // its id
	Peers []config.Peer // the initial members, including this node; none = a single node
	Seed  func(*catalog.Seed) error

	Token         string // the same on all Peers, and unique to this restore
	By            string // the operator
	FewerReplicas bool   // lower a topic's replicas to the number of nodes if it had more

	Clock    clock.Clock
	Logger   *slog.Logger
	Progress Progress
}

// Receipt is the record of a restore. It is the last thing written, to a file that is empty until then.
type Receipt struct {
	Cluster  model.ID  `json:"cluster"`
	Original model.ID  `json:"original"`
	Digest   string    `json:"digest"` // of the archive
	By       string    `json:"by"`
	At       time.Time `json:"at"`
}

// ReadReceipt returns nil for a data directory that was not restored, and an error if its restore did
// not finish.
func ReadReceipt(fsys disk.FS, dir string) (*Receipt, error) {
	name := path.Join(dir, datadir.Restored)
	b, err := disk.ReadFile(fsys, name, receiptBytesMax)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	case len(b) == 0:
		return nil, fmt.Errorf("the restore into %s did not finish: empty the directory, and restore again", dir)
	}
	var r Receipt
	if err := json.Unmarshal(b, &r); err != nil {
		return nil, fmt.Errorf("%s is %w (%w); it is only informational, so you can remove it", name, model.ErrCorrupt, err)
	}
	return &r, nil
}

// CheckEmpty returns an error if the directory holds any data.
func CheckEmpty(fsys disk.FS, dir string) error {
	entries, err := fsys.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if e.Name != datadir.Lock && e.Name != "lost+found" {
			return fmt.Errorf("%s is not empty (it holds %s), and a restore overwrites nothing: name another directory, or empty this one", dir, e.Name)
		}
	}
	return err
}

// CheckReplicas returns an error if a topic has more replicas than the target cluster can hold.
func (t *Target) CheckReplicas(replicas int) error {
	if nodes := max(len(t.Peers), 1); replicas > nodes && !t.FewerReplicas {
		return fmt.Errorf("the archive has a topic with %d replicas, and this cluster can hold %d: give it more initial members, or accept that with --fewer-replicas", replicas, nodes)
	}
	return nil
}

// Restore fills an empty data directory. After a failure or a crash, a node does not start on the directory.
func Restore(ctx context.Context, archive io.Reader, t Target) (Summary, Receipt, error) {
	if err := CheckEmpty(t.FS, t.Dir); err != nil {
		return Summary{}, Receipt{}, err
	}
	if err := disk.WriteFileAtomic(t.FS, path.Join(t.Dir, datadir.Restored), nil); err != nil {
		return Summary{}, Receipt{}, err
	}
	t.Peers = slices.SortedFunc(slices.Values(t.Peers), func(a, b config.Peer) int { return strings.Compare(a.ID, b.ID) })
	restorer := newRestorer(&t)
	r := reader{to: restorer, progress: t.Progress}
	var receipt Receipt
	err := errors.Join(r.read(ctx, archive), restorer.close(ctx))
	if err == nil {
		receipt, err = t.finish(r.summary, &catalog.Seed{Contents: r.contents, Copies: restorer.copies})
	}
	if err != nil {
		err = fmt.Errorf("%w; empty %s before you retry", err, t.Dir)
	}
	return r.summary, receipt, err
}

// finish writes the metadata, the identity and the receipt.
func (t *Target) finish(s Summary, seed *catalog.Seed) (Receipt, error) {
	seed.Cluster, seed.Newest = model.NewID(), s.EntryTypes
	if len(t.Peers) > 0 {
		seed.Cluster = deriveID(s.Digest, t.Token, t.Peers, seed.Copies)
	}
	for _, p := range t.Peers {
		seed.Members = append(seed.Members, model.Member{
			ID: p.ID, Addr: p.APIAddr, RaftAddr: p.RaftAddr, Status: model.MemberAlive, EntryTypes: int(s.EntryTypes), Instance: deriveID(seed.Cluster, p.ID),
		})
	}
	if err := t.Seed(seed); err != nil {
		return Receipt{}, err
	}
	id := identity.Identity{Cluster: seed.Cluster, Instance: deriveID(seed.Cluster, t.Node), Node: t.Node}
	if err := id.Save(t.FS, t.Dir); err != nil {
		return Receipt{}, err
	}
	r := Receipt{Cluster: seed.Cluster, Original: s.Cluster, Digest: s.Digest, By: t.By, At: t.Clock.Now().UTC()}
	b, err := json.Marshal(r)
	if err != nil {
		return r, err
	}
	return r, disk.WriteFileAtomic(t.FS, path.Join(t.Dir, datadir.Restored), b)
}

// deriveID returns an id that is the same on all nodes that were given the same input.
func deriveID(from ...any) model.ID {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", from))
	return model.ID(sum[:])
}
