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

// requestFile asks Run to start a node that has ended; Run removes it as it does. The node so stays
// its child, with its secret, its log and its Ctrl-C.
func requestFile(dir, id string) string { return filepath.Join(dir, id+".start") }

// StartCommand is the command line that calls StartNode.
func StartCommand(dir, id string) string {
	if strings.ContainsAny(dir, " '&();") {
		dir = `"` + dir + `"`
	}
	return "narad cluster dev start " + id + " --dir " + dir
}

// StartNode has the cluster that runs in dir start a node again, unless it runs, and returns the
// address of its API once that answers. It need not be ready: others may be down too.
func StartNode(ctx context.Context, dir, id string) (addr string, err error) {
	n, err := find(dir, id)
	if err != nil {
		return "", err
	}
	if err := os.WriteFile(requestFile(dir, id), nil, 0o600); err != nil {
		return "", err
	}
	defer os.Remove(requestFile(dir, id)) // still there if the node never ended
	for deadline := time.Now().Add(readyWait); clock.Sleep(ctx, clock.Real(), readyPoll); {
		why := n.probe(ctx, "/healthz")
		if why == "" {
			return n.api(), nil
		}
		if time.Now().After(deadline) {
			return "", fmt.Errorf("%s does not answer after %s (%s): its log is where 'narad cluster dev' runs", id, readyWait, why)
		}
	}
	return "", ctx.Err()
}

// find is a node of the cluster that runs in dir.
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
	return node{}, errors.Join(fmt.Errorf("the cluster does not run: 'narad cluster dev --dir %s' starts all its nodes", dir), unlock())
}
