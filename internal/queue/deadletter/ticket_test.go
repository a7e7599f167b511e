package deadletter

import (
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
)

func target(id model.Incarnation, partitions int) *model.TopicView {
	return &model.TopicView{Topic: model.Topic{ID: id, Partitions: partitions}}
}

func TestQ5TicketKeepsItsPartitionOnlyForItsTarget(t *testing.T) {
	const id, other = "00000000000000a1", "00000000000000a2"
	for _, m := range []model.Message{{Partition: 5}, {Content: model.Content{Key: []byte("k")}}} {
		want := 2
		if m.Key != nil {
			want = model.KeyPartition(m.Key, 3)
		}
		ticket := newTicket(&m, target(id, 3))
		for partitions := 3; partitions < 9; partitions++ {
			if p, ok := partitionOf(ticket, target(id, partitions)); !ok || p != want {
				t.Errorf("with %d partitions: %d, %t; want %d", partitions, p, ok, want)
			}
		}
		if _, ok := partitionOf(ticket, target(other, 3)); ok {
			t.Error("a ticket is valid for a recreated target")
		}
	}
}

// Tickets are stored, and a later release must find the letters of an earlier one.
func TestQ5GoldenTicketAndDedupID(t *testing.T) {
	const ticket = 0xabcdef737e700002
	if p, ok := partitionOf(ticket, target("00000000000000a1", 3)); !ok || p != 2 {
		t.Errorf("partition %d, %t", p, ok)
	}
	got := dedupID("00000000000000b1", 1, &lease.Entry{Offset: 7, DiedAt: 1_700_000_000_000, Ticket: ticket})
	if want := (model.DedupID{Origin: 0x28cd50214aa66e07, Seq: 7}); got != want {
		t.Errorf("dedup id %#x, want %#x", got, want)
	}
}

func FuzzTicket(f *testing.F) {
	f.Add(uint64(0), uint8(0))
	f.Add(uint64(0xabcdef737e700002), uint8(1))
	f.Fuzz(func(t *testing.T, ticket uint64, partitions uint8) {
		if p, ok := partitionOf(ticket, target("00000000000000a1", int(partitions))); ok && (p < 0 || p >= int(partitions)) {
			t.Errorf("partition %d of %d", p, partitions)
		}
	})
}
