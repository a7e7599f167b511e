package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/cmd/narad/internal/devcluster"
	"github.com/narad-mq/narad/internal/api/console"
)

func clusterDev(r *app) *cobra.Command {
	o := devcluster.Options{Logs: r.out, Events: r.err}
	c := &cobra.Command{
		Use: "dev", Short: "Run a local development cluster", Args: cobra.NoArgs,
		Long: "Run several nodes as local processes on the loopback interface. Ctrl-C stops them all.\n\n" +
			"Authentication is off, as with 'narad server start --dev', so curl needs no password. The nodes\n" +
			"authenticate each other with a secret that is generated at each start.\n\n" +
			"Data goes into a temporary directory that is removed on exit. With --dir the data is kept: the same\n" +
			"command restarts the same cluster, and a higher --nodes adds nodes to it.",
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
				var banner bytes.Buffer // one write, so that node logs cannot interleave with it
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
	fl.IntVar(&o.Nodes, "nodes", 0, fmt.Sprintf("number of nodes, %d to %d (default %d, or as many as --dir has)", devcluster.NodesMin, devcluster.NodesMax, devcluster.NodesMin))
	fl.StringVar(&o.Dir, "dir", "", "directory that keeps the data between runs")
	fl.IntVar(&o.BasePort, "base-port", 0, "API port of the first node; each node uses two consecutive ports (default 7942, or any free ports)")
	fl.StringVar(&o.LogLevel, "log-level", "warn", "log level of the nodes: debug, info, warn or error")
	c.AddCommand(clusterDevStart(r))
	return c
}

func clusterDevStart(r *app) *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use: "start <id> --dir <directory>", Short: "Restart a stopped node of a running development cluster", Args: cobra.ExactArgs(1),
		Example: "  narad cluster dev start n3 --dir ./playground",
		RunE: func(cmd *cobra.Command, args []string) error {
			if dir == "" {
				return usagef("--dir is missing: the banner of 'narad cluster dev' shows it")
			}
			addr, err := devcluster.StartNode(cmd.Context(), dir, args[0])
			if err != nil {
				return err
			}
			return r.say(map[string]string{"id": args[0], "addr": addr}, "%s is running at http://%s; 'narad cluster wait' returns once it has caught up.", args[0], addr)
		},
	}
	c.Flags().StringVar(&dir, "dir", "", "the cluster's directory, as shown in the banner of 'narad cluster dev'")
	return c
}

// basePortMax leaves room for the ports of the last node.
const basePortMax = 65535 - 2*devcluster.NodesMax

func checkDevOptions(o devcluster.Options, nodesGiven bool) error {
	if nodesGiven && (o.Nodes < devcluster.NodesMin || o.Nodes > devcluster.NodesMax) {
		return fmt.Errorf("--nodes %d: want %d to %d; for a single node use 'narad server start --dev'", o.Nodes, devcluster.NodesMin, devcluster.NodesMax)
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

// devClusterBanner announces that the cluster is ready and suggests commands to try.
func devClusterBanner(w io.Writer, nodes []devcluster.Running, dir string, scratch bool) {
	fmt.Fprintf(w, "\nnarad  cluster of %d nodes: auth OFF, bound to loopback only\n\n", len(nodes))
	var urls []string
	for _, n := range nodes {
		urls = append(urls, "http://"+n.Addr)
		fmt.Fprintf(w, "  %s  http://%s  process %d\n", n.ID, n.Addr, n.PID)
	}
	first, last := nodes[0], nodes[len(nodes)-1]
	fmt.Fprintf(w, "\nWeb console, on every node: http://%s%s\n", first.Addr, console.Path)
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
	fmt.Fprintf(w, "To let commands fail over between the nodes without -s:\n\n  export NARAD_ADDR=%s\n\n", strings.Join(urls, ","))
	fmt.Fprintf(w, "Each message is stored on three nodes. Kill one, keep working with the others, and restart it:\n\n  kill -9 %d\n  %s\n\n",
		last.PID, devcluster.StartCommand(dir, last.ID))
	if scratch {
		fmt.Fprint(w, "Ctrl-C stops all nodes and removes their data.\n\n")
		return
	}
	fmt.Fprintf(w, "Ctrl-C stops all nodes; their data stays in %s.\n\n", dir)
}
