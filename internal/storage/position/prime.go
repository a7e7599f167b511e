package position

import (
	"errors"
	"os"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// prepare prepares the file for the first write after a start or a forget. The
// newest record may be in the page cache only, and the first window write
// overwrites the other slot, so the file is synced before that.
func (t *Tracked) prepare(h *workspace) error {
	if t.file.primed {
		return nil
	}
	h.primed = true
	dir, err := t.pin()
	if err != nil {
		return err
	}
	err = t.prepareIn(h, dir)
	if err = errors.Join(err, dir.Close()); err != nil {
		t.release()
		return err
	}
	t.file.primed = true
	t.idle()
	return nil
}

func (t *Tracked) prepareIn(h *workspace, dir disk.Dir) error {
	f, err := open(dir, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return err
	}
	if t.c.room() {
		t.keepOpen(f)
	} else {
		defer f.Close()
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	t.file.fileID = info.ID
	if err := t.checkSameFile(); err != nil {
		return err
	}
	st, err := readState(dir, FileName, t.inc)
	if err != nil {
		return err
	}
	t.c.reportDamage(t.key, st)
	anchor := st.newest()
	if err := t.initFile(h, f, info.Size, st, anchor); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		t.file.suspect = true
		return err
	}
	// Always, not only when it was created just now: an earlier process may have
	// died between creating it and syncing the directory.
	if err := dir.Sync(); err != nil {
		return err
	}
	t.file.window = int64(1 - max(anchor, 0))
	t.file.seq = st.seq
	return nil
}

// initFile extends the file with zeros to hold both slots, which allocates their space before the disk can
// fill up. If an earlier sync failed, it also rewrites the newest slot, because a second sync alone would
// prove nothing.
func (t *Tracked) initFile(h *workspace, f disk.File, size int64, st *state, anchor int) error {
	if size < 2*pageSize {
		if _, err := f.WriteAt(make([]byte, 2*pageSize-size), size); err != nil {
			return err
		}
	}
	if !t.file.suspect || anchor < 0 {
		return nil
	}
	h.slot = st.slots[anchor].append(h.slot[:0])
	return writeSlot(f, int64(anchor), h.slot)
}

func (c *Committer) reportDamage(k model.PartitionKey, st *state) {
	for _, err := range st.damage {
		c.limit.Warn(c.opts.Logger, "damage", "consumer position on disk is damaged; its last intact copy is used",
			"topic", k.Topic, "partition", k.Partition, "err", err)
	}
}
