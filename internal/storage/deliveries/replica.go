package deliveries

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"path"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// PartMax is the most bytes of a journal that one Part carries.
const PartMax = 1 << 20

// Generations with a special meaning.
const (
	noFile         = 0
	unknownContent = math.MaxUint64 // a follower's file that must be replaced, whatever the leader has
)

// stagedName is the file in which a follower collects a new generation.
const stagedName = FileName + ".part"

// Mark says how much of which journal a replica has. The zero Mark means that it has no file.
type Mark struct {
	Generation uint64
	Size       int64
	Staged     bool // the bytes are still being collected, and have not replaced the previous journal
}

// Covers reports whether a replica at m has all of the journal at want.
func (m Mark) Covers(want Mark) bool {
	return m.Generation == want.Generation && m.Size >= want.Size && !m.Staged
}

// Part is a range of the leader's journal. A part of generation 0 says that the leader has none.
type Part struct {
	Generation uint64
	At         int64
	Last       bool // it reaches the end of the leader's file
	Data       []byte
}

const partHeader = 8 + 8 + 1

// Encode returns the part as it is sent: generation and position as big-endian u64, Last as a byte, and the
// data.
func (p *Part) Encode() []byte {
	b := make([]byte, partHeader, partHeader+len(p.Data))
	binary.BigEndian.PutUint64(b, p.Generation)
	binary.BigEndian.PutUint64(b[8:], uint64(p.At))
	if p.Last {
		b[16] = 1
	}
	return append(b, p.Data...)
}

// DecodePart is the inverse of Part.Encode. The part refers to b.
func DecodePart(b []byte) (*Part, error) {
	if len(b) < partHeader || len(b) > partHeader+PartMax || b[16] > 1 || binary.BigEndian.Uint64(b[8:]) > fileMax {
		return nil, fmt.Errorf("%w: malformed part of a delivery state (%d bytes)", model.ErrInvalid, len(b))
	}
	return &Part{binary.BigEndian.Uint64(b), int64(binary.BigEndian.Uint64(b[8:])), b[16] == 1, b[partHeader:]}, nil
}

// NextPart reads from the leader's journal in dir what a follower at have needs next. The part is nil if
// the follower has everything. want describes the leader's journal.
func NextPart(fsys disk.FS, dir string, have Mark) (part *Part, want Mark, err error) {
	f, size, err := open(fsys, path.Join(dir, FileName), os.O_RDONLY)
	if err != nil {
		return nil, want, err
	}
	if f != nil {
		defer f.Close()
		head, err := readAt(f, 0, headerSize)
		if err != nil {
			return nil, want, err
		}
		if len(head) == headerSize {
			// The header may be damaged. The bytes are copied all the same, for the intact blocks that follow.
			want = Mark{Generation: min(max(binary.BigEndian.Uint64(head[8:]), noFile+1), unknownContent-1), Size: min(size, fileMax)}
		}
	}
	if have.Covers(want) {
		return nil, want, nil
	}
	part = &Part{Generation: want.Generation}
	if have.Generation == want.Generation && have.Size >= 0 && have.Size <= want.Size {
		part.At = have.Size
	}
	n := min(want.Size-part.At, PartMax)
	if part.Last = part.At+n == want.Size; n > 0 {
		if part.Data, err = readAt(f, part.At, n); err != nil {
			return nil, want, err
		}
	}
	return part, want, nil
}

// Replica is a follower's copy of the journal. It is not safe for concurrent use.
type Replica struct {
	FS  disk.FS
	Dir string

	mark  Mark
	known bool
}

// Forget makes the replica read its file again, because something else has replaced it.
func (r *Replica) Forget() { r.known = false }

// Mark returns how much of the leader's journal is durable here.
func (r *Replica) Mark() Mark {
	if !r.known {
		r.mark, r.known = r.recover(), true
	}
	return r.mark
}

// recover returns the intact start of the file, which the leader then continues from.
func (r *Replica) recover() (m Mark) {
	unknown := Mark{Generation: unknownContent}
	f, size, err := open(r.FS, path.Join(r.Dir, FileName), os.O_RDWR)
	if err != nil {
		return unknown
	}
	if f == nil {
		return Mark{}
	}
	defer f.Close()
	b, err := readAt(f, 0, min(size, fileMax))
	for {
		h, body, ok := readBlock(b[m.Size:])
		if !ok || m.Size > 0 && h.generation != m.Generation {
			break
		}
		m.Generation, m.Size = h.generation, m.Size+int64(headerSize+len(body))
	}
	// The previous process may have ended before its sync.
	if err != nil || m.Size == 0 || f.Sync() != nil || disk.SyncDir(r.FS, r.Dir) != nil {
		return unknown
	}
	return m
}

// Store durably stores a part. It ignores a part that does not continue from Mark; the leader sees that
// from the next Mark. The previous journal stays in place until a new generation is complete.
func (r *Replica) Store(p *Part) (err error) {
	m := r.Mark()
	if p.At > 0 && (p.Generation != m.Generation || p.At != m.Size) {
		return nil
	}
	name, staged := path.Join(r.Dir, FileName), path.Join(r.Dir, stagedName)
	next := Mark{Generation: p.Generation, Size: p.At + int64(len(p.Data))}
	switch {
	case p.Generation == noFile:
		next, err = Mark{}, errors.Join(disk.RemoveIfExists(r.FS, staged), remove(r.FS, r.Dir))
	case p.At > 0 && !m.Staged:
		err = r.write(name, os.O_RDWR, p)
	case p.At > 0:
		err = r.write(staged, os.O_RDWR, p)
	default:
		err = r.write(staged, os.O_RDWR|os.O_CREATE|os.O_TRUNC, p)
	}
	if err == nil && p.Generation != noFile && (p.At == 0 || m.Staged) {
		if next.Staged = !p.Last; p.Last {
			if err = r.FS.Rename(staged, name); err == nil {
				err = disk.SyncDir(r.FS, r.Dir)
			}
		}
	}
	if r.mark = next; err != nil {
		r.mark = Mark{Generation: unknownContent} // a failed sync is never retried: the whole file is sent again
	}
	return err
}

func (r *Replica) write(name string, flag int, p *Part) error {
	f, err := r.FS.Open(name, flag)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(p.Data, p.At); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}
