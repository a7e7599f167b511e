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
	healthTimeout  = 3 * time.Second // for one response
	healthEvery    = 250 * time.Millisecond
	healthBytesMax = 4096
)

func serverHealth(r *app) *cobra.Command {
	var file string
	var ready bool
	var wait time.Duration
	c := &cobra.Command{
		Use: "health", Short: "Check whether the node on this machine is alive or ready", Args: cobra.NoArgs,
		Long: "Check whether the node on this machine is alive, or with --ready whether it is ready. Exits with 0,\n" +
			"or with 1 and the reason.\n\n" +
			"The address comes from the node's own settings, not from NARAD_ADDR or a context. No credentials are\n" +
			"needed.",
		Example: "  narad server health --config /etc/narad/narad.json --ready --wait 2m",
		PreRunE: r.localOnly,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := settings(cmd, file)
			if err != nil {
				return err
			}
			url := healthURL(&cfg.HTTP, ready)
			// NARAD_ADDR is ignored: in a container it may name any node, and this checks the local one.
			if addr := os.Getenv("NARAD_ADDR"); addr != "" && !strings.Contains(url, strings.TrimSuffix(addr, "/")+"/") {
				fmt.Fprintf(r.err, "warning: NARAD_ADDR is not used: this checks the node on this machine, at %s; use 'narad cluster wait' for other nodes\n", url)
			}
			for end := time.Now().Add(wait); ; {
				response, err := probeHealth(cmd.Context(), url)
				if err == nil {
					return r.say(json.RawMessage(response), "%s returned 200 OK.", url)
				}
				if !time.Now().Before(end) || !pause(cmd.Context(), healthEvery) {
					return err
				}
			}
		},
	}
	c.Flags().StringVar(&file, "config", "", "the node's YAML or JSON config file")
	c.Flags().String("addr", "", "the node's API listen address, if it was given as a flag")
	c.Flags().BoolVar(&ready, "ready", false, "check readiness (/readyz) instead of liveness (/healthz)")
	durationVar(c, &wait, "wait", 0, "keep retrying for this long")
	return c
}

// localOnly rejects --server and --ctx, so that a result for this machine is not mistaken for one about that
// server.
func (r *app) localOnly(cmd *cobra.Command, _ []string) error {
	if r.given("server") || r.given("ctx") {
		return usagef("'%s' checks the node on this machine: want its settings, without --server or --ctx; "+
			"use 'narad cluster wait' for other nodes", cmd.CommandPath())
	}
	return nil
}

// healthURL returns the URL to probe (DEP-2). A liveness probe must not queue behind the node's clients, and a
// readiness probe must.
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

func probeHealth(ctx context.Context, url string) (response string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	// The certificate lists the names that clients use, not this address, and no secret is sent.
	local := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	resp, err := (&http.Client{Transport: local, Timeout: healthTimeout}).Do(req)
	if errors.Is(err, syscall.ECONNREFUSED) { // not wrapped: the usual advice names flags that do not apply
		return "", fmt.Errorf("%s: connection refused; if the node is running, give this command the same --config, --addr or environment as the node", url)
	}
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, healthBytesMax))
	response = strings.TrimSpace(string(body))
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s returned %s: %s", url, resp.Status, response)
	}
	return response, err
}
