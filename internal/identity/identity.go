// Package identity is the one file that says whose a data directory is: of which cluster,
// of which node, and which directory of that node's.
//
// The file "identity" is written before anything else when the directory is made, and
// replaced as a whole when the node learns its cluster or is given another address:
//
//	+-------+---------+----------+----------+-----------------+-----------------+---------+
//	| magic | version | cluster  | instance | node            | address         | CRC-32C |
//	| NRID  | u8 = 1  | 16 bytes | 16 bytes | u8 length, text | u16 length, text| u32 BE  |
//	+-------+---------+----------+----------+-----------------+-----------------+---------+
//
// The CRC covers everything before it. Ids are random; all zeroes is "not known yet".
package identity

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"

	"github.com/narad-mq/narad/internal/disk"
	"github.com/narad-mq/narad/internal/model"
)

const (
	fileName = "identity"
	magic    = "NRID"
	version  = 1
	headSize = len(magic) + 1 + 2*len(model.ID{})
	sumSize  = 4

	nodeMax = 128 // bytes of a node id
	addrMax = 261 // bytes of a host:port
	fileMax = headSize + 1 + nodeMax + 2 + addrMax + sumSize
)

// Identity is whose a data directory is.
type Identity struct {
	Cluster  model.ID // zero until the node's replica was current once
	Instance model.ID // made with the directory: a copy has the same, an emptied one another
	Node     string   // node id
	Addr     string   // host:port of the API of the last process that served it; "" = none has
}

// Open reads the identity of a data directory, or gives it one if it has none. A directory
// of another node is refused, and no byte of it written.
func Open(fsys disk.FS, dir, node string) (Identity, error) {
	id, err := Read(fsys, dir, node)
	if errors.Is(err, fs.ErrNotExist) {
		id = Identity{Instance: model.NewID(), Node: node}
		return id, id.Save(fsys, dir)
	}
	return id, err
}

// Read is Open for who only looks: a directory without identity is fs.ErrNotExist.
func Read(fsys disk.FS, dir, node string) (Identity, error) {
	name := path.Join(dir, fileName)
	b, err := disk.ReadFile(fsys, name, int64(fileMax))
	if err != nil {
		return Identity{}, err
	}
	id, err := decode(b)
	switch {
	case err != nil:
		return Identity{}, fmt.Errorf("%s: %w; restore it from a backup of this directory, or remove it if the directory is certainly this node's", name, err)
	case id.Node != node:
		return Identity{}, fmt.Errorf("%s is the data directory of node %q (instance %s), and this node is %q: "+
			"give this node a directory of its own, or its former node id back", dir, id.Node, id.Instance, node)
	}
	return id, nil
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
	b = append(b, version)
	b = append(b, id.Cluster[:]...)
	b = append(b, id.Instance[:]...)
	b = append(append(b, byte(len(id.Node))), id.Node...)
	b = append(binary.BigEndian.AppendUint16(b, uint16(len(id.Addr))), id.Addr...)
	return binary.BigEndian.AppendUint32(b, sum(b)), nil
}

func sum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

func decode(b []byte) (id Identity, err error) {
	damaged := func(what string) (Identity, error) {
		return Identity{}, fmt.Errorf("%w: %s", model.ErrCorrupt, what)
	}
	body := len(b) - sumSize
	switch {
	case body < headSize+1+2 || string(b[:len(magic)]) != magic:
		return damaged("not an identity")
	case b[len(magic)] != version:
		return damaged(fmt.Sprintf("version %d, want %d", b[len(magic)], version))
	case binary.BigEndian.Uint32(b[body:]) != sum(b[:body]):
		return damaged("checksum")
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
