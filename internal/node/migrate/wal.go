package migrate

import (
	"bytes"
	"context"
	"encoding/binary"
	"path"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// A WAL segment of format 1 is a header and frames, with big-endian integers:
//
//	NWSEG001 | salt [8] | base u64 | zero u32 | CRC-32C
//	NWF1 | sequence u64 | more 1 bit, group 9 bits, size 22 bits | CRC-32C | body
//
// A frame's CRC covers the salt, the 12 bytes after the magic, and the body. A group is the frames of
// one write and sync, and "more" is set on all but its last. Files were reused, so frames with lower
// sequence numbers may follow the end. In a body, strings and bytes start with their size as a u32:
//
//	format u8 | topic | topic id, in format 2 only | key | partition u32 | accept time i64, Unix ms | message
const (
	walDir             = "ingress/produce"
	walHeaderSize      = 32
	walFrameMagic      = "NWF1"
	walFrameHeaderSize = 20
	walSizeBits        = 22
	walGroups          = 1 << 9
)

// walRecord is an accepted message. Its slices alias the segment.
type walRecord struct {
	model.Record
	seq       int64
	topic     string
	partition int32
}

type walFrame struct {
	seq              int64
	group, nextGroup uint32 // of this frame and of the one after it
	body             []byte
}

func walSalt(b []byte, base int64) (salt []byte, ok bool) {
	be := binary.BigEndian
	if len(b) < walHeaderSize || string(b[:8]) != "NWSEG001" || be.Uint64(b[16:]) != uint64(base) || be.Uint32(b[28:]) != disk.CRC32C(0, b[:28]) {
		return nil, false
	}
	return b[8:16], true
}

// walFrames returns the intact frames of a segment in ascending order, and the highest sequence
// number in any frame header, intact or not.
func walFrames(b []byte, s segment) (frames []walFrame, highest int64) {
	be := binary.BigEndian
	salt, salted := walSalt(b, s.base)
	next, budget := s.base, searchFactor*int64(len(b))
	for at := 0; budget > 0; at++ {
		skip := bytes.Index(b[at:], []byte(walFrameMagic))
		if at += skip; skip < 0 || len(b)-at < walFrameHeaderSize {
			break
		}
		seq, word := int64(be.Uint64(b[at+4:])), be.Uint32(b[at+12:])
		if seq < next || seq >= s.until || seq-s.base > int64(at/walFrameHeaderSize) {
			continue
		}
		highest = max(highest, seq)
		size := int(word % (1 << walSizeBits))
		if !salted || size > len(b)-at-walFrameHeaderSize {
			continue
		}
		body := b[at+walFrameHeaderSize:][:size]
		if budget -= int64(size); disk.CRC32C(disk.CRC32C(disk.CRC32C(0, salt), b[at+4:at+16]), body) != be.Uint32(b[at+16:]) {
			continue
		}
		group := word >> walSizeBits % walGroups
		frames = append(frames, walFrame{seq: seq, group: group, nextGroup: (group + 1 - word>>31) % walGroups, body: body})
		next, at = seq+1, at+walFrameHeaderSize+size-1
	}
	return frames, highest
}

// dropTorn removes the frames after a gap in the last group of the newest segment. A crash can leave
// any part of that write, and no producer had a response for it. A gap in an earlier group is damage.
func dropTorn(frames []walFrame, base int64) []walFrame {
	kept, next, group := len(frames), base, uint32(0)
	for i, f := range frames {
		switch {
		case f.group != group:
			kept = len(frames)
		case f.seq != next:
			kept = min(kept, i)
		}
		if next = f.seq + 1; i+1 < len(frames) && f.nextGroup != f.group {
			kept = len(frames) // this group is complete, and another was written after its sync
		}
		group = f.nextGroup
	}
	return frames[:kept]
}

func decodeWALRecord(b []byte) (r walRecord, ok bool) {
	if len(b) == 0 || b[0] != 1 && b[0] != 2 {
		return r, false
	}
	topic, rest, _ := cutSized(b[1:]) // after a failure, rest is empty and the later fields fail too
	if b[0] == 2 {
		var id []byte
		id, rest, _ = cutSized(rest)
		r.Incarnation = model.Incarnation(id)
	}
	if r.Key, rest, _ = cutSized(rest); len(rest) < 12 {
		return r, false
	}
	r.topic, r.partition, r.AcceptedAt = string(topic), int32(binary.BigEndian.Uint32(rest)), int64(binary.BigEndian.Uint64(rest[4:]))
	r.Payload, rest, ok = cutSized(rest[12:])
	return r, ok && len(rest) == 0 && r.partition >= 0
}

// walEnd describes the end of a WAL.
type walEnd struct {
	next int64 // sequence number after the last record that was synced
	torn bool  // a record that was being written follows
}

// readWAL calls visit with every record of a directory's WAL that can be read, including those
// before the checkpoint. The Incarnation of a record is empty if its topic no longer exists.
func (m *migration) readWAL(ctx context.Context, d *directory, visit func(*walRecord) error) (end walEnd, err error) {
	for _, s := range d.wal {
		b, err := m.readSegment(ctx, s)
		if err != nil {
			return end, err
		}
		frames, highest := walFrames(b, s)
		if s.newest() {
			frames, end.next = dropTorn(frames, s.base), s.base
			if _, ok := walSalt(b, s.base); !ok {
				end.next = max(end.next, highest+1) // the header was synced before any frame was written
			} else if len(frames) > 0 {
				end.next = frames[len(frames)-1].seq + 1
			}
			end.torn = highest >= end.next
		}
		var r walRecord
		for _, f := range frames {
			var ok bool
			if r, ok = decodeWALRecord(f.body); !ok {
				continue
			}
			if t := m.topics[r.topic]; t != nil && !r.Incarnation.Differs(t.ID) {
				r.Incarnation = t.ID
			} else {
				r.Incarnation = ""
			}
			r.seq = f.seq
			if err := visit(&r); err != nil {
				return end, err
			}
		}
	}
	return end, nil
}

// checkWALs is the first pass over the WALs.
func (m *migration) checkWALs(ctx context.Context) error {
	for _, d := range m.dirs {
		if err := m.checkWAL(ctx, d); err != nil {
			return err
		}
	}
	for _, d := range m.dirs {
		if len(m.repeats) == 0 {
			break
		}
		if _, err := m.readWAL(ctx, d, m.repeats.accepted); err != nil {
			return err
		}
	}
	return nil
}

func (m *migration) checkWAL(ctx context.Context, d *directory) (err error) {
	dir := path.Join(d.path, walDir)
	if d.checkpoint, err = m.readNumber(path.Join(dir, "dispatch.checkpoint"), "NCP1", "messages in this WAL may be delivered twice"); err != nil {
		return err
	}
	if len(d.wal) == 0 {
		if d.checkpoint > 1 || !exists(dir) && d.meta.index > 0 {
			m.damage(0, "%s: the WAL is missing, with an unknown number of messages", dir)
		}
		return nil
	}
	if d.checkpoint < 1 {
		d.checkpoint = d.wal[0].base
	}
	var read, candidates int64
	end, err := m.readWAL(ctx, d, func(r *walRecord) error {
		if r.seq < d.checkpoint {
			return nil
		}
		read++
		// A child also stores copies from its parent, which no WAL accounts for.
		if r.Incarnation != "" && m.topics[r.topic].Parent == "" && m.DropDuplicates && candidates < candidatesMax/int64(len(m.dirs)) {
			candidates++
			m.repeats.watch(r)
		}
		return nil
	})
	switch lost := end.next - d.checkpoint - read; {
	case err != nil:
		return err
	case lost < 0:
		m.damage(0, "%s: the WAL ends before its checkpoint, so an unknown number of messages is missing", dir)
	case lost > 0:
		m.damage(lost, "%s: %d of %d messages that may not be committed", dir, lost, lost+read)
	}
	if end.torn {
		m.warn("%s: the last write is left out: it is incomplete, as after a crash before the producer's response", dir)
	}
	return nil
}
