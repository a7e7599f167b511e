package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/node/preflight"
	"github.com/narad-mq/narad/internal/storage/disk"
)

func serverCheck(r *app) *cobra.Command {
	c := &cobra.Command{
		Use: "check", Short: "Check whether a node can start on this machine", Args: cobra.NoArgs,
		Long: "Check the settings, ports, data directory, data format, limits, certificates, peers and clock,\n" +
			"without changing anything. Run it as the same user and with the same settings as 'narad serve'.\n\n" +
			"Exits with 1 if a check fails. Warnings, such as a peer that is not running yet, exit with 0.",
		Example: "  narad server check --data-dir /var/lib/narad",
		PreRunE: r.localOnly,
	}
	settings := nodeFlags(c)
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		cfg, err := settings()
		if err != nil {
			return err
		}
		secrets := nodeSecrets()
		findings := preflight.Check(cmd.Context(), preflight.Options{
			Config: cfg, Secret: secrets.Cluster, AdminPassword: secrets.AdminPassword, Warnings: environmentWarnings(),
			Unknown: unknownVariables(), OtherVariables: otherVariables(), FS: disk.OS{}, Clock: clock.Real(),
		})
		err = r.show(findings, func(w io.Writer) {
			for _, f := range findings {
				fmt.Fprintf(w, "%s\t%s\t%s\n", f.Status, f.Area, f.Text)
			}
		})
		failed := 0
		for _, f := range findings {
			if f.Status == preflight.Fail {
				failed++
			}
		}
		if failed > 0 {
			return fmt.Errorf("%d of %d checks failed", failed, len(findings))
		}
		return err
	}
	return c
}
