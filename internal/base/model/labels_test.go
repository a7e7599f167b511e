package model

import (
	"fmt"
	"maps"
	"strings"
	"testing"
)

func TestLabelsWithLeavesTheSharedMapAlone(t *testing.T) {
	before := Labels{"a": "1", "b": "2", "c": "3"}
	after := before.With(LabelChange{"a": nil, "b": new(""), "d": new("4"), "absent": nil})
	if !maps.Equal(after, Labels{"b": "", "c": "3", "d": "4"}) || !maps.Equal(before, Labels{"a": "1", "b": "2", "c": "3"}) {
		t.Errorf("%v became %v", before, after)
	}
}

func TestSQS121BoundsOfLabels(t *testing.T) {
	many := Labels{}
	for i := range LabelsMax {
		many[fmt.Sprint(i)] = ""
	}
	long := Labels{"k": strings.Repeat("v", LabelsBytesMax-1)}
	for i, l := range []Labels{many, long} {
		topic := Topic{Labels: l}
		if err := topic.CheckStored(); err != nil || topic.Format() != DataFormat3 || topic.Shown().Labels != nil {
			t.Errorf("case %d at the bound: %v, format %d", i, err, topic.Format())
		}
	}
	more := LabelChange{"x": new("")}
	for i, l := range []Labels{many.With(more), long.With(more), {"": "v"}, {"\xff": ""}, {"k": "\xff"}} {
		if (&Topic{Labels: l}).CheckStored() == nil {
			t.Errorf("bad case %d passes", i)
		}
	}
}
