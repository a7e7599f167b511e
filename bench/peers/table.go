package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// A table compares Narad with one peer.
type table struct {
	replicated, auth bool
	columns          []*column // the builds of Narad, then the peer
}

// A column is one running system and its results.
type column struct {
	name    string
	peer    bool
	servers *servers
	system  system
	results map[load][]result
}

// loadOf returns the load that the column runs for a row. A peer always uses its plain calls.
func (c *column) loadOf(r row) load {
	if c.peer {
		r.load.style = plainCalls
	}
	return r.load
}

func (t *table) title() string {
	title := "One node"
	if t.replicated {
		title = "Three nodes, three replicas"
	}
	if t.auth {
		title += ", authentication on"
	}
	return title
}

// measure starts the table's systems, runs every round and stops them. Within a round the systems take turns
// row by row, and the order reverses from one round to the next.
func (t *table) measure(ctx context.Context, opts options, progress io.Writer) error {
	fmt.Fprintf(progress, "== %s\n", t.title())
	defer func() {
		for _, c := range t.columns {
			c.servers.stop()
		}
	}()
	if err := t.start(ctx, opts); err != nil {
		return err
	}
	order := slices.Clone(t.columns)
	for round := range opts.rounds {
		for _, r := range rows {
			for _, c := range order {
				l := c.loadOf(r)
				if !slices.Contains(opts.rows, r.name) || len(c.results[l]) > round {
					continue
				}
				name := fmt.Sprintf("%s-%d", r.name, round+1)
				res, err := measureRun(ctx, c, name, l, opts)
				if err != nil {
					return c.failure(fmt.Errorf("%s: %w", name, err))
				}
				c.results[l] = append(c.results[l], res)
				fmt.Fprintf(progress, "%-12s %-22s %s\n", name, c.name, res)
			}
		}
		slices.Reverse(order)
	}
	return nil
}

func (t *table) start(ctx context.Context, opts options) error {
	add := func(c *column, start func(*servers) (system, error)) (err error) {
		if c.servers, err = newServers(opts.dir); err != nil {
			return err
		}
		c.results = map[load][]result{}
		t.columns = append(t.columns, c)
		if c.system, err = start(c.servers); err != nil {
			return c.failure(err)
		}
		if c.peer {
			c.name += " " + c.system.version()
		}
		return nil
	}
	if slices.Contains(opts.systems, "narad") {
		for _, binary := range opts.narad {
			c := &column{name: "Narad"}
			if len(opts.narad) > 1 {
				c.name = filepath.Base(binary)
			}
			if err := add(c, func(s *servers) (system, error) { return startNarad(ctx, s, binary, t.replicated, t.auth) }); err != nil {
				return err
			}
		}
	}
	switch {
	case t.replicated && slices.Contains(opts.systems, "nats"):
		return add(&column{name: "JetStream", peer: true}, func(s *servers) (system, error) { return startNATS(ctx, s, opts.nats, t.auth) })
	case !t.replicated && slices.Contains(opts.systems, "redis"):
		return add(&column{name: "Redis", peer: true}, func(s *servers) (system, error) { return startRedis(ctx, s, opts.redis, t.auth) })
	}
	return nil
}

// failure adds the system's name and the end of its servers' logs to err.
func (c *column) failure(err error) error {
	const linesPerLog = 5
	var tails strings.Builder
	for _, p := range c.servers.processes {
		text, _ := os.ReadFile(p.log)
		lines := strings.Split(strings.TrimSpace(string(text)), "\n")
		for _, line := range lines[max(0, len(lines)-linesPerLog):] {
			fmt.Fprintf(&tails, "\n  %s: %s", filepath.Base(p.log), line)
		}
	}
	return fmt.Errorf("%s: %w%s", c.name, err, &tails)
}

// print writes the selected rows. If there is a peer, the ratio compares the column before it with the peer.
func (t *table) print(out io.Writer, selected []string) {
	n := len(t.columns)
	if n == 0 {
		return
	}
	line := func(cells []string) { fmt.Fprintf(out, "| %s |\n", strings.Join(cells, " | ")) }
	compared := n > 1 && t.columns[n-1].peer
	header := []string{t.title()}
	for _, c := range t.columns {
		header = append(header, c.name)
	}
	if compared {
		header = append(header, "Ratio", "Target")
	}
	line(header)
	fmt.Fprintf(out, "%s|\n", strings.Repeat("|---", len(header)))
	for _, r := range rows {
		if !slices.Contains(selected, r.name) {
			continue
		}
		cells := []string{r.label}
		var figures []float64
		for _, c := range t.columns {
			var runs []float64
			for _, res := range c.results[c.loadOf(r)] {
				runs = append(runs, r.metric.of(res))
			}
			figures = append(figures, median(runs))
			cells = append(cells, r.metric.format(median(runs)))
		}
		if compared {
			ratio, target := figures[n-2]/figures[n-1], r.ofRedis
			if t.replicated {
				target = r.ofJetStream
			}
			cells = append(cells, fmt.Sprintf("%.2f", ratio), verdict(ratio, target, r.metric.lowerIsBetter))
		}
		line(cells)
	}
	fmt.Fprintln(out)
}

func verdict(ratio, target float64, lowerIsBetter bool) string {
	if target == 0 {
		return "none"
	}
	bound, met := "at least", ratio >= target
	if lowerIsBetter {
		bound, met = "at most", ratio <= target
	}
	if met {
		return fmt.Sprintf("%s %.1f: met", bound, target)
	}
	return fmt.Sprintf("%s %.1f: **missed**", bound, target)
}

// median sorts values, which must not be empty.
func median[T ~int64 | ~float64](values []T) T {
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}

// thousands formats a rate with three significant digits: 18,400.
func thousands(rate float64) string {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(rate, 'e', 2, 64), 64)
	text := strconv.FormatFloat(rounded, 'f', 0, 64)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

func decimals(unit string) func(float64) string {
	return func(value float64) string { return fmt.Sprintf("%.2f %s", value, unit) }
}
