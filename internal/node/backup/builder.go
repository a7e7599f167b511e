package backup

import (
	"cmp"
	"io"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// Builder writes an archive of data that does not come from a running cluster. Call its methods in
// the order of the entries in the package comment, which is the order they have here.
type Builder struct{ out *writer }

// NewBuilder starts an archive in data format 2. without names the members whose data is left out.
func NewBuilder(to io.Writer, cluster model.ID, began time.Time, without []string) (*Builder, error) {
	b := &Builder{out: newWriter(to)}
	return b, b.out.putJSON(kindHead, Head{Cluster: cluster, Began: began.UTC(), EntryTypes: catalog.NewestTypeOf(model.DataFormat2), Without: without})
}

// Accepted adds the body of a WAL record.
func (b *Builder) Accepted(record []byte) error { return b.out.put(kindAccepted, record) }

// Manifest adds the users and the number of offsets that all partitions hold together.
func (b *Builder) Manifest(users []model.Account, offsets int64) error {
	for _, u := range users {
		if err := b.out.putJSON(kindUser, u); err != nil {
			return err
		}
	}
	return b.out.putJSON(kindManifest, manifest{Offsets: offsets})
}

// Topic starts a topic. All its partitions must follow, in order.
func (b *Builder) Topic(t catalog.TopicContents) error { return b.out.putJSON(kindTopic, t) }

// Partition starts a partition. Chunks up to x.End must follow.
func (b *Builder) Partition(x peer.Extent) error { return b.out.put(kindPartition, x.Encode()) }

// Chunk adds records to the current partition.
func (b *Builder) Chunk(c commitlog.Chunk) error {
	return b.out.put(kindFrames, peer.Frames{Chunk: c}.Encode())
}

// Close ends the archive and flushes it.
func (b *Builder) Close() error { return cmp.Or(b.out.put(kindEnd, nil), b.out.to.Flush()) }
