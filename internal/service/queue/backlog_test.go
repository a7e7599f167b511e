package queue

import (
	"context"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/router"
)

// olderLeader stands for a leader that does not know PeekRequest.Replay.
type olderLeader struct{ Router }

func (olderLeader) Peek(_ context.Context, _ *model.TopicView, _ int, _ router.PageCursor, q model.PeekRequest) (router.Page, error) {
	return router.Page{Messages: make([]model.Peeked, q.Limit)}, nil
}

// Read serves a log of 100 messages, of which offset 40 is damaged and offset 50 is large.
func (olderLeader) Read(_ context.Context, _ string, _ int, offset int64) (model.Message, bool, error) {
	switch offset {
	case 40:
		return model.Message{}, false, model.ErrDamaged
	case 50:
		return model.Message{Offset: offset, Content: model.Content{Payload: make([]byte, model.PeekBytesMax)}}, true, nil
	}
	return model.Message{Offset: offset, Content: model.Content{Payload: []byte("x")}}, offset < 100, nil
}

func TestR9BatchFromAnOlderLeader(t *testing.T) {
	b := Browser{olderLeader{}, &model.TopicView{}, capShare{cap: &identityCap{}}}
	for _, tc := range []struct {
		from        int64
		limit, want int
	}{{0, 1000, singleReadsMax}, {0, 3, 3}, {35, 100, 5}, {40, 100, 0}, {48, 100, 2}, {50, 100, 1}, {98, 100, 2}, {100, 100, 0}} {
		got, err := b.Replay(t.Context(), router.PageCursor{Offset: tc.from}, tc.limit)
		if len(got) != tc.want || (err != nil) != (tc.from == 40) {
			t.Errorf("from %d: %d messages, want %d; %v", tc.from, len(got), tc.want, err)
		}
		for i, m := range got {
			if m.Offset != tc.from+int64(i) {
				t.Errorf("from %d: message %d has offset %d", tc.from, i, m.Offset)
			}
		}
	}
}
