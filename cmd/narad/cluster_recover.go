package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/user"
	"strings"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/node/node"
)

// clusterRecover rebuilds the cluster from one node after a majority of voters have lost their metadata.
func clusterRecover(r *app) *cobra.Command {
	var file, by string
	var yes bool
	c := &cobra.Command{
		Use: "recover", Short: "Rebuild the cluster from this stopped node after losing the Raft quorum for good", Args: cobra.NoArgs,
		Long: "Turn the metadata of this node, which must be stopped, into a new single-node cluster.\n\n" +
			"Use it only when a majority of voters have permanently lost their data directories, so that no\n" +
			"leader can be elected. Run it on one node: the one that was up last. Metadata that this node does\n" +
			"not have is lost.\n\n" +
			"Then start this node, and start every other node with an empty metastore directory. They rejoin and\n" +
			"keep their messages. A member that returns with its old metadata is rejected.",
		Example: "  narad cluster recover --node-id n1 --data-dir /var/lib/narad",
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := settings(cmd, file)
			if err = cmp.Or(err, cfg.Validate()); err != nil {
				return err
			}
			return recoverCluster(&cfg, r, by, yes)
		},
	}
	fl := c.Flags()
	fl.StringVar(&file, "config", "", "YAML or JSON config file, as for 'narad serve'")
	fl.StringVar(&by, "by", operator(), "name to record as the operator of the recovery")
	fl.BoolVar(&yes, "yes", false, "do not ask for confirmation")
	for _, f := range serveFlags() {
		if f.name == "node-id" || f.name == "data-dir" {
			fl.String(f.name, "", f.help)
		}
	}
	return c
}

// operator returns user@host for whoever runs this command.
func operator() string {
	name, host := "unknown", "unknown"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	if h, err := os.Hostname(); err == nil {
		host = h
	}
	return name + "@" + host
}

var errNotConfirmed = errors.New("not confirmed; nothing was changed")

func recoverCluster(cfg *config.Config, io *app, by string, yes bool) error {
	log := slog.New(slog.NewTextHandler(io.err, &slog.HandlerOptions{Level: slog.LevelWarn}))
	r, err := node.Recover(cfg, by, log, func(r catalog.Recovery) error {
		fmt.Fprintf(io.err, "The metadata of node %s, up to index %d of cluster %s, will become a new single-node cluster.\n"+
			"Metadata that only these servers had is lost: %s. They must never start with their old metadata again.\n"+
			"Remote children, if there are any, are paused until `narad topic resume`, because %s.\n",
			r.Node, r.Index, r.Former, strings.Join(r.Lost, ", "), catalog.RecoveryPause)
		if yes {
			return nil
		}
		fmt.Fprintf(io.err, "Type %s to continue: ", r.Node)
		line, err := bufio.NewReader(io.in).ReadString('\n')
		if strings.TrimSpace(line) != r.Node {
			return errors.Join(errNotConfirmed, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return io.say(r, "Node %s is now the only member of cluster %s. Start it, then start the others with an empty metastore directory.", r.Node, r.Cluster)
}
