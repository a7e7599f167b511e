package model

import "testing"

// Sources of idempotency keys are stored: they stay as they are.
func TestKeySource(t *testing.T) {
	a, b := KeyDedupID("order 17", &Content{Key: []byte("ab"), Payload: []byte("c")}), KeyDedupID("order 17", &Content{Key: []byte("a"), Payload: []byte("bc")})
	if a == b || a.Name() != b.Name() || !a.HasKey() || a.Name() == KeyDedupID("order 18", &Content{}).Name() {
		t.Errorf("%+v, %+v", a, b)
	}
	if want := (DedupID{Origin: 0x8bcc920e3938c1b8, Seq: 0x6e3483fc5276d521}); a != want {
		t.Errorf("%#v", a)
	}
	if s := SequenceDedupID(1<<63|5, 7); s.HasKey() || s != (DedupID{5, 7}) {
		t.Errorf("%+v", s)
	}
}
