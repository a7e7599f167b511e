package peer

import (
	"context"
	"encoding/hex"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

func TestALeaderRejectsAFormatThatItDoesNotKnow(t *testing.T) {
	older, newer, c := newNode(t), newNode(t), newCaller(t, model.LevelNewest)
	older.Ready() // without the operation
	Server{RPC: newer}.ServeFormat(func(context.Context, catalog.Command) error {
		t.Error("it was proposed")
		return nil
	})
	for _, addr := range []string{older.Addr(), newer.Addr()} {
		if err := c.RaiseFormat(t.Context(), addr, model.NewestDataFormat+1); !errors.Is(err, ErrUnsupported) {
			t.Errorf("got %v", err)
		}
	}
	if got, err := decodeFormat(noderpc.NewDecoder([]byte{3})); got.Format != 3 || err != nil {
		t.Errorf("03 decodes to %+v, %v", got, err)
	}
}

// A new field of model.Record fails this test until every shape of a commit carries it. For a
// record that has the field set, commitRequest.encode has to leave out the shapes that end before it.
func TestFMT26NoFallbackCutsOffUserData(t *testing.T) {
	full := model.Record{Content: model.Content{Key: []byte("k"), Payload: []byte("v")}, AcceptedAt: 5, Incarnation: life1, DedupID: model.KeyDedupID("once", &model.Content{})}
	attributed := full
	attributed.Attrs = attributed.Attrs.With(model.TagHeaders, []byte("a"))
	for _, field := range reflect.VisibleFields(reflect.TypeOf(attributed)) {
		if reflect.ValueOf(attributed).FieldByIndex(field.Index).IsZero() {
			t.Fatalf("set Record.%s in this test", field.Name)
		}
	}
	onlyAttributed := model.Record{Content: attributed.Content}
	numbered := full
	numbered.DedupID = model.SequenceDedupID(1, 2)
	// The nodes add these themselves, so an older peer may do without them.
	sentByUser := func(r model.Record) model.Record {
		if r.Incarnation = ""; !r.DedupID.HasKey() {
			r.DedupID = model.DedupID{}
		}
		return r
	}
	plain := model.Record{Content: model.Content{Payload: []byte("plain")}}
	for _, recs := range [][]model.Record{{full}, {numbered}, {plain, full, plain}, {plain, numbered, plain}, {attributed}, {plain, onlyAttributed, plain}} {
		var e noderpc.Encoder
		shapes, err := (&commitRequest{topic: "t", recs: recs}).encode(&e)
		if err != nil || len(shapes) == 0 {
			t.Fatalf("%d shapes, %v", len(shapes), err)
		}
		for _, s := range shapes {
			got, err := decodeCommit(noderpc.NewDecoder(e[:s.end]), model.LevelNewest)
			if err != nil || len(got.recs) != len(recs) {
				t.Fatalf("shape %d: %d records, %v", s.needs, len(got.recs), err)
			}
			for i, want := range recs {
				if !reflect.DeepEqual(sentByUser(got.recs[i]), sentByUser(want)) {
					t.Errorf("shape %d turns %+v into %+v", s.needs, want, got.recs[i])
				}
			}
		}
	}
}

func TestAttributesInCommitsAndDeliveries(t *testing.T) {
	for attrs, wantErr := range map[string]error{"\x02\x02hi": nil, "\x02\x03hi": model.ErrCorrupt, "\xf9\x02hi": model.ErrFormatVersion} {
		content := model.Content{Payload: []byte("p"), Attrs: model.Attributes(attrs)}
		field := "00000004" + hex.EncodeToString(content.Attrs)

		var e noderpc.Encoder
		recs := []model.Record{{Content: content}}
		_, _ = (&commitRequest{topic: "t", recs: recs}).encode(&e)
		want := "0000000174" + "00000000" + "00000001" + "00" + "0000000000000000" + "0000000170" +
			"00000001" + "00000001" + "00000000" + "00000000000000000000000000000000" + field
		commit, err := decodeCommit(noderpc.NewDecoder(e), model.LevelNewest)
		if got := hex.EncodeToString(e); got != want || !errors.Is(err, wantErr) || err == nil && !reflect.DeepEqual(commit.recs, recs) {
			t.Errorf("commit %s, want %s, decodes to %+v, %v", got, want, commit.recs, err)
		}

		ds := []model.Delivery{{Message: model.Message{Topic: "t", Content: content}, Count: 1}}
		res, _ := deliver(ds)
		want = "00000001" + "00000000" + strings.Repeat("0000000000000000", 3) + "80000001" + "00" + "0000000170" + field
		delivered, err := decodeDeliveries(noderpc.NewDecoder(res.Body), "t")
		if got := hex.EncodeToString(res.Body); got != want || !errors.Is(err, wantErr) || err == nil && !reflect.DeepEqual(delivered, ds) {
			t.Errorf("deliveries %s, want %s, decode to %+v, %v", got, want, delivered, err)
		}
	}
}

// reencodeFormat is the row of op 62 in requestDecoders.
func reencodeFormat(b []byte) (any, []byte, error) {
	c, err := decodeFormat(noderpc.NewDecoder(b))
	return c, []byte{byte(c.Format)}, err
}
