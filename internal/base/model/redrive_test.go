package model

import (
	"errors"
	"strings"
	"testing"
)

func TestQ8RedriveRejectsStaleAndOversizedSteps(t *testing.T) {
	claim := func(n int) RedriveProgress {
		return RedriveProgress{Next: 1, End: 1000, Claim: &RedriveClaim{Offsets: make([]int64, n)}}
	}
	for name, c := range map[string]struct {
		limit int64
		step  RedriveStep
		want  error
	}{
		"a full window":         {0, RedriveStep{Progress: claim(RedriveWindow)}, nil},
		"past the window":       {0, RedriveStep{Progress: claim(RedriveWindow + 1)}, ErrInvalid},
		"the rest of the limit": {5, RedriveStep{Progress: claim(3)}, nil},
		"past the limit":        {5, RedriveStep{Progress: claim(4)}, ErrConflict},
		"a former leader":       {0, RedriveStep{Partition: 1}, ErrConflict},
		"no such partition":     {0, RedriveStep{Partition: 2}, ErrInvalid},
		"moved without a claim": {0, RedriveStep{Moved: 1}, ErrInvalid},
		"a negative offset":     {0, RedriveStep{Progress: RedriveProgress{Passed: []int64{-1}}}, ErrInvalid},
		"the longest text":      {0, RedriveStep{Failure: strings.Repeat("x", RedriveTextBytesMax)}, nil},
		"too long a text":       {0, RedriveStep{Error: strings.Repeat("x", RedriveTextBytesMax+1)}, ErrInvalid},
	} {
		topic, task := Topic{Partitions: 2}, Redrive{Partitions: []RedriveProgress{{End: 1000}, {End: 1000}}}
		task.ID, task.Limit = NewID(), c.limit
		if err := topic.StartRedrive(task); err != nil || topic.Format() != DataFormat3 {
			t.Fatal(err, topic.Format())
		}
		if err := topic.ActiveRedrive().Apply(RedriveStep{Partition: 1, Progress: claim(2)}, 1); err != nil {
			t.Fatal(err)
		}
		if err := topic.ActiveRedrive().Apply(c.step, 1); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}
