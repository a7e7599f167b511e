// Package devcluster implements narad cluster dev. It assigns ports and directories to several nodes on this
// machine, and runs each node as a child process of the current binary.
package devcluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Sizes of a development cluster. A cluster of fewer than three nodes cannot survive the loss of one.
const (
	NodesMin = 3
	NodesMax = 9
)

// Options describe a development cluster.
type Options struct {
	Nodes    int    // 0 = as many as Dir has, else NodesMin
	Dir      string // "" = a temporary directory, which is removed on exit
	BasePort int    // 0 = the default port, or free ports if that is taken
	LogLevel string

	Logs   io.Writer // receives the nodes' output, each line prefixed with its node's id
	Events io.Writer // receives a line when a node exits or restarts
}

// MismatchError reports that the options do not match the cluster that the directory holds.
type MismatchError struct{ error }

// Running is a node that was started.
type Running struct {
	ID   string `json:"id"`
	Addr string `json:"addr"` // host:port of its API
	PID  int    `json:"pid"`
}

// Run runs the cluster until ctx ends. It calls ready with the cluster's directory once every node is ready.
func Run(ctx context.Context, o Options, ready func(dir string, nodes []Running) error) (err error) {
	if o.Dir == "" {
		if o.Dir, err = os.MkdirTemp("", "narad-cluster-"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(o.Dir)) }()
	}
	if o.Dir, err = filepath.Abs(o.Dir); err != nil {
		return err
	}
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return err
	}
	unlock, err := disk.Lock(filepath.Join(o.Dir, lockFile))
	if err != nil {
		return fmt.Errorf("run a cluster in %s: %w", o.Dir, err)
	}
	defer func() { err = errors.Join(err, unlock()) }()
	l, err := openLayout(o)
	if err != nil {
		return err
	}
	binary, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	secret := rand.Text() + rand.Text() // not stored, because this process starts all nodes
	s := newSupervisor(o.Logs, o.LogLevel == "warn" || o.LogLevel == "error")
	defer s.stop(o.Events)
	for _, n := range l.Nodes {
		if err := s.start(n, binary, l.environment(n, o, secret)); err != nil {
			return fmt.Errorf("start %s: %w", n.ID, err)
		}
	}
	if err := s.awaitReady(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	var nodes []Running
	for _, p := range s.processes {
		nodes = append(nodes, Running{ID: p.node.ID, Addr: p.node.api(), PID: p.cmd.Process.Pid})
	}
	if err := ready(o.Dir, nodes); err != nil {
		return err
	}
	return s.watch(ctx, o)
}

// environment returns a node's environment: that of this process, with all NARAD_* variables replaced.
func (l *layout) environment(n node, o Options, secret string) []string {
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "NARAD_") })
	var peers, initial []string
	for _, p := range l.Nodes[:l.Initial] {
		peers = append(peers, config.Peer{ID: p.ID, RaftAddr: p.raft(), APIAddr: p.api()}.String())
		initial = append(initial, p.ID)
	}
	return append(env,
		"NARAD_NODE_ID="+n.ID,
		"NARAD_DATA_DIR="+filepath.Join(o.Dir, n.ID),
		"NARAD_HTTP_ADDR="+n.api(),
		"NARAD_CLUSTER_ADDR="+n.raft(),
		"NARAD_CLUSTER_ADVERTISE_ADDR="+n.raft(),
		"NARAD_CLUSTER_PEERS="+strings.Join(peers, ","),
		"NARAD_CLUSTER_INITIAL_MEMBERS="+strings.Join(initial, ","),
		"NARAD_CLUSTER_SECRET="+secret,
		"NARAD_TOPIC_DEFAULT_REPLICAS=3", // a cluster has at least three nodes
		"NARAD_SECURITY_ENABLED=false",
		"NARAD_SECURITY_ALLOW_INSECURE_CLUSTER=true",
		"NARAD_LOG_FORMAT=text",
		"NARAD_LOG_LEVEL="+o.LogLevel,
	)
}
