package main

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/model"
)

const day = 24 * time.Hour

// durationText formats a duration as people type it, such as 7d or 1h30m. Zero is "-".
func durationText(d time.Duration) string {
	switch {
	case d == 0:
		return "-"
	case d == client.Forever:
		return foreverWord
	case d%day == 0:
		return fmt.Sprintf("%dd", d/day)
	}
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}

// durationFlag is a flag whose value is read by model.ParseDuration.
type durationFlag struct{ to *time.Duration }

func durationVar(c *cobra.Command, to *time.Duration, name string, value time.Duration, usage string) {
	*to = value
	c.Flags().Var(durationFlag{to}, name, usage)
}

// String returns "" for zero, so that the help shows no default for it.
func (d durationFlag) String() string {
	if *d.to == 0 {
		return ""
	}
	return d.to.String()
}

// Type implements pflag.Value.
func (durationFlag) Type() string { return "duration" }

// Set implements pflag.Value.
func (d durationFlag) Set(s string) (err error) {
	if *d.to, err = model.ParseDuration(s); err != nil {
		err = errors.New("want a duration such as 90s, 12h or 7d")
	}
	return err
}

// parseSince parses a time, or a duration that means that long ago. A time without a zone is local. It rejects
// -2h and 0: the user means the past or the first offset, and reading them as the future or now would make a
// seek skip every message.
func parseSince(flag, s string, now time.Time) (time.Time, error) {
	if d, err := model.ParseDuration(s); err == nil && d > 0 {
		return now.Add(-d), nil
	}
	if t, err := model.ParseTimeIn(s, now.Location()); err == nil && strings.Trim(s, "0 ") != "" {
		return t, nil
	}
	for _, layout := range []string{time.DateTime, "2006-01-02 15:04"} { // these accept a one-digit hour
		if t, err := time.ParseInLocation(layout, s, now.Location()); err == nil {
			return t, nil
		}
	}
	return time.Time{}, usagef("--%s %q: want how long ago, such as 24h or 7d, or a time such as 2026-01-31, 2026-01-31T23:59:59Z or a message's timestamp", flag, s)
}

// partitionFlag is --partition: a partition number, or client.AnyPartition.
type partitionFlag struct {
	to    *int
	given bool
}

func partitionVar(c *cobra.Command, to *int, usage string) {
	*to = client.AnyPartition
	c.Flags().Var(&partitionFlag{to: to}, "partition", usage)
}

func (p *partitionFlag) String() string { return strconv.Itoa(*p.to) }

// Type implements pflag.Value.
func (*partitionFlag) Type() string { return "int" }

// Set implements pflag.Value.
func (p *partitionFlag) Set(s string) (err error) {
	if p.given {
		return errors.New("want it only once: run the command for each partition")
	}
	p.given = true
	if *p.to, err = strconv.Atoi(s); err != nil || *p.to < client.AnyPartition {
		return errors.New("want a partition number, 0 or more")
	}
	return nil
}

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
