package model

import (
	"encoding/json"
	"testing"
)

func TestID(t *testing.T) {
	a, b := NewID(), NewID()
	if a == b || a.IsZero() || !a.Differs(b) || a.Differs(a) || a.Differs(ID{}) || (ID{}).Differs(a) {
		t.Errorf("%s and %s", a, b)
	}
	for _, id := range []ID{a, {}} {
		text, err := json.Marshal(id)
		if err != nil {
			t.Fatal(err)
		}
		back := b
		if err := json.Unmarshal(text, &back); err != nil || back != id {
			t.Errorf("%s became %s, %v", text, back, err)
		}
	}
	for _, bad := range []string{"00", "0g0102030405060708090a0b0c0d0e0f", a.String() + "00"} {
		var id ID
		if err := id.UnmarshalText([]byte(bad)); err == nil {
			t.Errorf("%q is taken", bad)
		}
	}
}
