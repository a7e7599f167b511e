package migrate

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/narad-mq/narad/internal/storage/disk"
)

const (
	readOnly      = os.O_RDONLY
	offsetMax     = 1 << 62 // a larger offset or sequence number on disk is damage
	segmentDigits = 20
	smallFileMax  = 64 << 10 // bytes read of a position, cursor or checkpoint file

	// searchFactor bounds the search for the next frame after damage: it checksums at most this many
	// times the size of the file, even if payloads are full of bytes that look like frames.
	searchFactor = 16
)

// segment is one file of a partition log or a WAL.
type segment struct {
	path  string
	size  int64
	base  int64 // its first offset or sequence number, which is also its name
	until int64 // base of the next segment; offsetMax for the newest
}

func (s segment) newest() bool { return s.until == offsetMax }

// list treats a missing directory as empty.
func list(dir string) ([]disk.Info, error) {
	entries, err := disk.OS{}.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return entries, err
}

func exists(name string) bool {
	_, err := disk.OS{}.Stat(name)
	return !errors.Is(err, fs.ErrNotExist)
}

// listSegments returns the segments in a directory, oldest first.
func listSegments(dir, suffix string) ([]segment, error) {
	entries, err := list(dir)
	var all []segment
	for _, e := range entries {
		digits, ok := strings.CutSuffix(e.Name, suffix)
		if base, err := strconv.ParseUint(digits, 10, 62); ok && err == nil && len(digits) == segmentDigits {
			name := path.Join(dir, e.Name)
			info, err := disk.OS{}.Stat(name) // follows a symbolic link
			if err != nil {
				return nil, err
			}
			all = append(all, segment{path: name, size: info.Size, base: int64(base), until: offsetMax})
		}
	}
	slices.SortFunc(all, func(a, b segment) int { return cmp.Compare(a.base, b.base) })
	for i := 1; i < len(all); i++ {
		all[i-1].until = all[i].base
	}
	return all, err
}

// readSmall returns the first smallFileMax bytes of a file, and nothing for a missing file.
func readSmall(name string) ([]byte, error) {
	f, err := disk.OS{}.Open(name, readOnly)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.NewSectionReader(f, 0, smallFileMax))
}

// readNumber reads a file that holds one checksummed number. It returns -1 if the file is missing,
// empty or damaged, and for a damaged file it warns of the consequence.
func (m *migration) readNumber(name, magic, consequence string) (int64, error) {
	b, err := readSmall(name)
	if len(b) == 0 || err != nil {
		return -1, err
	}
	v, ok := disk.DecodeFact([4]byte([]byte(magic)), b)
	if !ok || v < -1 || v >= offsetMax {
		m.warn("%s is damaged: %s", name, consequence)
		return -1, nil
	}
	return v, nil
}

// isDir follows a symbolic link. It is true if Stat fails, so that the next read reports the error.
func isDir(name string) bool {
	info, err := disk.OS{}.Stat(name)
	return err != nil || info.IsDir
}
