package fanout

import (
	"bytes"
	"encoding/json"
	"fmt"
	"path"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// recordVersion is the version of a cursor record without a "version" field.
const recordVersion = 1

// recordFormatError returns a *model.FormatError if b is a cursor record of a later version: it has
// a higher "version", or a good checksum and a field that this release does not know.
func recordFormatError(b []byte) error {
	found := declaredVersion(b)
	if found <= recordVersion && hasUnknownField(b) {
		found = recordVersion + 1
	}
	if found <= recordVersion {
		return nil
	}
	return &model.FormatError{Kind: "cursor version", Found: found, Reads: recordVersion}
}

// declaredVersion returns the "version" field of the JSON object that b begins with, else 0. The
// object may be cut off after that field. The same text anywhere else is damage.
func declaredVersion(b []byte) (version int) {
	dec := json.NewDecoder(bytes.NewReader(b))
	if open, _ := dec.Token(); open != json.Delim('{') {
		return 0
	}
	for {
		var value json.RawMessage
		name, err := dec.Token()
		if _, isName := name.(string); err != nil || !isName || dec.Decode(&value) != nil {
			return 0
		}
		if name == "version" {
			_ = json.Unmarshal(value, &version) // stays 0 without a number
			return version
		}
	}
}

func hasUnknownField(b []byte) bool {
	var fields map[string]json.RawMessage
	if len(b) < crcCovered || !bytes.HasPrefix(b, fmt.Appendf(nil, "%s%08x", crcPrefix, disk.CRC32C(0, b[crcCovered:]))) ||
		json.Unmarshal(b, &fields) != nil {
		return false
	}
	for _, known := range []string{"crc", "epoch", "next_offset", "copied"} {
		delete(fields, known)
	}
	return len(fields) > 0
}

// CheckFile returns a *model.FormatError if a log's sidecar file is a cursor file of another version.
func CheckFile(name string, content []byte) error {
	if _, ok := childOf(name); !ok {
		return nil
	}
	_, _, err := decodeRecord(content)
	return model.InFile(err, name)
}

// CheckFormat returns a *model.FormatError if a cursor in a partition's directory has another
// version. It writes nothing, and ignores damage and files that it cannot read.
func CheckFormat(fsys disk.FS, dir string) error {
	files, _ := fsys.List(dir)
	for _, i := range files {
		if _, ok := childOf(i.Name); !ok {
			continue
		}
		f := cursorFile{fs: fsys, name: path.Join(dir, i.Name)}
		_, err := f.read()
		if err := model.InFile(err, f.name); err != nil {
			return err
		}
	}
	return nil
}
