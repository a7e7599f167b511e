package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/internal/base/config"
)

// Bounds of narad server health.
const (
	healthTimeout  = 3 * time.Second // for one answer
	healthEvery    = 250 * time.Millisecond
	healthBytesMax = 4096
)

func serverHealth(r *remote) *cobra.Command {
	var file string
	var ready bool
	var wait time.Duration
	c := &cobra.Command{
		Use: "health", Short: "Ask the node on this machine whether it is well", Args: cobra.NoArgs,
		Long: "Ask the node on this machine whether it is alive, or ready: exit code 0, or 1 with its reason.\n" +
			"It is found by the settings it is served with, not by NARAD_ADDR or a context, and needs no credentials.",
		Example: "  narad server health --config /etc/narad/narad.json --ready --wait 2m",
		PreRunE: r.localOnly,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := settings(cmd, file)
			if err != nil {
				return err
			}
			url := healthURL(&cfg.HTTP, ready)
			// Not honoured: in a container it may name any node, and the check is of the one inside.
			if addr := os.Getenv("NARAD_ADDR"); addr != "" && !strings.Contains(url, strings.TrimSuffix(addr, "/")+"/") {
				fmt.Fprintf(r.err, "warning: NARAD_ADDR is not used: this asks the node on this machine, at %s; 'narad cluster wait' asks others\n", url)
			}
			for end := time.Now().Add(wait); ; {
				answer, err := askHealth(cmd.Context(), url)
				if err == nil {
					return r.say(json.RawMessage(answer), "%s answers 200 OK.", url)
				}
				if !time.Now().Before(end) || !pause(cmd.Context(), healthEvery) {
					return err
				}
			}
		},
	}
	c.Flags().StringVar(&file, "config", "", "the node's YAML or JSON config file")
	c.Flags().String("addr", "", "the node's API listen address, if it was given as a flag")
	c.Flags().BoolVar(&ready, "ready", false, "ask whether it can do its part (/readyz), not only whether it is alive (/healthz)")
	durationVar(c, &wait, "wait", 0, "ask again for this long")
	return c
}

// localOnly keeps a verdict on this machine from passing for one on the server that was named.
func (r *remote) localOnly(cmd *cobra.Command, _ []string) error {
	if r.given("server") || r.given("ctx") {
		return usageError{fmt.Errorf("'%s' is about the node on this machine: want its settings, without --server or --ctx; "+
			"'narad cluster wait' asks others", cmd.CommandPath())}
	}
	return nil
}

// healthURL is where to ask (DEP-2): whether a node is alive must not queue behind its clients,
// and whether it is ready must.
func healthURL(h *config.HTTP, ready bool) string {
	scheme, addr, path := "http", h.Addr, "/healthz"
	if ready {
		path = "/readyz"
	}
	if !ready && h.MetricsAddr != "" {
		addr = h.MetricsAddr
	} else if h.TLS() {
		scheme = "https"
	}
	if host, port, err := net.SplitHostPort(addr); err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		addr = net.JoinHostPort("127.0.0.1", port)
	}
	return scheme + "://" + addr + path
}

func askHealth(ctx context.Context, url string) (answer string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	// The certificate has the names that clients use, not this address; and nothing secret is sent.
	local := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	resp, err := (&http.Client{Transport: local, Timeout: healthTimeout}).Do(req)
	if errors.Is(err, syscall.ECONNREFUSED) { // not wrapped: the usual advice names flags that do not apply
		return "", fmt.Errorf("%s: connection refused; if the node runs, give this command the --config, --addr or variables that it is served with", url)
	}
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, healthBytesMax))
	answer = strings.TrimSpace(string(body))
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s answers %s: %s", url, resp.Status, answer)
	}
	return answer, err
}
