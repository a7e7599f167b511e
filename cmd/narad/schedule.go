package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/model"
)

// scheduleFlags are the flags of narad produce that say when a message is due.
type scheduleFlags struct {
	delay     time.Duration
	at        string
	deliverAt time.Time // from at
}

func (f *scheduleFlags) bind(c *cobra.Command) {
	durationVar(c, &f.delay, "delay", 0, "deliver each message this long from now, up to 366d; 0 overrides the topic's default delay")
	c.Flags().StringVar(&f.at, "at", "", "deliver each message at this time, such as '2027-01-31 09:00' (local) or 2027-01-31T09:00:00Z")
}

func (f *scheduleFlags) parse(c *cobra.Command) (err error) {
	switch delayed := c.Flags().Changed("delay"); {
	case c.Flags().Changed("at") && delayed:
		return usagef("give --delay or --at, not both")
	case c.Flags().Changed("at"):
		if f.deliverAt, err = model.ParseTimeIn(f.at, time.Local); err != nil {
			return usagef("--at %v", err)
		}
	case f.delay < 0 || f.delay > client.DelayMax:
		return usagef("--delay must be between 0 and 366d")
	case delayed && f.delay == 0:
		f.deliverAt = time.Unix(0, 0)
	}
	return nil
}
