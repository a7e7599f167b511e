package main

import (
	"errors"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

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
