package devcluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// lockFile is held by Run, so that another process can tell whether the cluster runs.
const lockFile = "cluster.lock"

// requestFile is the file that asks Run to restart a node. Run removes it and starts the node as its own
// child, so the node gets the same secret, log output and Ctrl-C handling as the others.
func requestFile(dir, id string) string { return filepath.Join(dir, id+".start") }

// StartCommand is the command line that calls StartNode.
func StartCommand(dir, id string) string {
	if strings.ContainsAny(dir, " '&();") {
		dir = `"` + dir + `"`
	}
	return "narad cluster dev start " + id + " --dir " + dir
}

// StartNode asks the cluster that runs in dir to restart a node, unless the node is running. It returns the
// node's API address once that responds. The node need not be ready, because other nodes may be down too.
func StartNode(ctx context.Context, dir, id string) (addr string, err error) {
	n, err := find(dir, id)
	if err != nil {
		return "", err
	}
	if err := os.WriteFile(requestFile(dir, id), nil, 0o600); err != nil {
		return "", err
	}
	defer os.Remove(requestFile(dir, id)) // still there if the node was already running
	for deadline := time.Now().Add(readyWait); clock.Sleep(ctx, clock.Real(), readyPoll); {
		why := n.probe(ctx, "/healthz")
		if why == "" {
			return n.api(), nil
		}
		if time.Now().After(deadline) {
			return "", fmt.Errorf("%s is not responding after %s (%s): see its log in the output of 'narad cluster dev'", id, readyWait, why)
		}
	}
	return "", ctx.Err()
}

// find returns a node of the cluster that runs in dir.
func find(dir, id string) (node, error) {
	l, err := readLayout(dir)
	i := slices.IndexFunc(l.Nodes, func(n node) bool { return n.ID == id })
	switch {
	case err != nil:
		return node{}, err
	case len(l.Nodes) == 0:
		return node{}, fmt.Errorf("%s holds no cluster: name the directory that the banner of 'narad cluster dev' shows", dir)
	case i < 0:
		return node{}, fmt.Errorf("the cluster in %s has no node %q, only n1 to n%d", dir, id, len(l.Nodes))
	}
	unlock, err := disk.Lock(filepath.Join(dir, lockFile))
	switch {
	case errors.Is(err, disk.ErrLocked):
		return l.Nodes[i], nil
	case err != nil:
		return node{}, err
	}
	return node{}, errors.Join(fmt.Errorf("the cluster is not running: 'narad cluster dev --dir %s' starts all its nodes", dir), unlock())
}
