package peer

import (
	"context"
	"errors"
	"reflect"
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
	full := model.Record{Content: model.Content{Key: []byte("k"), Payload: []byte("v")}, AcceptedAt: 5, Incarnation: life1, Source: model.KeySource("once", nil, nil)}
	for field, value := range reflect.ValueOf(full).Fields() {
		if value.IsZero() {
			t.Fatalf("set Record.%s in this test", field.Name)
		}
	}
	numbered := full
	numbered.Source = model.NumberSource(1, 2)
	// The nodes add these themselves, so an older peer may do without them.
	sentByUser := func(r model.Record) model.Record {
		if r.Incarnation = ""; !r.Source.HasKey() {
			r.Source = model.Source{}
		}
		return r
	}
	plain := model.Record{Content: model.Content{Payload: []byte("plain")}}
	for _, recs := range [][]model.Record{{full}, {numbered}, {plain, full, plain}, {plain, numbered, plain}} {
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

// reencodeFormat is the row of op 62 in requestDecoders.
func reencodeFormat(b []byte) (any, []byte, error) {
	c, err := decodeFormat(noderpc.NewDecoder(b))
	return c, []byte{byte(c.Format)}, err
}
