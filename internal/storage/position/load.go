package position

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// FileName is the position file in a partition directory.
const FileName = "consumer.position"

// opener is how the file is reached: by path, or inside a pinned directory.
type opener interface {
	Open(name string, flag int) (disk.File, error)
}

// Load reads the stored position of the partition in dir for incarnation inc. It returns model.NoPosition
// if there is none. Damage is never an error; it only yields an older position. An I/O error is returned,
// because the unreadable slot may hold the newest acks. A position of another version is an error too.
func Load(fsys disk.FS, dir string, inc model.Incarnation) (model.Position, error) {
	st, err := readState(fsys, path.Join(dir, FileName), inc)
	if err != nil {
		return model.Position{}, fmt.Errorf("load consumer position of %s: %w", dir, err)
	}
	return st.position(), nil
}

// Load is like the package's Load function, for a partition that is about to be tracked. It also logs any
// damage.
func (c *Committer) Load(k model.PartitionKey, dir string, inc model.Incarnation) (model.Position, error) {
	st, err := readState(c.opts.FS, path.Join(dir, FileName), inc)
	if err != nil {
		return model.Position{}, fmt.Errorf("load consumer position of %s: %w", k, err)
	}
	c.reportDamage(k, st)
	return st.position(), nil
}

// Parse is Load for the content of a file. Content of another version has no position; see CheckFile.
func Parse(content []byte, inc model.Incarnation) model.Position {
	st, err := readSlots(bytes.NewReader(content), inc)
	if err != nil {
		return model.NoPosition()
	}
	return st.position()
}

// CheckFile returns a *model.FormatError if a log's sidecar file is a position of another version.
func CheckFile(name string, content []byte) error {
	if name != FileName {
		return nil
	}
	_, err := readSlots(bytes.NewReader(content), "")
	return model.InFile(err, name)
}

// state is what the file of a partition holds.
type state struct {
	slots  [2]slot
	valid  [2]bool
	seq    uint64
	damage []error // slots that were read and do not check out
}

// newest is the index of the slot that counts, -1 when neither is valid.
func (s *state) newest() int {
	switch {
	case s.valid[0] && s.valid[1] && s.slots[1].seq > s.slots[0].seq:
		return 1
	case s.valid[0]:
		return 0
	case s.valid[1]:
		return 1
	}
	return -1
}

func (s *state) position() model.Position {
	if i := s.newest(); i >= 0 {
		return s.slots[i].pos
	}
	return model.NoPosition()
}

// readState reads both slots. A failed read is an error even if the other slot is valid, because
// continuing from the older slot would permanently lose the acks between the two.
func readState(at opener, name string, inc model.Incarnation) (*state, error) {
	f, err := at.Open(name, os.O_RDONLY)
	if errors.Is(err, fs.ErrNotExist) {
		return &state{}, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	st, err := readSlots(f, inc)
	return st, cmp.Or(model.InFile(err, name), err)
}

func readSlots(f io.ReaderAt, inc model.Incarnation) (*state, error) {
	st := &state{}
	for i := range st.slots {
		b, err := readSlot(f, int64(i))
		if err != nil {
			return nil, fmt.Errorf("%s slot %d: %w", FileName, i, err)
		}
		sl, written, err := decodeSlot(b)
		if errors.Is(err, model.ErrFormatVersion) {
			return nil, err
		}
		if err != nil {
			st.damage = append(st.damage, fmt.Errorf("%s slot %d: %w", FileName, i, err))
			continue
		}
		st.seq = max(st.seq, sl.seq)
		if written && !inc.Differs(sl.incarnation) {
			st.slots[i], st.valid[i] = sl, true
		}
	}
	return st, nil
}

// readSlot reads the pages of slot i, as far as the file has them.
func readSlot(f io.ReaderAt, i int64) ([]byte, error) {
	var b []byte
	for page, pages := int64(0), int64(1); page < pages; page++ {
		b = append(b, make([]byte, pageSize)...)
		n, err := f.ReadAt(b[page*pageSize:], pageOffset(i, page))
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		if n < pageSize {
			return b[:page*pageSize+int64(n)], nil
		}
		pages = slotPages(b)
	}
	return b, nil
}

// writeSlot writes the pages of slot i.
func writeSlot(f disk.File, i int64, b []byte) error {
	for page := int64(0); page*pageSize < int64(len(b)); page++ {
		if _, err := f.WriteAt(b[page*pageSize:(page+1)*pageSize], pageOffset(i, page)); err != nil {
			return err
		}
	}
	return nil
}

// pageOffset returns the file offset of a page of slot i. The pages of the two slots alternate, so that
// the file grows with its content.
func pageOffset(i, page int64) int64 { return (2*page + i) * pageSize }
