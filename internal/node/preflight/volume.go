package preflight

import (
	"cmp"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"time"

	"github.com/narad-mq/narad/internal/node/backup"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/identity"
)

const (
	syncSlow = 100 * time.Millisecond // each produce waits for one
	roomLow  = 1 << 30                // bytes above the reserve
)

func (c *checker) dataDir() string { return filepath.ToSlash(c.Config.Storage.DataDir) }

func (c *checker) volume() {
	dir := c.dataDir()
	for ; dir != path.Dir(dir); dir = path.Dir(dir) {
		if _, err := c.FS.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	switch took, err := c.trySync(dir); {
	case err != nil:
		c.note(Fail, "cannot write in %s: %v: make this user its owner, free space, or change storage.data_dir", dir, err)
		return
	case took > syncSlow:
		c.note(Warn, "a sync in %s took %v, and every produce waits for one: use a faster disk", dir, took)
	default:
		c.note(OK, "a sync in %s took %v", dir, took)
	}
	switch space, err := c.FS.Space(dir); {
	case err != nil:
		c.note(Fail, "%v", err)
	case space.Available < uint64(max(c.Config.Storage.ReserveBytes, 0))+roomLow:
		c.note(Warn, "%d of %d MiB are free, and produces are rejected below storage.reserve_bytes: free space", space.Available>>20, space.Total>>20)
	default:
		c.note(OK, "%d of %d MiB are free", space.Available>>20, space.Total>>20)
	}
	c.fileSystem(dir)
	c.checkIdentity()
}

func (c *checker) trySync(dir string) (time.Duration, error) {
	name := path.Join(dir, ".narad-check-"+rand.Text())
	f, err := c.FS.Open(name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return 0, err
	}
	began := c.Clock.Now()
	_, err = f.WriteAt(make([]byte, 4096), 0)
	err = cmp.Or(err, f.Sync())
	return c.Clock.Now().Sub(began).Round(time.Microsecond), cmp.Or(err, f.Close(), c.FS.Remove(name))
}

// checkIdentity checks that the data directory belongs to this node and has a format that it reads.
func (c *checker) checkIdentity() {
	dir, check := c.dataDir(), checkFormats
	if _, err := c.FS.Stat(path.Join(dir, datadir.Lock)); err == nil {
		unlock, err := disk.Lock(path.Join(dir, datadir.Lock))
		if err == nil {
			err = unlock()
		}
		if err != nil {
			c.note(Fail, "%v: a node is running on this directory, or it belongs to another user", err)
			check = CheckStart // the files of a running node change, and it holds the lock of fsm.db
		}
	}
	if err := check(c.FS, dir); err != nil {
		c.note(Fail, "%v", err)
		return
	}
	_, unfinished := backup.ReadReceipt(c.FS, dir)
	id, err := identity.Read(c.FS, dir, c.Config.Cluster.NodeID)
	switch err := cmp.Or(unfinished, err); {
	case errors.Is(err, fs.ErrNotExist):
		c.note(OK, "%s is new: the node starts without data", dir)
	case err != nil:
		c.note(Fail, "%v", err)
	default:
		c.cluster = id.Cluster
		c.note(OK, "%s belongs to node %s of cluster %s", dir, id.Node, cmp.Or(id.Cluster.String(), "(none yet)"))
	}
}
