package catalog

import (
	"fmt"
	"reflect"

	"github.com/narad-mq/narad/internal/base/model"
)

// RaiseFormat allows every node to write a data format. Each format has an entry type of its own,
// so the gate for entry types holds the format back until every member reads it. The command
// stores nothing: the database records the newest entry type it has applied, and the cluster's
// format follows from that (FMT-20).
type RaiseFormat struct {
	Format model.DataFormat `json:"-"`
}

func (RaiseFormat) apply(*txn) error { return nil }

// formatEntry is the row of the registry that starts a data format.
func formatEntry(f model.DataFormat) entryInfo {
	return entryInfo{
		name: fmt.Sprintf("data format %d", f), command: reflect.TypeFor[RaiseFormat](), format: f,
		decode: func([]byte) (Command, error) { return RaiseFormat{f}, nil },
	}
}

// NewestTypeOf returns the newest entry type that a cluster can use and stay in data format f.
func NewestTypeOf(f model.DataFormat) EntryType {
	if next := TypeOf(RaiseFormat{f + 1}); next != 0 {
		return next - 1
	}
	return NewestType
}

// Format returns the newest data format whose entry type is at most t. A release that applies t
// reads that format, and a cluster that has used t can no longer run a release that does not.
func (t EntryType) Format() model.DataFormat {
	format := model.DataFormat2
	for i := range min(t, NewestType) {
		format = max(format, registry[i+1].format)
	}
	return format
}
