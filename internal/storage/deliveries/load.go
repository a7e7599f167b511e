package deliveries

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/bits"
	"os"
	"path"
	"slices"
	"sort"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// FileName is the journal in a partition directory.
const FileName = "deliveries.position"

// Bounds of a journal. The rest of a larger one counts as damage.
const (
	fileMax     = 256 << 20   // bytes
	snapshotMax = fileMax / 4 // bytes; see header.snapshot
	entriesMax  = 1 << 22     // unsettled entries
)

// State is the content of a journal.
type State struct {
	Entries []Entry // of unsettled messages, by ascending offset
	Damaged int     // bytes that were skipped, including a tail that a crash has torn
}

// Settled reports whether pos covers offset.
func Settled(pos model.Position, offset int64) bool {
	if offset <= pos.Committed {
		return true
	}
	i := sort.Search(len(pos.Ahead), func(i int) bool { return pos.Ahead[i].End > offset })
	return i < len(pos.Ahead) && pos.Ahead[i].Start <= offset
}

// Load reads the journal of the partition in dir for incarnation inc, without the entries that pos has
// settled. A missing file has no entries. Damage is never an error, but an I/O error or a file of another
// version is.
func Load(fsys disk.FS, dir string, inc model.Incarnation, pos model.Position) (State, error) {
	b, err := Read(fsys, dir)
	if err != nil {
		return State{}, err
	}
	return Parse(b, inc, pos), nil
}

// Read returns the content of the journal in dir, or nil if there is none. It fails like Load.
func Read(fsys disk.FS, dir string) ([]byte, error) { return readStart(fsys, dir, fileMax) }

func readStart(fsys disk.FS, dir string, limit int64) ([]byte, error) {
	name := path.Join(dir, FileName)
	f, size, err := open(fsys, name, os.O_RDONLY)
	if f == nil {
		return nil, err
	}
	defer f.Close()
	b, err := readAt(f, 0, min(size, limit))
	if err != nil {
		return nil, fmt.Errorf("read delivery state %s: %w", name, err)
	}
	return b, model.InFile(formatError(b), name)
}

// open opens an existing file and returns its size. It returns no file and no error if there is none.
func open(fsys disk.FS, name string, flag int) (disk.File, int64, error) {
	f, err := fsys.Open(name, flag)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, 0, nil
	}
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, info.Size, nil
}

// readAt reads up to n bytes.
func readAt(f disk.File, at, n int64) ([]byte, error) {
	b := make([]byte, n)
	got, err := f.ReadAt(b, at)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return b[:got], nil
}

// Parse is Load for the content of a file.
func Parse(b []byte, inc model.Incarnation, pos model.Position) (st State) {
	if len(b) == 0 {
		return st
	}
	var (
		live  = map[int64]Entry{}
		first header
		block []Entry
	)
	for len(b) > 0 {
		h, body, ok := readBlock(b)
		if ok = ok && !inc.Differs(h.incarnation) && (first == header{} || h == first); ok {
			block, ok = decodeBody(block[:0], body)
		}
		if !ok {
			skip := 1 + bytes.Index(b[1:], []byte(magic))
			if skip == 0 {
				skip = len(b)
			}
			st.Damaged, b = st.Damaged+skip, b[skip:]
			continue
		}
		first, b = h, b[headerSize+len(body):]
		for _, e := range block {
			delete(live, e.Offset)
			if !e.Empty() && !Settled(pos, e.Offset) && len(live) < entriesMax {
				live[e.Offset] = e
			}
		}
	}
	st.Entries = slices.AppendSeq(slices.Grow(st.Entries, len(live)), maps.Values(live))
	slices.SortFunc(st.Entries, func(a, b Entry) int { return cmp.Compare(a.Offset, b.Offset) })
	return st
}

// Encode returns a journal of at most limit bytes that holds entries, or nil if there are none. If they do
// not fit, it shortens the reasons, and as a last resort leaves out the last entries; whole is then false.
func Encode(entries []Entry, inc model.Incarnation, limit int) (content []byte, whole bool) {
	return header{newGeneration(), inc}.snapshot(entries, limit)
}

// formatError returns a *model.FormatError if the journal that begins with b has a later version. The
// checksum does not cover the magic, so only a single flipped bit in an intact block counts as damage.
func formatError(b []byte) error {
	const at = len(magic) - 1
	found := disk.LaterVersion(b[:min(len(b), headerSize+bodyMax)], magic, func(known []byte) bool {
		_, _, ok := readBlock(known)
		return ok && bits.OnesCount8(b[at]^magic[at]) == 1
	})
	if found == 0 {
		return nil
	}
	return &model.FormatError{Kind: "delivery state version", Found: found, Reads: int(magic[at] - '0')}
}

// CheckFile returns a *model.FormatError if a log's sidecar file is a journal of another version.
func CheckFile(name string, content []byte) error {
	if name != FileName {
		return nil
	}
	return model.InFile(formatError(content), name)
}

// CheckFormat returns a *model.FormatError if the journal in a partition's directory has another version.
// It writes nothing, and ignores damage and a file that it cannot read.
func CheckFormat(fsys disk.FS, dir string) error {
	_, err := readStart(fsys, dir, headerSize+bodyMax)
	return model.InFile(err, path.Join(dir, FileName))
}
