package main

import (
	"bufio"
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

// clusterRecover is the way back when most voters have lost their metadata for good.
func clusterRecover(r *remote) *cobra.Command {
	var file, by string
	var yes bool
	c := &cobra.Command{
		Use: "recover", Short: "Make what this stopped node holds the cluster, when most voters are lost for good", Args: cobra.NoArgs,
		Long: "Make the metadata of this node, which must be stopped, a cluster of this node alone.\n\n" +
			"Only for when most voters have lost their volumes for good, and nobody can be elected any\n" +
			"more. Run it on one node: the one that was up last. Whatever it does not hold is lost. Then\n" +
			"start it, and start every other node with an empty metastore directory: they join it, and\n" +
			"keep the messages they have. A member that comes back with its old metadata is refused.",
		Example: "  narad cluster recover --node-id n1 --data-dir /var/lib/narad",
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := settings(cmd, file)
			if err != nil {
				return err
			}
			if err := cfg.Validate(); err != nil {
				return err
			}
			return recoverCluster(&cfg, r, by, yes)
		},
	}
	fl := c.Flags()
	fl.StringVar(&file, "config", "", "YAML or JSON file to read, as for serve")
	fl.StringVar(&by, "by", operator(), "who decides this, for the record")
	fl.BoolVar(&yes, "yes", false, "do not ask")
	for _, f := range serveFlags() {
		if f.name == "node-id" || f.name == "data-dir" {
			fl.String(f.name, "", f.help)
		}
	}
	return c
}

// operator is who runs this command, as far as the machine knows.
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

func recoverCluster(cfg *config.Config, io *remote, by string, yes bool) error {
	log := slog.New(slog.NewTextHandler(io.err, &slog.HandlerOptions{Level: slog.LevelWarn}))
	r, err := node.Recover(cfg, by, log, func(r catalog.Recovery) error {
		fmt.Fprintf(io.err, "The metadata of node %s, up to index %d of cluster %s, becomes a cluster of this node alone.\n"+
			"What only these servers knew is lost: %s. They must never start with their old metadata again.\n"+
			"Remote children, if there are any, are paused until `narad topic resume`, because %s.\n",
			r.Node, r.Index, r.Former, strings.Join(r.Lost, ", "), catalog.RecoveryPause)
		if yes {
			return nil
		}
		fmt.Fprintf(io.err, "Type %s to go on: ", r.Node)
		line, err := bufio.NewReader(io.in).ReadString('\n')
		if strings.TrimSpace(line) != r.Node {
			return errors.Join(errNotConfirmed, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return io.say(r, "Node %s is now cluster %s, alone. Start it, then the others with an empty metastore directory.", r.Node, r.Cluster)
}
