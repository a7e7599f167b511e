package main

import (
	"regexp"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// leadingZeros matches a decimal number that pflag would read as octal.
var leadingZeros = regexp.MustCompile(`^([-+]?)0+([0-9]+)$`)

// decimalValue is an integer flag for which 010 is ten.
type decimalValue struct{ pflag.Value }

// Set implements pflag.Value.
func (d decimalValue) Set(s string) error {
	return d.Value.Set(leadingZeros.ReplaceAllString(s, "$1$2"))
}

// decimalFlags makes leading zeros harmless in every integer flag of cmd and the commands below it.
func decimalFlags(cmd *cobra.Command) {
	wrap := func(f *pflag.Flag) {
		switch f.Value.Type() {
		case "int", "int32", "int64", "uint", "uint32", "uint64":
			f.Value = decimalValue{f.Value}
		}
	}
	cmd.Flags().VisitAll(wrap)
	cmd.PersistentFlags().VisitAll(wrap)
	for _, sub := range cmd.Commands() {
		decimalFlags(sub)
	}
}
