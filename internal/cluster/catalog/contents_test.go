package catalog

import (
	"log/slog"
	"reflect"
	"testing"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
)

func TestBAK6ContentsAreAllButRemoteChildren(t *testing.T) {
	topic := TopicContents{Topic: model.Topic{Name: "a", Partitions: 1, Children: []string{"far"}}, Schemas: map[int][]byte{1: []byte("{}")}}
	far := TopicContents{Topic: model.Topic{Name: "far", Parent: "a", Remote: &model.RemoteChild{Name: "dr"}}}
	users := []model.Account{{User: model.User{Username: "u"}, PasswordHash: "h"}}
	seed := Seed{Contents: Contents{[]TopicContents{topic, far}, users}, Copies: map[string][][]string{"a": {{"n1"}}, "far": {{""}}}}
	dir := t.TempDir()
	if err := seed.Write(dir, 2); err != nil {
		t.Fatal(err)
	}
	m, err := Open(Options{Dir: dir, Knows: NewestType, Clock: clock.Real(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	topic.Children = []string{}
	got, remote, err := m.Contents()
	if err != nil || len(remote) != 1 || !reflect.DeepEqual(got, Contents{[]TopicContents{topic}, users}) {
		t.Errorf("%+v without %v, %v", got, remote, err)
	}
}
