// Package identity reads and writes the file that identifies a data directory. It holds the cluster id,
// the node id and the directory's own id (Instance).
//
// The file "identity" is written first when a data directory is created. It is replaced atomically when
// the node learns its cluster id or gets another address:
//
//	+-------+---------+----------+----------+-----------------+-----------------+---------+
//	| magic | version | cluster  | instance | node            | address         | CRC-32C |
//	| NRID  | u8      | 16 bytes | 16 bytes | u8 length, text | u16 length, text| u32 BE  |
//	+-------+---------+----------+----------+-----------------+-----------------+---------+
//
// The CRC covers everything before it. Ids are random; all zeroes is "not known yet".
//
// The version says which data format the directory holds: 1 means format 2, and every later
// format is its own number. A release rejects a version that it does not know before it opens
// any other file, so raising it keeps older releases away from newer data.
package identity

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

const (
	fileName = "identity"
	magic    = "NRID"
	version  = 1 // of a directory in data format 2
	headSize = len(magic) + 1 + 2*len(model.ID{})
	sumSize  = 4

	nodeMax = 128 // bytes of a node id
	addrMax = 261 // bytes of a host:port
	fileMax = headSize + 1 + nodeMax + 2 + addrMax + sumSize
	readMax = 1 << 20 // bytes; a later version may be longer than fileMax
)

// Identity identifies a data directory and the node and cluster that it belongs to.
type Identity struct {
	Cluster  model.ID // zero until the node's metastore replica has caught up for the first time
	Instance model.ID // directory id: a copied directory keeps it, an emptied one gets a new one
	Node     string   // node id
	Addr     string   // API host:port of the last process that served the directory; "" = never served

	// Format is the newest data format that the directory may hold; zero means format 2. Raise it
	// and Save before anything of a newer format is written. It is never lowered.
	Format model.DataFormat
}

// Open reads the identity of a data directory, and creates one if there is none. If the directory belongs
// to another node, Open fails without writing anything.
func Open(fsys disk.FS, dir, node string) (Identity, error) {
	id, err := Read(fsys, dir, node)
	if errors.Is(err, fs.ErrNotExist) {
		id = Identity{Instance: model.NewID(), Node: node}
		return id, id.Save(fsys, dir)
	}
	return id, err
}

// Read is like Open but never writes. It returns fs.ErrNotExist if the directory has no identity.
func Read(fsys disk.FS, dir, node string) (Identity, error) {
	name := path.Join(dir, fileName)
	b, err := disk.ReadFile(fsys, name, readMax)
	if err != nil {
		return Identity{}, err
	}
	id, err := decode(b)
	switch {
	case errors.Is(err, model.ErrFormatVersion):
		return Identity{}, model.InFile(err, name)
	case err != nil:
		return Identity{}, fmt.Errorf("%s: %w; restore it from a backup of this directory, or remove it if the directory is certainly this node's", name, err)
	case id.Node != node:
		return Identity{}, fmt.Errorf("%s is the data directory of node %q (instance %s), and this node is %q: "+
			"give this node a directory of its own, or restore its former node id", dir, id.Node, id.Instance, node)
	}
	return id, nil
}

// CheckFormat returns a *model.FormatError if a data directory holds a newer format than this release
// reads. served reports whether it has an intact identity that names a cluster.
func CheckFormat(fsys disk.FS, dir string) (served bool, err error) {
	name := path.Join(dir, fileName)
	b, _ := disk.ReadFile(fsys, name, readMax) // Open reports what cannot be read
	id, err := decode(b)
	return !id.Cluster.IsZero(), model.InFile(err, name)
}

// Save replaces the identity of a data directory; it is durable when Save returns.
func (id Identity) Save(fsys disk.FS, dir string) error {
	b, err := id.encode()
	if err != nil {
		return err
	}
	return disk.WriteFileAtomic(fsys, path.Join(dir, fileName), b)
}

func (id Identity) encode() ([]byte, error) {
	if id.Node == "" || len(id.Node) > nodeMax || len(id.Addr) > addrMax {
		return nil, fmt.Errorf("%w: identity of node %q at %q", model.ErrInvalid, id.Node, id.Addr)
	}
	b := append(make([]byte, 0, fileMax), magic...)
	b = append(b, versionOf(id.Format))
	b = append(b, id.Cluster[:]...)
	b = append(b, id.Instance[:]...)
	b = append(append(b, byte(len(id.Node))), id.Node...)
	b = append(binary.BigEndian.AppendUint16(b, uint16(len(id.Addr))), id.Addr...)
	return binary.BigEndian.AppendUint32(b, sum(b)), nil
}

func versionOf(format model.DataFormat) byte {
	if format <= model.DataFormat2 {
		return version
	}
	return byte(format)
}

// newerFormat returns the data format of an identity that this release is too old for, else zero.
// A file whose checksum holds with a known version in place of its own is damaged, not newer.
func newerFormat(b []byte) model.DataFormat {
	at := len(magic)
	if len(b) <= at || string(b[:at]) != magic || model.DataFormat(b[at]) <= model.NewestDataFormat {
		return 0
	}
	if body := len(b) - sumSize; body > at {
		known := bytes.Clone(b[:body])
		for f := model.DataFormat2; f <= model.NewestDataFormat; f++ {
			if known[at] = versionOf(f); sum(known) == binary.BigEndian.Uint32(b[body:]) {
				return 0
			}
		}
	}
	return model.DataFormat(b[at])
}

func sum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

func decode(b []byte) (id Identity, err error) {
	damaged := func(what string) (Identity, error) {
		return Identity{}, fmt.Errorf("%w: %s", model.ErrCorrupt, what)
	}
	if found := newerFormat(b); found != 0 {
		return Identity{}, &model.FormatError{Kind: "data format", Found: int(found), Reads: int(model.NewestDataFormat)}
	}
	body := len(b) - sumSize
	switch {
	case body < headSize+1+2 || string(b[:len(magic)]) != magic:
		return damaged("not an identity file")
	case b[len(magic)] != versionOf(model.DataFormat(b[len(magic)])):
		return damaged(fmt.Sprintf("version %d, which no release writes", b[len(magic)]))
	case binary.BigEndian.Uint32(b[body:]) != sum(b[:body]):
		return damaged("checksum")
	}
	if b[len(magic)] != version {
		id.Format = model.DataFormat(b[len(magic)])
	}
	at := len(magic) + 1
	id.Cluster = model.ID(b[at:])
	id.Instance = model.ID(b[at+len(id.Cluster):])
	rest := b[headSize:body]
	n := 1 + int(rest[0])
	if n+2 > len(rest) || n == 1 || n > 1+nodeMax {
		return damaged("length of the node id")
	}
	id.Node = string(rest[1:n])
	if int(binary.BigEndian.Uint16(rest[n:])) != len(rest)-n-2 || len(rest)-n-2 > addrMax {
		return damaged("length of the address")
	}
	id.Addr = string(rest[n+2:])
	return id, nil
}
