package model

import "testing"

// Sources of idempotency keys are stored: they stay as they are.
func TestKeySource(t *testing.T) {
	a, b := KeySource("order 17", &Content{Key: []byte("ab"), Payload: []byte("c")}), KeySource("order 17", &Content{Key: []byte("a"), Payload: []byte("bc")})
	if a == b || a.Name() != b.Name() || !a.HasKey() || a.Name() == KeySource("order 18", &Content{}).Name() {
		t.Errorf("%+v, %+v", a, b)
	}
	if want := (Source{Origin: 0x8bcc920e3938c1b8, Seq: 0x6e3483fc5276d521}); a != want {
		t.Errorf("%#v", a)
	}
	if s := NumberSource(1<<63|5, 7); s.HasKey() || s != (Source{5, 7}) {
		t.Errorf("%+v", s)
	}
}
