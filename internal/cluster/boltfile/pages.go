package boltfile

import (
	"encoding/binary"
	"fmt"
	"io"
	"os"

	"go.etcd.io/bbolt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// The parts of bbolt's file format that the check needs. Integers use the machine's byte order.
const (
	pageHeaderSize   = 16 // id u64, flags u16, count u16, overflow u32
	pageElementSize  = 16 // branch: pos, ksize u32, child u64; leaf: flags, pos, ksize, vsize u32
	pageBranch       = 0x01
	pageLeaf         = 0x02
	leafBucket       = 0x01 // the value is a bucket
	bucketHeaderSize = 16   // root page u64, 0 = the bucket's only page follows; sequence u64
	pagesFirst       = 2    // pages 0 and 1 are meta pages and are never children
)

// pageWalk checks the structure of a bbolt file. Every page reachable from the root must have a
// valid header, lie inside the file, be reached only once and contain its own elements. bbolt
// assumes all of this: it faults on missing pages, and follows a cycle until memory runs out.
// pageWalk does not check the content of keys and values.
type pageWalk struct {
	file  io.ReaderAt
	size  int64  // of a page
	pages uint64 // number of pages in use
	seen  []bool // by page
	todo  []uint64
	head  [pageHeaderSize]byte
	buf   []byte
}

// checkPages walks the file of a transaction.
func checkPages(path string, tx *bbolt.Tx) error {
	f, err := disk.OS{}.Open(path, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.Size < tx.Size() {
		return fmt.Errorf("%w: %d bytes long, and it uses %d", model.ErrCorrupt, info.Size, tx.Size())
	}
	w := pageWalk{file: f, size: int64(tx.DB().Info().PageSize)}
	w.pages = uint64(tx.Size() / w.size)
	w.seen = make([]bool, w.pages)
	w.todo = append(w.todo, uint64(tx.Cursor().Bucket().Root()))
	for len(w.todo) > 0 {
		id := w.todo[len(w.todo)-1]
		w.todo = w.todo[:len(w.todo)-1]
		if err := w.visit(id); err != nil {
			return fmt.Errorf("%w: page %d of %d: %w", model.ErrCorrupt, id, w.pages, err)
		}
	}
	return nil
}

// visit reads one page with its overflow and notes its children.
func (w *pageWalk) visit(id uint64) error {
	if id < pagesFirst || id >= w.pages {
		return fmt.Errorf("not in the file")
	}
	h := w.head[:]
	if _, err := w.file.ReadAt(h, int64(id)*w.size); err != nil {
		return err
	}
	run := uint64(binary.NativeEndian.Uint32(h[12:])) + 1
	if got := binary.NativeEndian.Uint64(h); got != id || run > w.pages-id {
		return fmt.Errorf("header says page %d, length %d", got, run)
	}
	for p := id; p < id+run; p++ {
		if w.seen[p] {
			return fmt.Errorf("used twice")
		}
		w.seen[p] = true
	}
	// Only the values of buckets are looked at, so large values of other kinds stay on disk.
	size := int64(run) * w.size
	count := int64(binary.NativeEndian.Uint16(h[10:]))
	b, err := w.read(id, min(size, pageHeaderSize+count*pageElementSize))
	if err == nil && holdsBucket(b) {
		b, err = w.read(id, size)
	}
	if err != nil {
		return err
	}
	return w.elements(b, size)
}

// read returns the first n bytes of a page. They are valid until the next read.
func (w *pageWalk) read(id uint64, n int64) ([]byte, error) {
	if int64(cap(w.buf)) < n {
		w.buf = make([]byte, max(n, w.size))
	}
	_, err := w.file.ReadAt(w.buf[:n], int64(id)*w.size)
	return w.buf[:n], err
}

// holdsBucket reports whether a page, given by its header and element table, is a leaf with a bucket.
func holdsBucket(table []byte) bool {
	if binary.NativeEndian.Uint16(table[8:]) != pageLeaf {
		return false
	}
	for e := table[pageHeaderSize:]; len(e) >= pageElementSize; e = e[pageElementSize:] {
		if binary.NativeEndian.Uint32(e)&leafBucket != 0 {
			return true
		}
	}
	return false
}

// elements checks that the elements of a page of size bytes lie inside it. b holds the page up to
// the end of its element table, or all of it if the page holds a bucket.
func (w *pageWalk) elements(b []byte, size int64) error {
	if len(b) < pageHeaderSize {
		return fmt.Errorf("%d bytes", len(b))
	}
	flags, count := binary.NativeEndian.Uint16(b[8:]), int(binary.NativeEndian.Uint16(b[10:]))
	if flags != pageBranch && flags != pageLeaf || flags == pageBranch && count == 0 {
		return fmt.Errorf("flags %#x with %d elements", flags, count)
	}
	if pageHeaderSize+count*pageElementSize > len(b) {
		return fmt.Errorf("%d elements in %d bytes", count, len(b))
	}
	for i := range count {
		at := pageHeaderSize + i*pageElementSize
		e := b[at : at+pageElementSize]
		if flags == pageBranch {
			if !inside(size, at, e[0:], e[4:]) {
				return fmt.Errorf("element %d is out of bounds", i)
			}
			w.todo = append(w.todo, binary.NativeEndian.Uint64(e[8:]))
			continue
		}
		if !inside(size, at, e[4:], e[8:], e[12:]) {
			return fmt.Errorf("element %d is out of bounds", i)
		}
		if binary.NativeEndian.Uint32(e)&leafBucket != 0 {
			if err := w.bucket(value(b, at, e)); err != nil {
				return fmt.Errorf("element %d: %w", i, err)
			}
		}
	}
	return nil
}

// inside reports whether an element's data, given by its relative position and its lengths, lies
// inside the page.
func inside(size int64, at int, fields ...[]byte) bool {
	end := int64(at)
	for _, f := range fields {
		end += int64(binary.NativeEndian.Uint32(f))
	}
	return end <= size
}

// value returns a leaf element's value. The caller has checked the element with inside.
func value(b []byte, at int, e []byte) []byte {
	start := at + int(binary.NativeEndian.Uint32(e[4:])) + int(binary.NativeEndian.Uint32(e[8:]))
	return b[start : start+int(binary.NativeEndian.Uint32(e[12:]))]
}

// bucket checks a bucket's value, which is either a root page id or an inline page.
func (w *pageWalk) bucket(v []byte) error {
	if len(v) < bucketHeaderSize {
		return fmt.Errorf("bucket of %d bytes", len(v))
	}
	if root := binary.NativeEndian.Uint64(v); root != 0 {
		w.todo = append(w.todo, root)
		return nil
	}
	page := v[bucketHeaderSize:]
	if len(page) < pageHeaderSize || binary.NativeEndian.Uint16(page[8:]) != pageLeaf {
		return fmt.Errorf("bucket without a page")
	}
	return w.elements(page, int64(len(page)))
}
