// Package format1 unpacks the data directories in tests/migrate/testdata, which the binary of
// commit 15b7100 (data format 1) wrote. The program in tests/migrate/generate creates them.
package format1

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"
)

// The fixtures.
const (
	Node    = "node"    // one secured node, n1, with uncompressed logs
	Cluster = "cluster" // three secured nodes, n1 to n3, with zstd logs; the metadata of n3 is behind
)

// SizeRecord is the PAX record with the real size of a file. Files are packed without their
// trailing zeros, of which each bbolt file has 16 MiB.
const SizeRecord = "NARAD.size"

// Contents is what the old nodes reported through their API before they were killed.
type Contents struct {
	Passwords map[string]string // by username
	Users     json.RawMessage   // the response to GET /v1/users
	Topics    []Topic
}

// Topic is one topic of a fixture.
type Topic struct {
	Name     string
	Settings json.RawMessage // its entry in GET /v1/topics
	Schemas  json.RawMessage // the response to GET /v1/topics/{topic}/schema
	Stored   []Message       // in the partition logs
	Pending  []Message       // accepted, and only in a WAL: these have no offset or time
}

// Message is one message of a fixture.
type Message struct {
	Partition int
	Offset    int64
	Key       []byte
	Payload   []byte
	Timestamp int64 // commit time in Unix seconds
	Acked     bool
}

// Fixture is an unpacked fixture.
type Fixture struct {
	Contents
	Dirs []string // the data directories, ordered by node id
}

// Unpack writes a fresh copy of a fixture into a temporary directory of the test.
func Unpack(t testing.TB, name string) Fixture {
	t.Helper()
	_, self, _, _ := runtime.Caller(0)
	root := t.TempDir()
	if err := extract(filepath.Join(filepath.Dir(self), "..", "testdata", name+".tar.gz"), root); err != nil {
		t.Fatal(err)
	}
	var f Fixture
	b, err := os.ReadFile(filepath.Join(root, "contents.json"))
	if err == nil {
		err = json.Unmarshal(b, &f.Contents)
	}
	if err == nil {
		f.Dirs, err = filepath.Glob(filepath.Join(root, "n?"))
	}
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func extract(archive, root string) error {
	file, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	if err != nil {
		return err
	}
	for r := tar.NewReader(unzipped); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if path := filepath.Join(root, filepath.FromSlash(h.Name)); h.Typeflag == tar.TypeDir {
			err = os.MkdirAll(path, 0o700)
		} else {
			err = writeFile(path, r, h.PAXRecords[SizeRecord])
		}
		if err != nil {
			return err
		}
	}
}

func writeFile(path string, from io.Reader, size string) error {
	b, err := io.ReadAll(from)
	if err != nil {
		return err
	}
	n, err := strconv.ParseInt(size, 10, 64)
	return errors.Join(err, os.WriteFile(path, b, 0o600), os.Truncate(path, n))
}
