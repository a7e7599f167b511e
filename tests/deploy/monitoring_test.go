package deploy

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/narad-mq/narad/client"
)

const rulesFile = "deploy/monitoring/rules.yaml"

type object = map[string]any

type rule struct {
	Alert, Expr string
	Annotations map[string]string
}

func rules(t *testing.T) (all []rule) {
	var file struct{ Groups []struct{ Rules []rule } }
	check(t, yaml.Unmarshal(read(t, repository, rulesFile), &file))
	for _, g := range file.Groups {
		all = append(all, g.Rules...)
	}
	return all
}

func writeYAML(t *testing.T, content object) (file string) {
	text, err := yaml.Marshal(content)
	check(t, err)
	return write(t, text, t.TempDir(), "file.yaml")
}

func TestDEP8_EveryAlertHasItsRunbook(t *testing.T) {
	page, all := string(read(t, repository, "docs/runbooks.md")), rules(t)
	for _, r := range all {
		if !strings.Contains(page, "\n### "+r.Alert+"\n") || !strings.HasSuffix(r.Annotations["runbook_url"], "/docs/runbooks.md#"+strings.ToLower(r.Alert)) {
			t.Errorf("%s has no runbook, or no link to it", r.Alert)
		}
	}
	if n := strings.Count(page, "\n### "); n != len(all) {
		t.Errorf("%d runbooks for %d alerts", n, len(all))
	}
}

// samples is a value of testdata/alerts.yaml for so many minutes, as promtool writes that.
func samples(value string, minutes int) string {
	if strings.ContainsAny(value[1:], "+-") {
		return fmt.Sprintf("%sx%d ", value, minutes-1)
	}
	return strings.Repeat(value+" ", minutes)
}

// For ten minutes all is well and an alert is not even pending; in the next forty it fires.
func TestDEP8_EveryAlertFires(t *testing.T) {
	t.Parallel()
	succeeds(t, tool("promtool", "check", "rules", rulesFile))
	var cases map[string]map[string][2]string
	check(t, yaml.UnmarshalStrict(read(t, "testdata/alerts.yaml"), &cases))
	var tests []object
	for _, r := range rules(t) {
		var input []object
		for series, v := range cases[r.Alert] {
			input = append(input, object{"series": series, "values": strings.TrimSpace(samples(v[0], 10) + samples(v[1], 40))})
		}
		tests = append(tests, object{"interval": "1m", "input_series": input, "promql_expr_test": []object{
			{"eval_time": "9m", "expr": fmt.Sprintf(`ALERTS{alertname=%q}`, r.Alert)},
			{
				"eval_time": "49m", "expr": fmt.Sprintf(`sum(max_over_time(ALERTS{alertname=%q, alertstate="firing"}[1h]))`, r.Alert),
				"exp_samples": []object{{"labels": "{}", "value": 1}},
			},
		}})
	}
	file, err := filepath.Abs(filepath.Join(repository, rulesFile))
	check(t, err)
	succeeds(t, tool("promtool", "test", "rules", writeYAML(t, object{"rule_files": []string{file}, "tests": tests})))
}

// queries are those of the dashboard as Grafana sends them, and one for each series that it or a
// rule names.
func queries(t *testing.T) (all []string) {
	text := string(read(t, repository, "deploy/monitoring/dashboard.json"))
	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	variables := strings.NewReplacer("$namespace", ".*", "$job", "narad", "$topic", ".*", "$__rate_interval", "1m")
	check(t, json.Unmarshal([]byte(variables.Replace(text)), &dashboard))
	for _, p := range dashboard.Panels {
		for _, target := range p.Targets {
			all = append(all, target.Expr)
		}
	}
	for _, r := range rules(t) {
		text += " " + r.Expr
	}
	all = append(all, regexp.MustCompile(`\b(narad|process|go)_\w+`).FindAllString(text, -1)...)
	slices.Sort(all)
	return slices.Compact(all)
}

// prometheus scrapes the pods; what it returns tells whether a query has a result.
func (c *cluster) prometheus() (ask func(query string) error) {
	var targets []string
	for _, p := range c.pods {
		targets = append(targets, c.addr(p, "metrics"))
	}
	file := writeYAML(c.t, object{"scrape_configs": []object{{"job_name": "narad", "scrape_interval": "2s", "static_configs": []object{{"targets": targets}}}}})
	addr := loopback() + ":19090"
	start(c.t, tool("prometheus", "--config.file", file, "--storage.tsdb.path", c.t.TempDir(), "--web.listen-address", addr))
	return func(query string) error {
		resp, err := http.PostForm("http://"+addr+"/api/v1/query", url.Values{"query": {query}})
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		var answer struct {
			Error string
			Data  struct{ Result []any }
		}
		err = json.NewDecoder(resp.Body).Decode(&answer)
		return errors.Join(err, expect(len(answer.Data.Result) > 0, "nothing for %s %s", query, answer.Error))
	}
}

// A cluster at work, with a member that cannot leave, has something to show for every query.
func TestDEP8_EverySeriesExists(t *testing.T) {
	t.Parallel()
	c, ctx := newCluster(t, 4), t.Context()
	ask := c.prometheus()
	c.start(c.pods...)
	c.awaitReady(c.pods...)
	shell := c.pods[0]
	shell.env["NARAD_USER"], shell.env["NARAD_PASS"] = "admin", password
	for _, line := range []string{
		"topic create orders --retention 3d",
		"topic create later --parent orders --delay 1s",
		"topic create target",
		"topic create jobs --max-deliveries 5",
		"user add link --grant produce:target --user-password-stdin",
		"remote add self --username link --remote-password-stdin --url " + shell.env["NARAD_ADDR"] + " --remote-ca-file " + shell.env["NARAD_CA_FILE"],
		"topic attach orders away --remote self --remote-topic target",
	} {
		cmd := shell.narad(line)
		cmd.Stdin = strings.NewReader(password)
		succeeds(t, cmd)
	}
	refuses(t, shell.narad("topic describe nothing"), "not found")
	stop(t, c.pods[3].process)
	cl := c.admin()
	eventually(t, func() error { return cl.Decommission(ctx, podName(3), false) })

	open := queries(t)
	eventually(t, func() error {
		problems := []error{cl.Produce(ctx, "orders", client.Message{Payload: []byte("{}")})}
		_, err := cl.Receive(ctx, "orders", client.ReceiveOptions{})
		open = slices.DeleteFunc(open, func(query string) bool {
			err := ask(query)
			problems = append(problems, err)
			return err == nil
		})
		return errors.Join(append(problems, err)...)
	})
}
