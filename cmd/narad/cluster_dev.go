package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/cmd/narad/internal/devcluster"
)

func clusterDev(r *remote) *cobra.Command {
	o := devcluster.Options{Logs: r.out, Events: r.err}
	c := &cobra.Command{
		Use: "dev", Short: "Run a playground cluster on this machine", Args: cobra.NoArgs,
		Long: "Run several nodes as processes on loopback, until Ctrl-C stops them all.\n\n" +
			"Authentication is off, as in 'narad server start --dev': curl needs no password. Traffic\n" +
			"between the nodes proves a secret that is made up at each start.\n\n" +
			"Data is kept in a scratch directory that is removed at the end. A directory given with\n" +
			"--dir is kept: the same command starts the same cluster again, with more --nodes a larger one.",
		Example: "  narad cluster dev\n  narad cluster dev --nodes 5 --dir ./playground --base-port 9000",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkDevOptions(o, cmd.Flags().Changed("nodes")); err != nil {
				return usageError{err}
			}
			if r.json {
				o.Logs = r.err
			}
			err := devcluster.Run(cmd.Context(), o, func(dir string, nodes []devcluster.Running) error {
				if r.json {
					return printJSON(r.out, map[string]any{"dir": dir, "nodes": nodes})
				}
				var banner bytes.Buffer // one write, so that no node logs into the middle of it
				devClusterBanner(&banner, nodes, dir, o.Dir == "")
				_, err := banner.WriteTo(r.out)
				return err
			})
			if errors.As(err, &devcluster.MismatchError{}) {
				return usageError{err}
			}
			return err
		},
	}
	fl := c.Flags()
	fl.IntVar(&o.Nodes, "nodes", 0, fmt.Sprintf("how many nodes, %d to %d (default %d, or as many as --dir has)", devcluster.NodesMin, devcluster.NodesMax, devcluster.NodesMin))
	fl.StringVar(&o.Dir, "dir", "", "keep the data here")
	fl.IntVar(&o.BasePort, "base-port", 0, "API of the first node; each node takes this port and the next (default 7942, or free ports)")
	fl.StringVar(&o.LogLevel, "log-level", "warn", "what the nodes log: debug, info, warn or error")
	c.AddCommand(clusterDevStart(r))
	return c
}

func clusterDevStart(r *remote) *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use: "start <id> --dir <directory>", Short: "Start a node of a running playground cluster again", Args: cobra.ExactArgs(1),
		Example: "  narad cluster dev start n3 --dir ./playground",
		RunE: func(cmd *cobra.Command, args []string) error {
			if dir == "" {
				return usageError{errors.New("--dir is missing: the banner of 'narad cluster dev' shows it")}
			}
			addr, err := devcluster.StartNode(cmd.Context(), dir, args[0])
			if err != nil {
				return err
			}
			return r.say(map[string]string{"id": args[0], "addr": addr}, "%s runs at http://%s; 'narad cluster wait' ends once it has caught up.", args[0], addr)
		},
	}
	c.Flags().StringVar(&dir, "dir", "", "the directory of the cluster, as its banner shows it")
	return c
}

// basePortMax leaves room for the ports of the last node.
const basePortMax = 65535 - 2*devcluster.NodesMax

func checkDevOptions(o devcluster.Options, nodesGiven bool) error {
	if nodesGiven && (o.Nodes < devcluster.NodesMin || o.Nodes > devcluster.NodesMax) {
		return fmt.Errorf("--nodes %d: want %d to %d; 'narad server start --dev' runs one", o.Nodes, devcluster.NodesMin, devcluster.NodesMax)
	}
	if o.BasePort < 0 || o.BasePort > basePortMax {
		return fmt.Errorf("--base-port %d: want 1 to %d", o.BasePort, basePortMax)
	}
	switch o.LogLevel {
	case "debug", "info", "warn", "error":
		return nil
	}
	return fmt.Errorf("--log-level %q: want debug, info, warn or error", o.LogLevel)
}

// devClusterBanner says that the cluster is ready, and what to type.
func devClusterBanner(w io.Writer, nodes []devcluster.Running, dir string, scratch bool) {
	fmt.Fprintf(w, "\nnarad  cluster of %d nodes: auth OFF, bound to loopback only\n\n", len(nodes))
	var urls []string
	for _, n := range nodes {
		urls = append(urls, "http://"+n.Addr)
		fmt.Fprintf(w, "  %s  http://%s  process %d\n", n.ID, n.Addr, n.PID)
	}
	first, last := nodes[0], nodes[len(nodes)-1]
	flag := ""
	if first.Addr != defaultServer {
		flag = " -s http://" + first.Addr
	}
	fmt.Fprintf(w, `
  narad topic create orders%[1]s
  narad produce orders '{"hello":"world"}'%[1]s
  narad consume orders --wait 5s -s http://%[2]s
  narad cluster members%[1]s

`, flag, nodes[1].Addr)
	fmt.Fprintf(w, "To have commands without -s use whichever node runs:\n\n  export NARAD_ADDR=%s\n\n", strings.Join(urls, ","))
	fmt.Fprintf(w, "Each message is on three nodes. Kill one, go on with the others, and start it again:\n\n  kill -9 %d\n  %s\n\n",
		last.PID, devcluster.StartCommand(dir, last.ID))
	if scratch {
		fmt.Fprint(w, "Ctrl-C stops all nodes and removes their data.\n\n")
		return
	}
	fmt.Fprintf(w, "Ctrl-C stops all nodes; their data stays in %s.\n\n", dir)
}
