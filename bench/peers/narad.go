package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// narad is one node or a cluster of three, with the default configuration.
type narad struct {
	servers     *servers
	addrs       []string
	pprofAddr   string // of the first node
	admin, user string // empty without authentication
}

func startNarad(ctx context.Context, s *servers, binary string, replicated, auth bool) (system, error) {
	nodes := 1
	if replicated {
		nodes = 3
	}
	addrs, err := freeAddrs(2*nodes + 1)
	if err != nil {
		return nil, err
	}
	n := &narad{servers: s, addrs: addrs[:nodes], pprofAddr: addrs[2*nodes]}
	raftAddrs := addrs[nodes:]
	var peers []string
	for i, addr := range n.addrs {
		peers = append(peers, fmt.Sprintf("n%d@%s/%s", i, raftAddrs[i], portOf(addr)))
	}
	for i, addr := range n.addrs {
		id := fmt.Sprint("n", i)
		env := []string{"NARAD_NODE_ID=" + id, "NARAD_CLUSTER_ADDR=" + raftAddrs[i], fmt.Sprint("NARAD_SECURITY_ENABLED=", auth)}
		if replicated {
			env = append(env, "NARAD_CLUSTER_PEERS="+strings.Join(peers, ","), "NARAD_CLUSTER_SECRET="+strings.Repeat("5e", 32),
				"NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT=true", fmt.Sprint("NARAD_SECURITY_ALLOW_INSECURE_CLUSTER=", !auth))
		}
		if auth {
			env = append(env, "NARAD_ADMIN_PASSWORD="+password)
		}
		if i == 0 {
			env = append(env, "NARAD_HTTP_PPROF_ADDR="+n.pprofAddr)
		}
		if err := s.start(id, env, binary, "serve", "--addr", addr, "--data-dir", filepath.Join(s.dir, id)); err != nil {
			return nil, err
		}
	}
	if err := n.awaitAll(ctx, "/readyz"); err != nil || !auth {
		return n, err
	}

	n.admin, n.user = "admin", username
	user := fmt.Sprintf(`{"username":%q,"password":%q,"grants":[{"action":"produce","patterns":["*"]},{"action":"consume","patterns":["*"]}]}`,
		username, password)
	if err := n.post(ctx, "/v1/users", user); err != nil {
		return nil, err
	}
	return n, n.awaitAll(ctx, "/v1/topics")
}

func (n *narad) version() string { return "" }

// awaitAll waits until every node responds to the user's GET with 200.
func (n *narad) awaitAll(ctx context.Context, target string) error {
	return n.servers.await(ctx, func(ctx context.Context) error {
		for _, addr := range n.addrs {
			c, err := dialHTTP(ctx, addr, n.user)
			if err != nil {
				return err
			}
			c.text("GET ", target)
			if _, err := c.do(nil, 200); err != nil {
				return err
			}
		}
		return nil
	})
}

// post creates something as the admin. A 409 means that an earlier attempt succeeded.
func (n *narad) post(ctx context.Context, target, body string) error {
	return n.servers.await(ctx, func(ctx context.Context) error {
		c, err := dialHTTP(ctx, n.addrs[0], n.admin)
		if err != nil {
			return err
		}
		c.text("POST ", target)
		_, err = c.do([]byte(body), 201, 409)
		return err
	})
}

func (n *narad) create(ctx context.Context, name string) (queue, error) {
	if err := n.post(ctx, "/v1/topics", fmt.Sprintf(`{"name":%q,"replicas":%d}`, name, len(n.addrs))); err != nil {
		return nil, err
	}
	t := &topic{ctx: ctx, narad: n, path: "/v1/topics/" + name}
	err := n.awaitAll(ctx, t.path)
	if err != nil {
		return nil, err
	}
	if t.control, err = t.dial(0); err != nil {
		return nil, err
	}
	return t, n.servers.await(ctx, func(context.Context) error {
		lagging, err := t.sum(func(p partitionStats) int64 { return int64(len(n.addrs) - max(1, len(p.InSync))) })
		if err == nil && lagging > 0 {
			return errors.New("not all replicas are in sync")
		}
		return err
	})
}

// release keeps the topic: Narad removes files in the background, which would disturb the next run.
func (n *narad) release(context.Context, string) error { return nil }

// profile writes a CPU profile of the first node, over the duration rounded up to seconds.
func (n *narad) profile(ctx context.Context, dir, name string, duration time.Duration) error {
	c, err := dialHTTP(ctx, n.pprofAddr, "")
	if err != nil {
		return err
	}
	c.text(fmt.Sprintf("GET /debug/pprof/profile?seconds=%.0f", math.Ceil(duration.Seconds())))
	profile, err := c.do(nil, 200)
	if err != nil {
		return fmt.Errorf("profile: %w", err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	name += fmt.Sprintf("-nodes%d", len(n.addrs))
	if n.user != "" {
		name += "-auth"
	}
	return os.WriteFile(filepath.Join(dir, name+".pprof"), profile, 0o644)
}
