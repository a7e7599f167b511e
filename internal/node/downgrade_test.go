package node

import (
	"errors"
	"testing"

	"github.com/narad-mq/narad/internal/catalog"
	"github.com/narad-mq/narad/internal/config"
	"github.com/narad-mq/narad/internal/model"
)

func TestAUTH15SecurityIsTurnedOffOnlyOnPurpose(t *testing.T) {
	cfg := settings(t)
	run := func(f func(*Node)) error {
		n, err := start(t.Context(), cfg)
		if err != nil {
			return err
		}
		defer n.Close()
		f(n)
		return nil
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	peers := []config.Peer{{ID: "n1", RaftAddr: cfg.Cluster.Addr, APIAddr: cfg.HTTP.Addr}}
	must(run(func(n *Node) {
		n.stopRecovery()
		must(n.store.Propose(t.Context(), catalog.CreateUser{Username: model.RootUsername, PasswordHash: "x", Root: true}))
		n.recovered.Store(false)
		request(t, n, 200, "GET", "/v1/topics", "") // alone it is its operator's

		n.cfg.Cluster.Peers = peers
		n.recovered.Store(true)
		request(t, n, 200, "GET", "/v1/topics", "") // it ran before the cluster was secured

		n.recovered.Store(false) // it hears of root while it catches up
		request(t, n, 503, "GET", "/v1/topics", "")
		must(n.recoverOwned(t.Context()))
		if err := n.Wait(t.Context()); !errors.Is(err, errDowngrade) {
			t.Errorf("caught up: %v", err)
		}
	}))

	cfg.Cluster.Peers = peers
	if err := run(func(*Node) {}); !errors.Is(err, errDowngrade) {
		t.Errorf("started again: %v", err)
	}
	cfg.Security.AllowDowngrade = true
	must(run(func(*Node) {}))
}
