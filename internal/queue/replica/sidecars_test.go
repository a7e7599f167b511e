package replica

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/storage/deliveries"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// nacked returns n entries with reasons that do not compress.
func nacked(n, reasonBytes int) (entries []lease.Entry) {
	rng := rand.New(rand.NewPCG(1, 1))
	reason := make([]byte, reasonBytes)
	for i := range n {
		for j := range reason {
			reason[j] = byte('!' + rng.IntN(90))
		}
		entries = append(entries, lease.Entry{Offset: int64(i), Count: 1, Reason: string(reason)})
	}
	return entries
}

func (p *pair) wantEntries(fsys disk.FS, want []lease.Entry) {
	p.t.Helper()
	if st, err := deliveries.Load(fsys, partDir, life, model.NoPosition()); err != nil || !slices.Equal(st.Entries, want) {
		p.t.Errorf("the follower has %d entries, want %d: %v", len(st.Entries), len(want), err)
	}
}

func TestQ1DeliveryStateOfAnySizeIsReplicatedByWhatChanged(t *testing.T) {
	inBubble(t, []string{"a", "b"}, []string{"a", "b"}, func(p *pair) {
		far, sent := disktest.NewSim(2), 0
		p.join("b", far, 0)
		p.hear = func(_ string, s *peer.AppendRequest) error {
			for _, f := range s.Files {
				sent += len(f.Data)
			}
			return nil
		}
		p.lead()
		p.commit(1)
		w, entries := deliveries.Writer{FS: p.sim, Dir: partDir, Incarnation: life}, nacked(30_000, 256)
		_, err := w.Replace(entries)
		p.must(errors.Join(err, p.leader.Flush(p.t.Context())))
		if p.wantEntries(far, entries); sent <= fileBytesMax {
			t.Errorf("only %d bytes were sent", sent)
		}
		sent, entries[9].Count = 0, 2
		w.Append(entries[9:10])
		p.must(p.leader.Flush(p.t.Context()))
		if p.wantEntries(far.Crash(1), entries); sent > 400 {
			t.Errorf("%d bytes were sent for one change", sent)
		}
	})
}

func TestQ1OlderFollowerGetsNoDeliveryStateUntilItIsUpgraded(t *testing.T) {
	inBubble(t, []string{"a", "b"}, []string{"a", "b"}, func(p *pair) {
		far := disktest.NewSim(2)
		p.join("b", far, 0)
		p.older = true
		p.lead()
		p.commit(1)
		w, entries := deliveries.Writer{FS: p.sim, Dir: partDir, Incarnation: life}, nacked(3, 0)
		_, err := w.Replace(entries)
		p.must(errors.Join(err, p.leader.Flush(p.t.Context())))
		pass(5 * time.Second)
		p.wantEntries(far, nil)
		p.older = false
		p.commit(1)
		pass(5 * time.Second)
		p.wantEntries(far, entries)
	})
}

// A snapshot leaves out what the position settles, so it must not arrive alone.
func TestQ1FollowerStoresThePositionBeforeTheDeliveryState(t *testing.T) {
	inBubble(t, []string{"a", "b"}, []string{"a", "b"}, func(p *pair) {
		far := disktest.NewSim(2)
		p.join("b", far, 0)
		p.lead()
		p.commit(1)
		far.Fail(disktest.Rule{Op: disktest.OpSync, Path: "consumer.position*"})
		w := deliveries.Writer{FS: p.sim, Dir: partDir, Incarnation: life}
		_, err := w.Replace(nacked(3, 0))
		p.must(errors.Join(err, disk.WriteFileAtomic(p.sim, path.Join(partDir, "consumer.position"), []byte("acks"))))
		p.leader.SidecarChanged()
		pass(5 * time.Second)
		p.wantEntries(far, nil)
		far.ClearRules()
		pass(30 * time.Second)
		p.wantEntries(far, nacked(3, 0))
	})
}

func TestRS10SidecarPastALimitIsAnError(t *testing.T) {
	for _, c := range []struct{ files, size, want int }{
		{1, fileBytesMax, 1}, {1, fileBytesMax + 1, 0}, {2, fileBytesMax/2 + 1, 1}, {filesMax, 1, filesMax}, {filesMax + 1, 1, filesMax},
	} {
		sim := disktest.NewSim(1)
		err := disk.MkdirDurable(sim, partDir)
		for i := range c.files {
			err = errors.Join(err, disk.WriteFileAtomic(sim, fmt.Sprintf("%s/%d.position", partDir, i), make([]byte, c.size)))
		}
		got, readErr := ReadSidecars(sim, partDir)
		if err != nil || len(got) != c.want || errors.Is(readErr, errSidecarUnreadable) != (c.want < c.files) {
			t.Errorf("%+v: %d files, %v, %v", c, len(got), err, readErr)
		}
	}
}

var sampleTransfer = transferState{Epoch: 6, Queue: &lease.State{
	Position: model.Position{Committed: 1, Ahead: []model.Run{{Start: 3, End: 4}}}, Next: 6, At: 7,
	Leases:  []lease.Held{{Offset: 2, Nonce: 99, Count: 2, Left: time.Second, FirstAt: 5, LengthMS: 8, Marks: model.DiesLate}},
	Waiting: []lease.Waiting{{Run: model.Run{Start: 4, End: 6}, Count: 1}},
	Entries: []lease.Entry{{Offset: 4, Count: 1, FirstAt: 2, NotBefore: 3, Nacks: 4, Marks: 1, Cause: model.DiedExpired, DiedAt: 5, Ticket: 6, Reason: "r"}},
}}

const goldenTransfer = "4e484f3251b19ee0b905d82f7f0301010d7472616e73666572537461746501ff80000102010545706f63680106000105517565756501ff8200000057ff81030101050d29e8820001060108506f736974696f6e01ff840001044e65787401040001064c656173657301ff8c00010757616974696e6701ff90000107456e747269011a109400010241012d1800002fff8303013a4b00f03d020109436f6d6d69747465640104000105416865616401ff880000001aff870201010b5b5d6d6f64656c2e52756e01ff880001ff86000023ff850301010305130086014601ae00720167100103456e64056f241bff8b0201010c5b5d6c01a5102e48656c6405a928ff8a00005dff89030101040914288a00010701064f66667365054214054e6f6e6365014c1005436f756e05140c044c656605091807466972737441051520084c656e6774684d532542404d61726b7301060000001eff8f0201010f117a2e190120ff8e000028ff8d03013d30008e01c1000305df00861d7420000024ff930201011531011c44656c69766572792dc238940001ff920000ff89ff910301010d3a1e000c9200010a32d50015cb2ec20020094e6f744265666f7209ef084e616305c319cd180105436175736501e110064469656409f918065469636b6574051654526561736f6e010c0000004fff8001060101010201014134440000010c0101010401ffc6010401fc773594019434080101000101010108010c000102010b6008010201040106010401010103010a010601017200010e0000"

func TestRS9TransferStateInBothForms(t *testing.T) {
	stored, _ := hex.DecodeString(goldenTransfer)
	compact, _, _ := sampleTransfer.encode(false, handOverMax)
	older, _, _ := sampleTransfer.encode(true, handOverMax)
	for _, b := range [][]byte{stored, compact, older} {
		if got, ok := decodeTransferState(b); !ok || !reflect.DeepEqual(got, sampleTransfer) {
			t.Errorf("got %+v, %t; written: %x", got.Queue, ok, compact)
		}
	}
	if !json.Valid(older) {
		t.Errorf("an older release cannot read %q", older)
	}
	for i := range compact {
		damaged := slices.Clone(compact)
		damaged[i] ^= 4
		if _, ok := decodeTransferState(damaged); ok {
			t.Fatalf("damage in byte %d was not noticed", i)
		}
	}
}

func TestRS9TransferShortensReasonsToKeepLeases(t *testing.T) {
	state := transferState{Queue: &lease.State{Leases: sampleTransfer.Queue.Leases, Entries: nacked(1000, 256)}}
	whole, _, _ := state.encode(false, handOverMax)
	for room, reason := range map[int]int{len(whole): 256, len(whole) - 1: 64, 20_000: 0, 100: -1} {
		b, fits, err := state.encode(false, room)
		got, _ := decodeTransferState(b)
		if err != nil || fits != (reason >= 0) || fits && (len(got.Queue.Leases) != 1 || len(got.Queue.Entries[999].Reason) != reason) {
			t.Errorf("room %d: %d bytes, fits: %t, %v", room, len(b), fits, err)
		}
	}
	if len(state.Queue.Entries[0].Reason) != 256 {
		t.Error("the caller's state was changed")
	}
}

func FuzzTransferState(f *testing.F) {
	for _, older := range []bool{false, true} {
		b, _, _ := sampleTransfer.encode(older, handOverMax)
		f.Add(b)
	}
	f.Fuzz(func(_ *testing.T, b []byte) {
		body := b[min(len(b), 8):]
		sum := disk.CRC32C(0, body)
		intact := append([]byte(handOverMagic), byte(sum>>24), byte(sum>>16), byte(sum>>8), byte(sum))
		decodeTransferState(b)
		decodeTransferState(append(intact, body...))
	})
}

// BenchmarkTransferState measures the CPU work of a leadership transfer on both nodes, for 120,000 messages that are
// leased or wait for a retry.
func BenchmarkTransferState(b *testing.B) {
	const n = 120_000
	for _, op := range []string{"leased", "waiting"} {
		b.Run(op, func(b *testing.B) {
			caps, nonces := lease.Caps{MaxInFlight: n, MaxAckedAhead: 2 * n, Visibility: time.Hour}, lease.NewNonces([32]byte{})
			table := lease.New(caps, model.NoPosition(), nonces)
			table.SetWall(0, 1_767_225_600_000)
			for range n {
				if l := table.Reserve(nil, 0, n, 1)[0]; op == "waiting" {
					table.Settle(0, model.Settlement{Handle: model.Handle{Offset: l.Offset, Nonce: l.Nonce}, Op: model.Nack,
						Timed: true, After: time.Hour, Reason: fmt.Sprint("smtp: connection timed out while sending order ", l.Nonce)})
				}
			}
			for b.Loop() {
				state := table.State(1)
				file, fits, _ := transferState{Queue: &state}.encode(false, handOverMax)
				got, _ := decodeTransferState(file)
				if _, resumed := lease.Resume(caps, *got.Queue, 1, nonces); !fits || !resumed {
					b.Fatalf("fits: %t, resumed: %t", fits, resumed)
				}
				b.ReportMetric(float64(len(file)), "bytes")
			}
		})
	}
}
