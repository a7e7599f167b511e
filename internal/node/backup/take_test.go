package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/schedule"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// stage is a cluster in which something happens at an exact read of a backup. Topic a is the
// parent of b, n1 owns both, and n2 leaves.
type stage struct {
	*Service
	mu      sync.Mutex // orders a read that was given up before the next
	members []model.Member
	all     catalog.Contents
	reads   []string
	at      map[string]func(*stage) error
	format  model.DataFormat
	anew    uint64       // pages at which a WAL overtakes its reader
	oldest  int64        // of the logs
	end     int64        // of the logs
	cursor  int64        // of b
	history peer.History // of the logs
	volume  model.ID     // of the WALs

	scheduled map[string]int64 // by topic, the start of its schedule, if it has one

	index   map[string]uint64 // of the members' metadata
	reaches uint64            // how far that of the sending node can come
}

func newStage() *stage {
	s := &stage{members: []model.Member{{ID: "n1"}, {ID: "n2", Draining: true}}, anew: 1, end: 1}
	s.all.Topics = []catalog.TopicContents{
		{Topic: model.Topic{Name: "a", ID: model.NewIncarnation(), Partitions: 1, Children: []string{"b"}}},
		{Topic: model.Topic{Name: "b", ID: model.NewIncarnation(), Partitions: 1, Parent: "a", AttachEpoch: "e"}},
	}
	s.Service = New(Options{
		Format:   func() model.DataFormat { return max(s.format, model.DataFormat2) },
		Metadata: s, Clock: clock.Real(), Logger: quiet, Cluster: func() (model.ID, error) { return model.NewID(), nil },
		Source: func(m model.Member) peer.BackupSource { return member{s, m.ID} },
	})
	return s
}

func (s *stage) read(what string) error {
	s.mu.Lock()
	s.reads = append(s.reads, what)
	do := s.at[what]
	s.mu.Unlock()
	if do != nil {
		return do(s)
	}
	return nil
}

func (s *stage) Members() []model.Member                    { return slices.Clone(s.members) }
func (s *stage) Reach(_ context.Context, index uint64) bool { return index <= s.reaches }

func (s *stage) Contents() (catalog.Contents, []string, error) {
	return catalog.Contents{Topics: slices.Clone(s.all.Topics)}, nil, s.read("metadata")
}

func (s *stage) Topic(name string) (*model.TopicView, bool) {
	return &model.TopicView{Topic: s.all.Topics[name[0]-'a'].Topic, Owners: []string{"n1"}}, true
}

type member struct {
	*stage
	id string
}

func (m member) Backlog(_ context.Context, from uint64) (peer.Backlog, error) {
	if from == pastAnyWAL {
		return peer.Backlog{Index: m.index[m.id]}, m.read("index " + m.id)
	}
	page := peer.Backlog{Records: [][]byte{[]byte(record)}, Next: from + 1, End: from + 2, Anew: from < m.anew, Volume: m.volume}
	return page, m.read("wal " + m.id)
}

func (m member) Extent(_ context.Context, r peer.LogRange) (peer.Extent, error) {
	m.mu.Lock()
	position := peer.Sidecar{Name: "consumer.position", Data: fmt.Appendf(nil, "%s at read %d.", r.Topic, len(m.reads))}
	m.mu.Unlock()
	cursor := peer.Sidecar{Name: "fanout-b.offset", Data: fmt.Appendf(nil, `{"epoch":"e","next_offset":%d}`, m.cursor)}
	x := peer.Extent{Oldest: m.oldest, End: m.end, Files: []peer.Sidecar{position, cursor}, History: m.history}
	if offset, ok := m.scheduled[r.Topic]; ok {
		start := schedule.EncodeStart(offset)
		x.Files = append(x.Files, peer.Sidecar{Name: schedule.StartFile, Data: start[:]})
	}
	return x, m.read("extent " + r.Topic)
}

func (m member) Frames(_ context.Context, r peer.LogRange) (peer.Frames, error) {
	err := m.read("frames " + r.Topic)
	if r.From < m.oldest {
		return peer.Frames{Chunk: commitlog.Chunk{Next: min(m.oldest, r.Until)}, Expired: true, History: m.history}, err
	}
	return peer.Frames{Chunk: commitlog.Chunk{Next: r.Until}, History: m.history}, err
}

func TestBAK2AllIsReadBeforeThePlaceItMovesTo(t *testing.T) {
	s := newStage()
	var archive strings.Builder
	_, err := s.Take(t.Context(), &archive, nil)
	const want = "index n1, index n2, metadata, extent a, extent b, wal n2, wal n2, wal n1, wal n1, metadata, extent b, extent a, frames a, frames b"
	if got := strings.Join(s.reads, ", "); err != nil || got != want {
		t.Errorf("read %s, %v\nwant %s", got, err, want)
	}
	if !strings.Contains(archive.String(), "a at read 3.") {
		t.Error("the position is not the one from before the WALs were read")
	}
}

func TestBAK3WhatHappensDuringABackup(t *testing.T) {
	down := func(*stage) error { return errors.New("down") }
	purge := func(s *stage) error { s.cursor, s.oldest = 1, 1; return nil }
	recreate := func(i int) func(*stage) error {
		return func(s *stage) error { s.all.Topics[i].ID = model.NewIncarnation(); return model.ErrTopicChanged }
	}
	for _, c := range []struct {
		at   string
		do   func(*stage) error
		want string
	}{
		{"frames a", func(s *stage) error { s.at = nil; return down(s) }, "2 topics, 4 accepted"},
		{"frames b", func(s *stage) error { s.format = model.DataFormat3; return nil }, "moved to data format 3"},
		{"frames a", down, "cannot read a/0 from member n1: down"},
		{"wal n1", down, "--without n1"},
		{"frames b", recreate(1), "1 topics"},
		{"extent b", recreate(1), "1 topics"},
		{"frames a", recreate(0), "its children may lack messages"},
		{"wal n1", purge, "1 messages from a/0 meanwhile that its child b may lack"},
		{"wal n1", func(s *stage) error { s.end = 0; return nil }, "b/0 ended at offset 1 when the backup began, and now at 0"},
		{"frames a", purge, "its child b may lack"},
		{"metadata", func(s *stage) error { s.cursor, s.at["frames a"] = 1, purge; return nil }, "2 topics"}, // b had it before
		{"metadata", func(s *stage) error { s.oldest = 1; return nil }, "2 topics"},                          // the original has lost it
		{"wal n1", func(s *stage) error { s.members[0].Draining = true; return nil }, "joined or left"},
		{"metadata", func(s *stage) error { s.anew = restartsMax; return nil }, "34 accepted"},
		{"metadata", func(s *stage) error { s.anew = restartsMax + 1; return nil }, "faster link"},
		{"metadata", func(s *stage) error { _, err := s.Take(t.Context(), io.Discard, nil); return err }, "another backup"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newStage()
			s.at = map[string]func(*stage) error{c.at: c.do}
			var archive bytes.Buffer
			digest, failed := s.Take(t.Context(), &archive, nil)
			sum, err := verify(t, archive.Bytes())
			got := fmt.Sprintf("%d topics, %d accepted", sum.Topics, sum.Accepted)
			if err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, c.want) || digest != sum.Digest || (failed == nil) != (err == nil) {
				t.Errorf("at %s: %s (%v), want %s", c.at, got, failed, c.want)
			}
		})
	}
}

func TestFMT25ABackupNeedsOnlyTheFormatOfItsCluster(t *testing.T) {
	for format, want := range map[model.DataFormat]catalog.EntryType{model.DataFormat2: 43, model.NewestDataFormat: catalog.NewestType} {
		s := newStage()
		s.format = format
		var archive bytes.Buffer
		_, failed := s.Take(t.Context(), &archive, nil)
		if sum, err := verify(t, archive.Bytes()); failed != nil || err != nil || sum.EntryTypes != want {
			t.Errorf("format %d: entry types up to %d, want %d: %v, %v", format, sum.EntryTypes, want, failed, err)
		}
	}
}

func TestBK2ADeadMemberIsLeftOutOnlyByName(t *testing.T) {
	s := newStage()
	s.members[1].Status = model.MemberDead
	var archive bytes.Buffer
	if _, err := s.Take(t.Context(), &archive, nil); !errors.Is(err, model.ErrConflict) || archive.Len() > 0 {
		t.Fatalf("%d bytes, %v", archive.Len(), err)
	}
	_, failed := s.Take(t.Context(), &archive, []string{"n2"})
	if sum, err := verify(t, archive.Bytes()); err != nil || len(sum.Without) != 1 || slices.Contains(s.reads, "wal n2") {
		t.Errorf("%+v, %v, %v; read %v", sum, err, failed, s.reads)
	}
}

// A child with a long history takes longer to read than its parent keeps what it has not copied.
func TestBAK2ParentsAreReadFirst(t *testing.T) {
	s := newStage()
	child, parent := &s.all.Topics[0], &s.all.Topics[1]
	child.Parent, child.Children, parent.Parent, parent.Children = "b", nil, "", []string{"a"}
	var archive bytes.Buffer
	_, failed := s.Take(t.Context(), &archive, nil)
	_, err := verify(t, archive.Bytes())
	if got := strings.Join(s.reads, ", "); err != nil || !strings.HasSuffix(got, "extent a, extent b, frames b, frames a") {
		t.Errorf("read %s: %v, %v", got, failed, err)
	}
}

func TestBAK2ArchiveSaysWhatWasPurgedMeanwhile(t *testing.T) {
	for at, want := range map[string]int64{"metadata": 0, "wal n1": 1, "frames b": 1} {
		s := newStage()
		s.cursor, s.at = 1, map[string]func(*stage) error{at: func(s *stage) error { s.oldest = 1; return nil }}
		var archive bytes.Buffer
		_, failed := s.Take(t.Context(), &archive, nil)
		if sum, err := verify(t, archive.Bytes()); err != nil || sum.Removed["b"] != want {
			t.Errorf("purged at %s: %v, want %d of b; %v, %v", at, sum.Removed, want, failed, err)
		}
	}
}

func TestBK2AMemberThatAnswersIsNotLeftOut(t *testing.T) {
	s := newStage()
	if _, err := s.Take(t.Context(), io.Discard, []string{"n2"}); !errors.Is(err, model.ErrConflict) {
		t.Errorf("it answers: %v", err)
	}
	s.at = map[string]func(*stage) error{"wal n2": func(*stage) error { return peer.ErrUnreached }}
	if _, err := s.Take(t.Context(), io.Discard, []string{"n2"}); err != nil {
		t.Errorf("it is down, and not yet dead: %v", err)
	}
}

func TestBAK3ArchiveNamesTopicsThatWereDeletedMeanwhile(t *testing.T) {
	for at, want := range map[string]string{"never": "", "extent a": "b", "wal n1": "b", "frames a": "b"} {
		s, next := newStage(), model.NewIncarnation()
		s.at = map[string]func(*stage) error{at: func(s *stage) error { s.all.Topics[1].ID = next; return nil }}
		var archive bytes.Buffer
		_, failed := s.Take(t.Context(), &archive, nil)
		if sum, err := verify(t, archive.Bytes()); err != nil || strings.Join(sum.Deleted, " ") != want {
			t.Errorf("deleted and made again at %s: %q, want %q; %v, %v", at, sum.Deleted, want, failed, err)
		}
	}
}

func TestBAK3NothingIsTakenForTheLogOrWALThatItReplaced(t *testing.T) {
	first, blank := model.Volume{Node: "n1", Instance: model.ID{1}}, model.Volume{Node: "n1", Instance: model.ID{2}}
	for _, c := range []struct {
		at   string
		do   func(*stage)
		want string // "" = it succeeds
	}{
		{"wal n1", func(s *stage) { s.history.Volume = blank }, "b/0 is no longer the log"},
		{"frames a", func(s *stage) { s.history.Volume = blank }, "a/0 is no longer the log"},
		{"wal n1", func(s *stage) { s.history = peer.History{Recovered: 7} }, "b/0 is no longer the log"},
		{"frames b", func(s *stage) { s.history = peer.History{Recovered: 7} }, "b/0 is no longer the log"},
		{"frames a", func(s *stage) { s.history = peer.History{} }, ""}, // it got a record, to be moved
		{"frames a", func(s *stage) { s.history, s.members[0].Instance = peer.History{}, blank.Instance }, "a/0 is no longer the log"},
		{"wal n2", func(s *stage) { s.volume = blank.Instance }, "member n2 has another volume"},
		{"extent a", func(s *stage) { s.volume, s.members[0].Instance = blank.Instance, blank.Instance }, "member n1 has another volume"},
	} {
		s := newStage()
		s.history.Volume, s.volume, s.members[0].Instance = first, first.Instance, first.Instance
		s.at = map[string]func(*stage) error{c.at: func(s *stage) error { c.do(s); return nil }}
		if _, err := s.Take(t.Context(), io.Discard, nil); (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("at %s: %v, want %q", c.at, err, c.want)
		}
	}
}

func TestBAK3NoPositionIsReadByOlderMetadataThanAMemberHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStage()
		s.index = map[string]uint64{"n2": 7}
		if _, err := s.Take(t.Context(), io.Discard, nil); !errors.Is(err, model.ErrBehind) || slices.Contains(s.reads, "metadata") {
			t.Errorf("while it is behind: %v", err)
		}
		s.reaches = 7
		if _, err := s.Take(t.Context(), io.Discard, nil); err != nil {
			t.Errorf("once it has caught up: %v", err)
		}
	})
}

// The disk of the sending node heeds no context.
func TestBAK3ReadThatHangsEndsTheBackup(t *testing.T) {
	for _, at := range []string{"wal n1", "extent a", "frames a"} {
		for leaves, within := range map[time.Duration]time.Duration{time.Second: time.Second, time.Hour: retryFor + 2*peer.BackupCallMax} {
			synctest.Test(t, func(t *testing.T) {
				s, hang := newStage(), make(chan struct{})
				s.at = map[string]func(*stage) error{at: func(*stage) error { <-hang; return nil }}
				mend := time.AfterFunc(time.Hour, func() { close(hang) })
				defer func() {
					if mend.Stop() {
						close(hang)
					}
				}()
				ctx, cancel := context.WithTimeout(t.Context(), leaves)
				defer cancel()
				began := time.Now()
				if _, err := s.Take(ctx, io.Discard, nil); err == nil || time.Since(began) > within {
					t.Errorf("at %s, for a client that leaves after %v: %v after %v", at, leaves, err, time.Since(began))
				}
			})
		}
	}
}

func TestBAK3ReadsThatHangAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, hang := newStage(), make(chan struct{})
		s.at = map[string]func(*stage) error{"index n1": func(*stage) error { <-hang; return nil }}
		for range callsMax {
			_, _ = s.Take(t.Context(), io.Discard, nil)
		}
		synctest.Wait()
		if len(s.reads) != callsMax {
			t.Errorf("%d reads hang, want %d", len(s.reads), callsMax)
		}
		close(hang)
		synctest.Wait()
		if _, err := s.Take(t.Context(), io.Discard, nil); err != nil {
			t.Errorf("once they have returned: %v", err)
		}
	})
}
