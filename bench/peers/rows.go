package main

// A style is the way in which a consumer takes and acks messages.
type style int

const (
	plainCalls   style = iota // one call to consume and one to ack; every system has this style
	ackInConsume              // Narad's consume?ack=
	streamed                  // Narad's consume?stream=true, and one call for each ack
)

// A load is what the clients do in one run.
type load struct {
	producers int
	consumers int // 0: the messages are consumed after the clock has stopped
	batch     int
	rate      int // messages per second from all producers; 0: as fast as they can
	style     style
}

// A metric is the figure that a row takes from a run.
type metric struct {
	of            func(result) float64
	format        func(float64) string
	lowerIsBetter bool
}

var (
	throughput = metric{of: result.rate, format: thousands}
	latency    = metric{of: func(r result) float64 { return r.p50.Seconds() * 1000 }, format: decimals("ms"), lowerIsBetter: true}
	serverCPU  = metric{of: func(r result) float64 { return r.per100k(r.serverCPU) }, format: decimals("s"), lowerIsBetter: true}
)

// A row is one line of a table. Rows with the same load share their runs.
type row struct {
	name, label string
	load        load
	metric      metric
	// The targets for Narad's figure divided by the peer's; 0 if there is none.
	ofRedis, ofJetStream float64
}

var rows = []row{
	{"produce1", "produce/s, 1 connection", load{producers: 1, batch: 1}, throughput, 1.1, 1.3},
	{"produce64", "produce/s, 64 connections", load{producers: 64, batch: 1}, throughput, 1.0, 1.5},
	{"single", "produce, consume, ack one by one, per s", load{producers: 64, consumers: 64, batch: 1}, throughput, 1.0, 1.5},
	{"ack", "the same with `consume?ack=`", load{producers: 64, consumers: 64, batch: 1, style: ackInConsume}, throughput, 1.5, 1.5},
	{"stream", "the same with `consume?stream=true`", load{producers: 64, consumers: 64, batch: 1, style: streamed}, throughput, 1.5, 1.5},
	{"batch", "produce, consume, ack in batches of 100, per s", load{producers: 16, consumers: 16, batch: 100}, throughput, 2.0, 3.0},
	{"latency", "p50 latency at 500 msg/s", load{producers: 8, consumers: 8, batch: 1, rate: 500}, latency, 1.3, 0.7},
	{"cpu", "server CPU per 100,000 produces", load{producers: 64, batch: 1}, serverCPU, 1.5, 0},
}

func rowNames() []string {
	var names []string
	for _, r := range rows {
		names = append(names, r.name)
	}
	return names
}
