package broker

import (
	"errors"
	"path"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/position"
)

func TestFMT4FollowerKeepsSidecarFilesOfAnotherVersion(t *testing.T) {
	var cursorErr error
	r := newRig(t, func(o *Options) { o.CheckCursors = func(disk.FS, string) error { return cursorErr } })
	v := r.create(view("t", 1, func(v *model.TopicView) { v.Owners[0] = "another" }))
	dir, _ := datadir.PartitionDir(r.b.opts.DataDir, "t", 0)
	open := func(positionFile string) error {
		fsys := r.b.opts.FS
		if err := errors.Join(disk.MkdirDurable(fsys, dir), disk.WriteFileAtomic(fsys, path.Join(dir, position.FileName), []byte(positionFile))); err != nil {
			t.Fatal(err)
		}
		topic, _, err := r.b.lookup(v.Name)
		if err == nil {
			_, err = r.b.openFollower(topic, topic.slot(0), &peer.AppendRequest{Topic: v.Name, Epoch: 1})
		}
		return err
	}
	wantErr(t, open("NPO2 and anything"), model.ErrFormatVersion)
	cursorErr = &model.FormatError{}
	wantErr(t, open(""), model.ErrFormatVersion)
	cursorErr = nil
	if err := open("damaged"); err != nil {
		t.Fatal(err)
	}
}
