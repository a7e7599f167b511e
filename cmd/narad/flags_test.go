package main

import (
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func TestINP7EveryIntegerFlagIsDecimal(t *testing.T) {
	for text, number := range map[string]string{"010": "10", "09": "9", "00": "0", "-01": "-1"} {
		var check func(*cobra.Command)
		check = func(cmd *cobra.Command) {
			cmd.Flags().VisitAll(func(f *pflag.Flag) {
				if kind := f.Value.Type(); kind != "int" && kind != "int64" {
					return
				}
				if err := f.Value.Set(text); err != nil || f.Value.String() != number {
					t.Errorf("%s --%s %s: %s, %v", cmd.CommandPath(), f.Name, text, f.Value, err)
				}
			})
			for _, sub := range cmd.Commands() {
				check(sub)
			}
		}
		check(newRoot(stdio{}))
	}
}
