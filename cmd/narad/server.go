package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/internal/api/console"
	"github.com/narad-mq/narad/internal/base/config"
)

// serveFlag is a flag of narad serve and the key it sets.
type serveFlag struct {
	name, key, help string
}

func serveFlags() []serveFlag {
	return []serveFlag{
		{"addr", "http.addr", "API listen address, host:port"},
		{"node-id", "cluster.node_id", "this node's id; must not change across restarts"},
		{"data-dir", "storage.data_dir", "directory for messages and metadata"},
		{"log-level", "log.level", "debug, info, warn or error"},
		{"log-format", "log.format", "json or text"},
		{"pprof-addr", "http.pprof_addr", "address to serve net/http/pprof on (default: off)"},
	}
}

func serveCommand(io stdio) *cobra.Command {
	c := &cobra.Command{
		Use: "serve", Short: "Run a node", Args: cobra.NoArgs,
		Long: "Run a node in the foreground until SIGTERM or SIGINT.\n\n" +
			"Flags override NARAD_* environment variables, which override the YAML or JSON file given with\n" +
			"--config, which overrides the built-in defaults.",
		Example: "  narad serve --data-dir /var/lib/narad",
	}
	settings := nodeFlags(c)
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		cfg, err := settings()
		if err != nil {
			return err
		}
		return serve(cmd.Context(), cfg, io)
	}
	return c
}

// nodeFlags adds the flags of serve to a command, and returns a function that loads the settings.
func nodeFlags(c *cobra.Command) func() (config.Config, error) {
	var file string
	var port, clusterPort int
	fl := c.Flags()
	fl.StringVar(&file, "config", "", "YAML or JSON config file")
	fl.IntVar(&port, "port", 0, "API port, on all interfaces; cannot be used with --addr")
	fl.IntVar(&clusterPort, "cluster-port", 0, "Raft port, on all interfaces")
	for _, f := range serveFlags() {
		fl.String(f.name, "", f.help)
	}
	return func() (config.Config, error) {
		if fl.Changed("addr") && fl.Changed("port") {
			return config.Config{}, usagef("--addr and --port exclude each other")
		}
		cfg, err := settings(c, file)
		if fl.Changed("port") {
			cfg.HTTP.Addr = ":" + strconv.Itoa(port)
		}
		if fl.Changed("cluster-port") {
			cfg.Cluster.Addr = ":" + strconv.Itoa(clusterPort)
		}
		return cfg, err
	}
}

// settings loads the config file and the environment, and applies the command's flags from serveFlags.
func settings(cmd *cobra.Command, file string) (config.Config, error) {
	cfg, err := config.LoadFile(file, getenv)
	if err != nil {
		return config.Config{}, err
	}
	for _, f := range serveFlags() {
		if !cmd.Flags().Changed(f.name) {
			continue
		}
		v, err := cmd.Flags().GetString(f.name)
		if err == nil {
			err = cfg.Set(f.key, v)
		}
		if err != nil {
			return config.Config{}, err
		}
	}
	return cfg, nil
}

func serverCommand(r *app) *cobra.Command {
	io := r.stdio
	var dev bool
	var port int
	var dataDir string
	start := &cobra.Command{
		Use: "start", Short: "Run a node; use --dev for local development", Args: cobra.NoArgs,
		Long: "Run a node like 'narad serve', with the given port and data directory.\n\n" +
			"With --dev the API listens on 127.0.0.1 only, authentication is off, logs are plain text, and data\n" +
			"is stored in ~/.narad/data.",
		Example: "  narad server start --dev",
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := config.Load(nil, getenv)
			if err != nil {
				return err
			}
			if dev {
				if err := devConfig(&cfg, port, dataDir, getenv); err != nil {
					return err
				}
				devBanner(io.out, &cfg)
			} else if cmd.Flags().Changed("port") {
				cfg.HTTP.Addr = ":" + strconv.Itoa(port)
			}
			if dataDir != "" {
				cfg.Storage.DataDir = dataDir
			}
			return serve(cmd.Context(), cfg, io)
		},
	}
	start.Flags().BoolVar(&dev, "dev", false, "development mode: loopback only, authentication off")
	start.Flags().IntVar(&port, "port", 7942, "API port")
	start.Flags().StringVar(&dataDir, "data-dir", "", "directory for messages and metadata")
	return group("server", "Run a node, check its setup and health, or report its storage use", start, serverCheck(r), serverHealth(r), serverReport(r))
}

// devConfig changes cfg for development mode (CLI-3).
func devConfig(cfg *config.Config, port int, dataDir string, getenv func(string) string) error {
	cfg.HTTP.Addr = net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	cfg.Security.Enabled = false
	cfg.Log.Format = "text"
	if getenv("NARAD_NODE_ID") == "" {
		cfg.Cluster.NodeID = "dev" // a laptop's host name changes with its network; a node's id must not
	}
	if getenv("NARAD_CLUSTER_ADDR") == "" {
		raftPort := port + 1
		if port == 0 {
			raftPort = 0 // any free port, like the API's
		}
		cfg.Cluster.Addr = net.JoinHostPort("127.0.0.1", strconv.Itoa(raftPort))
	}
	if dataDir == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return fmt.Errorf("no home directory for the data: %w; give --data-dir", err)
		}
		cfg.Storage.DataDir = filepath.Join(home, ".narad", "data")
	}
	return nil
}

func devBanner(w io.Writer, cfg *config.Config) {
	url := "http://" + cfg.HTTP.Addr
	fmt.Fprint(w, "narad  dev mode: auth OFF, bound to loopback only\n\n")
	if cfg.Console.Enabled {
		fmt.Fprintf(w, "Web console: %s%s\n\n", url, console.Path)
	}
	fmt.Fprintf(w, `  curl -X POST %[1]s/v1/topics -H 'Content-Type: application/json' -d '{"name":"orders"}'
  curl -X POST %[1]s/v1/topics/orders/produce -H 'Content-Type: application/json' -d '{"hello":"world"}'
  curl '%[1]s/v1/topics/orders/consume?wait=5s'

`, url)
	if cfg.SQS.Enabled {
		fmt.Fprintf(w, `The same port serves the Amazon SQS API, with any access key and region:

  aws --endpoint-url %s sqs create-queue --queue-name jobs

`, url)
	}
}
