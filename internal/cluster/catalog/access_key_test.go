package catalog

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

func accessKey(id string) *model.AccessKey {
	return &model.AccessKey{ID: id, Salt: salt(1), Sealed: sealedBy("k1"), CreatedAtMS: 5, CreatedBy: "admin"}
}

func resealed(id string, from, to byte) *ResealedKey {
	return &ResealedKey{ID: id, OldSalt: salt(from), Salt: salt(to), Sealed: sealedBy("k2")}
}

func TestSQS102ChangeAccessKey(t *testing.T) {
	m := newMachine(t, t.TempDir())
	add := func(user, id string) Command { return ChangeAccessKey{Username: user, Add: accessKey(id)} }
	m.ok(CreateUser{Username: "ann"}, CreateUser{Username: "bob"}, CreateUser{Username: "eve"}, add("ann", "annKey"))
	for i := range model.AccessKeysMax {
		m.ok(add("bob", fmt.Sprint("bob", i)))
	}
	before := m.hash()
	for _, s := range []step{
		{add("nobody", "key"), model.ErrUserNotFound},
		{add("", "key"), model.ErrUserNotFound},
		{add("ann", "annKey"), model.ErrAccessKeyExists},
		{add("ann", "bob0"), model.ErrAccessKeyExists},
		{add("bob", "sixth"), model.ErrConflict},
		{add("ann", "a/b"), model.ErrInvalid},
		{add("ann", strings.Repeat("a", model.AccessKeyTextMax+1)), model.ErrInvalid},
		{ChangeAccessKey{Username: "ann", Add: &model.AccessKey{ID: "unsealed"}}, model.ErrInvalid},
		{ChangeAccessKey{Username: "ann"}, model.ErrInvalid},
		{ChangeAccessKey{Username: "ann", Add: accessKey("key"), Remove: "annKey"}, model.ErrInvalid},
		{ChangeAccessKey{Username: "ann", Remove: "bob0"}, model.ErrAccessKeyNotFound},
		{ChangeAccessKey{Username: "ann", Reseal: resealed("annKey", 9, 2)}, model.ErrAccessKeyNotFound},
		{ChangeAccessKey{Username: "ann", Reseal: &ResealedKey{ID: "annKey", OldSalt: salt(1)}}, model.ErrInvalid},
	} {
		if err := m.do(s.do); !errors.Is(err, s.want) || m.hash() != before {
			t.Errorf("%+v: %v, want %v and no change", s.do, err, s.want)
		}
	}

	m.ok(ChangeAccessKey{Username: "ann", Reseal: resealed("annKey", 1, 2)}, SetPassword{Username: "ann", PasswordHash: "h"}, SetGrants{Username: "ann"})
	m.ok(RemoveUser{Username: "bob"}, CreateUser{Username: "bob"}, add("eve", "bob0"), ChangeAccessKey{Username: "eve", Remove: "bob0"})
	holders, err := m.AccessKeyHolders()
	must(t, err)
	want := []model.AccessKey{{ID: "annKey", Salt: salt(2), Sealed: sealedBy("k2"), CreatedAtMS: 5, CreatedBy: "admin"}}
	if len(holders) != 1 || !reflect.DeepEqual(holders[0].AccessKeys, want) {
		t.Errorf("holders: %+v", holders)
	}
}

func TestSQS102ContentsCheckAccessKeys(t *testing.T) {
	holder := func(name string, ids ...string) model.Account {
		u := model.Account{User: model.User{Username: name}}
		for _, id := range ids {
			u.AccessKeys = append(u.AccessKeys, *accessKey(id))
		}
		return u
	}
	must(t, (&Contents{Users: []model.Account{holder("a", "aa1", "aa2", "aa3", "aa4", "aa5"), holder("b", "bb1")}}).Check())
	for want, users := range map[string][]model.Account{
		"at most 5":     {holder("a", "aa1", "aa2", "aa3", "aa4", "aa5", "aa6")},
		"occurs twice":  {holder("a", "key"), holder("b", "key")},
		"access_key_id": {holder("a", "k\ny")},
	} {
		if err := (&Contents{Users: users}).Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}
