package access

import (
	"context"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
)

func cachedHeader(t testing.TB) (*Authenticator, string) {
	users := newReplica()
	users.set(t, "service-orders", "a-password-of-26-letters-x", model.Grant{Action: model.ActionProduce, Patterns: []string{"orders-*"}})
	a := New(Options{Users: constant{users}, Clock: clock.Real(), Logger: telemetry.Discard(), Cost: bcrypt.MinCost})
	header := basic("service-orders", "a-password-of-26-letters-x")
	if _, err := a.Authenticate(context.Background(), header); err != nil {
		t.Fatal(err)
	}
	return a, header
}

// constant is a replica whose version is one load, as the metastore's.
type constant struct{ *replica }

func (c constant) UsersVersion() uint64 { return c.version }

func BenchmarkAuthenticateCached(b *testing.B) {
	a, header := cachedHeader(b)
	defer a.Close()
	conn := from("10.0.0.1")
	b.ReportAllocs()
	for b.Loop() {
		c, err := a.Authenticate(conn, header)
		if err != nil || c.MayProduce("orders-eu") != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkAuthenticateCachedParallel(b *testing.B) {
	a, header := cachedHeader(b)
	defer a.Close()
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		conn := from("10.0.0.1")
		for pb.Next() {
			if _, err := a.Authenticate(conn, header); err != nil {
				b.Error(err)
				return
			}
		}
	})
}
