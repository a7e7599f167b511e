package identity

import (
	"bytes"
	"encoding/hex"
	"errors"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// A directory gets one identity for good; that of another node is refused with both names.
func TestDirectoryHasOneIdentity(t *testing.T) {
	fsys := disktest.NewSim(1)
	if err := fsys.Mkdir("data"); err != nil {
		t.Fatal(err)
	}
	made, err := Open(fsys, "data", "n1")
	if err != nil || made.Instance.IsZero() || !made.Cluster.IsZero() {
		t.Fatalf("%+v, %v", made, err)
	}
	made.Cluster, made.Addr = model.NewID(), "host:7942"
	if err := made.Save(fsys, "data"); err != nil {
		t.Fatal(err)
	}
	if again, err := Open(fsys, "data", "n1"); err != nil || again != made {
		t.Errorf("came back as %+v, %v; want %+v", again, err, made)
	}
	before, _ := fsys.Dump("data/identity")
	if _, err := Open(fsys, "data", "n2"); err == nil || !strings.Contains(err.Error(), `"n1"`) || !strings.Contains(err.Error(), `"n2"`) {
		t.Errorf("another node's directory: %v", err)
	}
	if after, _ := fsys.Dump("data/identity"); !bytes.Equal(before, after) {
		t.Error("a refusal has written to it")
	}
	if err := fsys.Corrupt("data/identity", func(b []byte) []byte { b[20] ^= 1; return b }); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(fsys, "data", "n1"); !errors.Is(err, model.ErrCorrupt) {
		t.Errorf("a damaged identity: %v", err)
	}
	for _, bad := range []Identity{{}, {Node: strings.Repeat("n", nodeMax+1)}, {Node: "n", Addr: strings.Repeat("a", addrMax+1)}} {
		if err := bad.Save(fsys, "data"); !errors.Is(err, model.ErrInvalid) {
			t.Errorf("%d and %d bytes: %v", len(bad.Node), len(bad.Addr), err)
		}
	}
}

// At the bounds of both texts the file is as long as it may be, and reads back.
func TestLongestIdentity(t *testing.T) {
	id := Identity{Instance: model.ID{1}, Node: strings.Repeat("n", nodeMax), Addr: strings.Repeat("a", addrMax)}
	b, err := id.encode()
	if err != nil || len(b) != fileMax {
		t.Fatalf("%d bytes, %v", len(b), err)
	}
	if back, err := decode(b); err != nil || back != id {
		t.Errorf("%+v, %v", back, err)
	}
}

func TestGoldenVector(t *testing.T) {
	id := Identity{Cluster: model.ID{0xc1, 15: 1}, Instance: model.ID{0x15, 15: 2}, Node: "n1", Addr: "h:1"}
	const want = "4e524944" + "01" + "c1000000000000000000000000000001" + "15000000000000000000000000000002" +
		"02" + "6e31" + "0003" + "683a31" + "155a8039"
	b, err := id.encode()
	if got := hex.EncodeToString(b); err != nil || got != want {
		t.Errorf("encodes as %s, %v; want %s", got, err, want)
	}
}

func FuzzDecode(f *testing.F) {
	for _, id := range []Identity{{Node: "n1"}, {Cluster: model.ID{1}, Instance: model.ID{2}, Node: "n", Addr: "host:7942"}} {
		b, err := id.encode()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
		f.Add(b[:len(b)-5])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, in := range [][]byte{b, resummed(b)} {
			id, err := decode(in)
			if err != nil {
				continue
			}
			if again, err := id.encode(); err != nil || !bytes.Equal(again, in) {
				t.Fatalf("%x became %+v, which is %x, %v", in, id, again, err)
			}
		}
	})
}

// resummed has the checksum its bytes want, so that the lengths behind it are met.
func resummed(b []byte) []byte {
	if len(b) < sumSize {
		return b
	}
	body := bytes.Clone(b[:len(b)-sumSize])
	n := sum(body)
	return append(body, byte(n>>24), byte(n>>16), byte(n>>8), byte(n))
}
