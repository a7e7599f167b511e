package noderpc

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

var errTooOld = errors.New("too old")

// marked is a replica that stands still at one index, on a node that reads formats up to reads.
type marked struct {
	index  uint64
	reads  model.DataFormat
	format atomic.Uint32
}

func newMarked(index uint64, format, reads model.DataFormat) *marked {
	m := &marked{index: index, reads: reads}
	m.format.Store(uint32(format))
	return m
}

func (m *marked) Index() uint64                              { return m.index }
func (m *marked) Reach(_ context.Context, index uint64) bool { return index <= m.index }
func (m *marked) Format() model.DataFormat                   { return model.DataFormat(m.format.Load()) }

func (m *marked) MarkFormat(f model.DataFormat) error {
	if f > m.reads {
		return errTooOld
	}
	m.format.Store(uint32(max(f, m.Format())))
	return nil
}

func TestFMT23StampGolden(t *testing.T) {
	for format, want := range map[model.DataFormat]uint64{2: 0x1122, 3: 0x03_00_00_00_00_00_11_22} {
		got := stamp(newMarked(0x1122, format, format))
		if index, err := acceptStamp(newMarked(0, 2, 3), got); got != want || index != 0x1122 || err != nil {
			t.Errorf("format %d: field %x, index %x, %v", format, got, index, err)
		}
	}
}

func TestFMT23DataWaitsForTheMark(t *testing.T) {
	for _, c := range []struct {
		name           string
		op             Op
		client, server *marked
		ranIn          model.DataFormat // the server's mark when the handler ran; 0 = it did not run
		behind         bool
		clientAfter    model.DataFormat
		err            error
	}{
		{"request to a lagging node", OpCopy, newMarked(9, 3, 3), newMarked(1, 2, 3), 3, true, 3, nil},
		{"request to a current node", OpCopy, newMarked(9, 3, 3), newMarked(9, 3, 3), 3, false, 3, nil},
		{"request to a node that cannot be marked", OpCopy, newMarked(9, 3, 3), newMarked(9, 2, 2), 0, false, 3, nil},
		{"response to a lagging node", OpReadCopy, newMarked(1, 2, 3), newMarked(9, 3, 3), 3, false, 3, nil},
		{"response to a node that cannot be marked", OpReadCopy, newMarked(9, 2, 2), newMarked(9, 3, 3), 3, false, 2, errTooOld},
		{"an older joiner gets its response", OpJoinCluster, newMarked(0, 2, 2), newMarked(9, 3, 3), 3, false, 2, nil},
		{"a joiner marks nobody", OpJoinCluster, newMarked(9, 3, 3), newMarked(9, 2, 3), 2, false, 3, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := serve(t, func(o *ServerOptions) { o.Replica = c.server })
			var ranIn atomic.Uint32
			s.Handle(c.op, func(ctx context.Context, body []byte) Response {
				ranIn.Store(uint32(c.server.Format()))
				if Behind(ctx) != c.behind {
					t.Errorf("behind: %t", Behind(ctx))
				}
				return echo(ctx, body)
			}, nil)
			res, err := dialler(t, func(o *ClientOptions) { o.Replica = c.client }).Call(within(t, soon), s.Addr(), c.op, []byte("data"))
			if !errors.Is(err, c.err) || (res.Status == http.StatusServiceUnavailable) != (c.ranIn == 0) || (string(res.Body) == "data") != (c.ranIn != 0 && c.err == nil) {
				t.Errorf("status %d, body %q, %v", res.Status, res.Body, err)
			}
			if got := model.DataFormat(ranIn.Load()); got != c.ranIn || c.client.Format() != c.clientAfter {
				t.Errorf("the handler ran in format %d, and the client is in format %d", got, c.client.Format())
			}
		})
	}
}
