package main

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"

	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/node/node"
)

// serve runs a node until it fails or ctx ends. A graceful stop returns nil.
func serve(ctx context.Context, cfg config.Config, io stdio) error {
	secrets := nodeSecrets()
	if err := errors.Join(cfg.Validate(), cfg.CheckPosture(secrets.Cluster != "")); err != nil {
		return err
	}
	log, err := telemetry.NewLogger(io.out, cfg.Log.Level, cfg.Log.Format)
	if err != nil {
		return err
	}
	// Send what libraries print through package log, such as quic-go's warning about small socket buffers, to
	// the node's log.
	telemetry.SetDefault(log)
	if unknown := unknownVariables(); len(unknown) > 0 {
		log.Warn("ignoring unknown NARAD_* variables", "variables", unknown)
	}
	for _, what := range environmentWarnings() {
		log.Warn("an environment variable has stray characters", "detail", what)
	}
	for _, why := range cfg.MisplacedSelf() {
		log.Warn("other nodes may be unable to reach this node", "because", why)
	}
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	setMemoryLimit(log)
	keepGCHeadroom()
	if err := node.Lock(cfg.Storage.DataDir); err != nil {
		return err
	}
	n, err := node.Start(ctx, cfg, secrets, node.Build{Version: version(), Commit: commit()}, log)
	if err != nil {
		if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
			return nil // stopped during startup, which is graceful too
		}
		return err
	}
	err = n.Wait(ctx)
	if ctx.Err() != nil {
		exitOnSecondSignal()
	}
	return errors.Join(err, n.Close())
}

// exitOnSecondSignal exits immediately if another signal arrives during the graceful stop.
func exitOnSecondSignal() {
	again := make(chan os.Signal, 1)
	signal.Notify(again, os.Interrupt, syscall.SIGTERM)
	go func() {
		if s, ok := (<-again).(syscall.Signal); ok {
			os.Exit(128 + int(s))
		}
	}()
}
