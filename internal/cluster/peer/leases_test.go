package peer

import (
	"errors"
	"slices"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

func TestLeasesOfOneRequestAreBounded(t *testing.T) {
	for n, want := range map[int]error{model.StreamWindowMax: nil, model.StreamWindowMax + 1: model.ErrInvalid} {
		var e noderpc.Encoder
		leasesMessage{topic: "t", handles: make([]model.Handle, n)}.encode(&e)
		if _, err := decodeLeases(noderpc.NewDecoder(e)); !errors.Is(err, want) {
			t.Errorf("%d handles: %v, want %v", n, err, want)
		}
	}
}

const leaseStatesGolden = "\x00\x00\x00\x04\x00\x01\x02\x09"

func TestLeaseStatesGolden(t *testing.T) {
	got, err := decodeLeaseStates(noderpc.NewDecoder([]byte(leaseStatesGolden)), 4)
	if want := []model.LeaseState{model.LeaseUnknown, model.LeaseLive, model.LeaseEnded, model.LeaseUnknown}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
}

func FuzzLeaseStates(f *testing.F) {
	f.Add([]byte(leaseStatesGolden), uint8(4))
	f.Add([]byte(leaseStatesGolden), uint8(3))
	f.Fuzz(func(t *testing.T, body []byte, n uint8) {
		if got, err := decodeLeaseStates(noderpc.NewDecoder(body), int(n)); err == nil && len(got) != int(n) {
			t.Errorf("%d states for %d handles", len(got), n)
		}
	})
}
