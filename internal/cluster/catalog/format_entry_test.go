package catalog

import (
	"math"
	"reflect"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

// A release that reads a format without an entry type could never start writing it, and one with
// the entry type alone would let others write what it cannot read.
func TestFMT20EachFormatHasOneEntryType(t *testing.T) {
	format := model.DataFormat2
	for n := EntryType(0); n <= NewestType; n++ {
		if f := registry[n].format; f != 0 {
			if format++; f != format || TypeOf(RaiseFormat{f}) != n {
				t.Errorf("entry type %d starts format %d, want format %d", n, f, format)
			}
		}
		if n.Format() != format {
			t.Errorf("entry type %d means format %d, want %d", n, n.Format(), format)
		}
	}
	if format != model.NewestDataFormat || EntryType(math.MaxUint8).Format() != format {
		t.Errorf("the entry types end at format %d, and this release reads %d", format, model.NewestDataFormat)
	}
	for _, f := range []model.DataFormat{0, model.DataFormat2, model.NewestDataFormat + 1} {
		if n := TypeOf(RaiseFormat{f}); n != 0 {
			t.Errorf("format %d has entry type %d", f, n)
		}
	}
}

func TestAFormatEntryTakesItsFormatFromItsType(t *testing.T) {
	e := formatEntry(7)
	c, err := e.decode([]byte(`{"Format":9}`))
	if err != nil || c != (RaiseFormat{7}) || e.command != reflect.TypeOf(c) || e.name != "data format 7" {
		t.Errorf("%q decodes to %+v, %v", e.name, c, err)
	}
}
