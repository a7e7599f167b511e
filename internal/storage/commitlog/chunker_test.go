package commitlog

import (
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

func TestChunkerKeepsGapsAndStartsNewSegments(t *testing.T) {
	const inc, oldest, count = "0123456789abcdef", 1000, 70
	c := NewChunker(inc, 2, oldest, Codec{})
	next, records, bases := int64(oldest), int64(0), map[int64]bool{}
	payload := make([]byte, 1<<20)
	for i := range int64(count) {
		if !c.Add(oldest+2*i+1, &Record{Content: model.Content{Payload: payload}}) && i < count-1 {
			continue
		}
		chunk := c.Chunk()
		n, err := chunk.Check(inc, 2, next)
		if err != nil {
			t.Fatal(err)
		}
		h, _ := chunk.segment(inc, 2)
		next, records, bases[h.base] = chunk.Next, records+n, true
	}
	if records != count || next != oldest+2*count || len(bases) != 2 || !bases[oldest] {
		t.Errorf("%d records up to offset %d in the segments %v", records, next, bases)
	}
}
