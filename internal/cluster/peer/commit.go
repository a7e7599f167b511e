package peer

import (
	"context"
	"fmt"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// Committer stores records in the partitions that this node leads; see broker.Broker.Commit. It
// retains the keys and payloads, because the log caches what it wrote.
type Committer interface {
	Commit(ctx context.Context, topic string, partition int, recs []model.Record) (first int64, err error)
	Find(ctx context.Context, topic string, partition int, sources []model.DedupID, since int64) (offsets []int64, err error)
}

// recordBytesMin is the encoded size of a record without key and payload: the key's presence byte,
// the time and the payload length. A key that is present adds lengthBytes.
const (
	recordBytesMin = 1 + 8 + 4
	lengthBytes    = 4
	runBytesMin    = 4 + 4
	runBytesMax    = 4 + 4 + 16
	sourceBytes    = 8 + 8
)

// CommitSize returns the most that a record counts against CommitBytesMax, including its share of
// the optional fields.
func CommitSize(r *model.Record) int {
	n := recordBytesMin + r.Size() + runBytesMax + sourceBytes + lengthBytes
	if r.Key != nil {
		n += lengthBytes
	}
	return n
}

// commitSize is the size of a batch, for CommitBytesMax.
func commitSize(recs []model.Record) int {
	n := 0
	for i := range recs {
		n += CommitSize(&recs[i])
	}
	return n
}

// commitRequest is op 11.
type commitRequest struct {
	topic     string
	partition int
	recs      []model.Record
}

// encode appends the request and returns its shapes, newest first. After the records come their
// incarnations, sources (dedup ids) and attributes, up to the last of these that any record has.
func (r *commitRequest) encode(e *noderpc.Encoder) (fits []shape, err error) {
	e.AppendStr(r.topic)
	if err := e.AppendPartition(r.partition); err != nil {
		return nil, err
	}
	e.AppendU32(uint32(len(r.recs)))
	var named, sourced, keyed, attributed bool
	for i := range r.recs {
		rec := &r.recs[i]
		e.AppendOptBytes(rec.Key)
		e.AppendI64(rec.AcceptedAt)
		e.AppendBytes(rec.Payload)
		named = named || rec.Incarnation != ""
		sourced = sourced || rec.DedupID != model.DedupID{}
		keyed = keyed || rec.DedupID.HasKey()
		attributed = attributed || len(rec.Attrs) > 0
	}
	fits = append(fits, shape{0, len(*e)})
	if named || sourced || attributed {
		appendRuns(e, r.recs)
		fits = append(fits, shape{featureRuns, len(*e)})
	}
	if sourced || attributed {
		for i := range r.recs {
			appendSource(e, r.recs[i].DedupID)
		}
		fits = append(fits, shape{featureSources, len(*e)})
	}
	if attributed {
		for i := range r.recs {
			e.AppendBytes(r.recs[i].Attrs)
		}
		return []shape{{0, len(*e)}}, nil // the format gate keeps out peers that cannot read it
	}
	slices.Reverse(fits)
	if keyed {
		fits = fits[:1] // a release that does not read sources would store a duplicate
	}
	return fits, nil
}

// appendRuns appends the incarnations of recs, run-length encoded.
func appendRuns(e *noderpc.Encoder, recs []model.Record) {
	count := 0
	for i := range recs {
		if i == 0 || recs[i].Incarnation != recs[i-1].Incarnation {
			count++
		}
	}
	e.AppendU32(uint32(count))
	for i := 0; i < len(recs); {
		j := i + 1
		for j < len(recs) && recs[j].Incarnation == recs[i].Incarnation {
			j++
		}
		e.AppendU32(uint32(j - i))
		e.AppendStr(string(recs[i].Incarnation))
		i = j
	}
}

// decodeCommit reads op 11. The contents alias the request body.
func decodeCommit(d *noderpc.Decoder, level model.ReleaseLevel) (r commitRequest, err error) {
	r.topic, r.partition = d.Str(), int(d.I32())
	n := d.Count(recordBytesMin)
	if n > CommitRecordsMax {
		return r, fmt.Errorf("%w: commit of %d records, at most %d", model.ErrInvalid, n, CommitRecordsMax)
	}
	r.recs = make([]model.Record, n)
	for i := range r.recs {
		r.recs[i] = readRecord(d)
	}
	bad := error(nil)
	if supports(level, featureRuns) && d.More() {
		bad = decodeRuns(d, r.recs)
	}
	if supports(level, featureSources) && d.More() {
		for i := range r.recs {
			r.recs[i].DedupID = readSource(d)
		}
		for i, attributed := 0, d.More(); attributed && bad == nil && i < len(r.recs); i++ {
			if r.recs[i].Attrs, err = model.ParseAttributes(d.Bytes()); err != nil {
				return r, err
			}
		}
	}
	if err := d.Done(); err != nil {
		return r, err
	}
	if bad != nil {
		return r, bad
	}
	return r, r.check()
}

func readRecord(d *noderpc.Decoder) (r model.Record) {
	r.Key, r.AcceptedAt, r.Payload = d.OptBytes(), d.I64(), d.Bytes()
	return r
}

// decodeRuns reads the incarnation runs into recs. The runs must cover each record exactly once.
func decodeRuns(d *noderpc.Decoder, recs []model.Record) error {
	var bad error
	at := 0
	for range d.Count(runBytesMin) {
		n, id := int64(d.U32()), d.Bytes()
		if bad != nil || d.Err() != nil {
			continue
		}
		if n == 0 || n > int64(len(recs)-at) {
			bad = fmt.Errorf("%w: a run of %d records, %d left", model.ErrInvalid, n, len(recs)-at)
			continue
		}
		incarnation, err := parseIncarnation(string(id))
		if err != nil {
			bad = err
			continue
		}
		for i := range int(n) {
			recs[at+i].Incarnation = incarnation
		}
		at += int(n)
	}
	if bad == nil && at != len(recs) {
		bad = fmt.Errorf("%w: runs of %d records for %d", model.ErrInvalid, at, len(recs))
	}
	return bad
}

// parseIncarnation parses an incarnation. The empty string means unknown.
func parseIncarnation(s string) (model.Incarnation, error) {
	if s == "" {
		return "", nil
	}
	id, err := model.ParseIncarnation(s)
	if err != nil {
		return "", fmt.Errorf("%w: %w", model.ErrInvalid, err)
	}
	return id, nil
}

// CommitRecordsMax limits the records in one commit, because each uses memory beyond its encoded
// size.
const CommitRecordsMax = 65_536

func (r *commitRequest) check() error {
	if err := topicName(r.topic); err != nil {
		return err
	}
	if r.partition < 0 || len(r.recs) == 0 || len(r.recs) > CommitRecordsMax {
		return fmt.Errorf("%w: commit of %d records to partition %d", model.ErrInvalid, len(r.recs), r.partition)
	}
	return nil
}

// Commit asks the partition leader to store recs and returns the offset of the first record. Unless
// there is only one record, their CommitSize must total at most CommitBytesMax; a larger batch
// fails with ErrTooLarge and is not sent. A leader whose release predates incarnations receives the
// records without them and commits by topic name (NET-3). The errors are those of Committer. After
// an error that is neither a *StatusError nor ErrUnreached, the records may have been stored.
func (c *Client) Commit(ctx context.Context, addr, topic string, partition int, recs []model.Record) (first int64, err error) {
	r := commitRequest{topic: topic, partition: partition, recs: recs}
	if err := r.check(); err != nil {
		return 0, err
	}
	d, err := c.sendCommit(ctx, addr, noderpc.OpCommitProduceBatch, recs, r.encode)
	if err != nil {
		return 0, err
	}
	first = d.I64()
	if err := d.Err(); err != nil {
		return 0, fmt.Errorf("%s at %s: response: %w", noderpc.OpCommitProduceBatch, addr, err)
	}
	return first, nil
}

// sendCommit sends the request that encode makes of recs, and returns the response's body.
func (c *Client) sendCommit(ctx context.Context, addr string, op noderpc.Op, recs []model.Record, encode func(*noderpc.Encoder) ([]shape, error)) (*noderpc.Decoder, error) {
	if n := commitSize(recs); n > CommitBytesMax && len(recs) > 1 {
		return nil, fmt.Errorf("%w: commit of %d records, %d bytes, at most %d", model.ErrTooLarge, len(recs), n, CommitBytesMax)
	}
	e := c.encoder()
	defer c.recycle(e)
	fits, err := encode(e)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, commitBudget)
	defer cancel()
	res, err := accepted(c.sendCompatible(ctx, addr, op, *e, fits))
	return noderpc.NewDecoder(res.Body), err
}

// ServeCommits serves ops 10, 11 and 42.
func (s Server) ServeCommits(c Committer) {
	commit := func(ctx context.Context, r commitRequest) (any, error) {
		cloneRecordData(r.recs)
		first, err := c.Commit(ctx, r.topic, r.partition, r.recs)
		var e noderpc.Encoder
		e.AppendI64(first)
		return e, err
	}
	gate := always(noderpc.GateCommit)
	handle(s, noderpc.OpCommitProduceBatch, gate, atLevel(s.Level, decodeCommit), commit)
	handle(s, noderpc.OpCommitProduce, gate, atLevel(s.Level, decodeCommitOne), commit)
	handle(s, noderpc.OpFind, gate, decodeFind, func(ctx context.Context, r findRequest) (any, error) {
		offsets, err := c.Find(ctx, r.topic, r.partition, r.sources, r.since)
		return encodeOffsets(offsets), err
	})
}

// cloneRecordData copies the content of recs into one new allocation. The request buffer
// is reused while the log's cache still serves these records.
func cloneRecordData(recs []model.Record) {
	size := 0
	for i := range recs {
		size += recs[i].Size()
	}
	all := make([]byte, 0, size)
	for i := range recs {
		recs[i].Content = recs[i].CopyTo(&all)
	}
}

// decodeCommitOne reads op 10: one record. This release sends op 11.
func decodeCommitOne(d *noderpc.Decoder, level model.ReleaseLevel) (r commitRequest, err error) {
	r.topic, r.partition = d.Str(), int(d.I32())
	rec := readRecord(d)
	var id string
	if supports(level, featureRuns) && d.More() {
		id = d.Str()
	}
	if err := d.Done(); err != nil {
		return r, err
	}
	if rec.Incarnation, err = parseIncarnation(id); err != nil {
		return r, err
	}
	r.recs = []model.Record{rec}
	return r, r.check()
}
