package docs

import (
	"slices"
	"strings"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// renamedGauges maps the deprecated names that are still exported to their replacements.
var renamedGauges = map[string]string{
	"narad_topics_total":     "narad_topics",
	"narad_partitions_total": "narad_partitions_led",
}

// Prometheus reserves the suffix _total for counters. TestMetricsDocument checks that
// docs/metrics.md lists every series with its real type.
func TestOnlyCountersEndInTotal(t *testing.T) {
	for name, row := range documented(t) {
		kind, _, _ := strings.Cut(row, " ")
		if strings.HasSuffix(name, "_total") && kind != "counter" && renamedGauges[name] == "" {
			t.Errorf("%s is a %s, but only counters may end in _total", name, kind)
		}
	}
}

func TestRenamedGaugesKeepTheirOldNames(t *testing.T) {
	node := testutil.NewNode(t, t.TempDir())
	node.Start()
	if _, err := node.Client().CreateTopic(t.Context(), client.CreateTopic{Name: "orders", Partitions: 3}); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(exposition(t, node.URL), "\n")
	for _, want := range []string{"narad_topics 1", "narad_topics_total 1", "narad_partitions_led 3", "narad_partitions_total 3"} {
		if !slices.Contains(lines, want) {
			t.Errorf("/metrics lacks the line %q", want)
		}
	}
}
