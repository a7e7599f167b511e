package position

import (
	"reflect"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

func TestEncodeSpansSeveralPages(t *testing.T) {
	const inc = "0123456789abcdef"
	pos := model.Position{Committed: 4}
	for i := range int64(pageSize) {
		pos.Ahead = append(pos.Ahead, model.Run{Start: 10 + 2*i, End: 11 + 2*i})
	}
	if got := Parse(Encode(pos, inc), inc); !reflect.DeepEqual(got, pos) {
		t.Errorf("got offset %d with %d runs, want %d with %d", got.Committed, len(got.Ahead), pos.Committed, len(pos.Ahead))
	}
}
