package node

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

func TestDSP10MemberThatHangsIsPassedOver(t *testing.T) {
	var (
		turn  atomic.Uint64
		asked []string
	)
	for try := range 3 {
		ctx, timeIsUp := context.WithCancel(t.Context())
		err := tryMembers(ctx, &turn, []model.Member{{ID: "hangs"}, {ID: "refuses"}, {ID: "takes"}}, func(m model.Member) error {
			switch asked = append(asked, m.ID); m.ID {
			case "hangs":
				timeIsUp()
				return ctx.Err()
			case "refuses":
				return model.ErrNodeDraining
			}
			return nil
		})
		if timeIsUp(); (err == nil) != (try > 0) {
			t.Errorf("try %d: %v", try+1, err)
		}
	}
	if want := []string{"hangs", "refuses", "takes", "takes"}; !slices.Equal(asked, want) {
		t.Errorf("asked %v, want %v", asked, want)
	}
}
