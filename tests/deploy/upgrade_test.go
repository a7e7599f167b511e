package deploy

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	batch "k8s.io/api/batch/v1"

	"github.com/narad-mq/narad/client"
)

func TestDEP11_WhatEachGuardRequires(t *testing.T) {
	t.Parallel()
	for set, want := range map[string][2]string{
		"replicaCount=3":                      {"all", "all-but-last"},
		"allowUnhealthyUpgrade=true":          {"", "all-but-last"},
		"allowUnhealthyUpgrade=null":          {"all", "all-but-last"}, // as with --reuse-values from an older chart
		"updateStrategy.type=OnDelete":        {},
		"replicaCount=1,initialClusterSize=1": {},
	} {
		r := render(t, "--set "+set)
		for i, job := range []*batch.Job{r.guard(), r.rollbackGuard()} {
			spec := &job.Spec.Template.Spec
			if got := environment(t, spec, "guard", nil)["NARAD_REQUIRE_HEALTHY"]; got != want[i] {
				t.Errorf("with %s, %s requires %q, want %q", set, job.Name, got, want[i])
			}
			if args := spec.Containers[0].Args; slices.ContainsFunc(args, func(arg string) bool { return strings.Contains(arg, "healthy") }) {
				t.Errorf("an older image would fail on %v", args)
			}
		}
	}
}

// The guard runs right after the kill, while the member is still listed as alive.
func TestDEP11_NoUpgradeWhileAPodIsDown(t *testing.T) {
	t.Parallel()
	const noPassword = "security.adminPasswordKey=missing"
	c := newCluster(t, 3)
	rollback := func(set string) *exec.Cmd {
		return c.hook(render(t, values("production")+"--set "+set).rollbackGuard())
	}
	// passes allows for a cluster that a busy machine keeps from settling within the guard's wait.
	passes := func(guard func(string) *exec.Cmd, set string) {
		t.Helper()
		eventually(t, func() error {
			out, err := guard(set).CombinedOutput()
			return expect(err == nil, "with %s: %v: %s", set, err, out)
		})
	}
	c.start(c.pods...)
	c.awaitReady(c.pods...)
	_, err := c.admin().CreateTopic(t.Context(), client.CreateTopic{Name: "orders"})
	check(t, err)
	passes(c.guard, "replicaCount=3")
	passes(c.guard, "replicaCount=5,"+noPassword)

	check(t, c.pods[1].process.Process.Kill())
	refuses(t, c.guard("replicaCount=3"), "--set allowUnhealthyUpgrade=true")
	refuses(t, c.guard(noPassword), "is not ready")
	refuses(t, rollback("allowUnhealthyUpgrade=true"), "helm rollback --no-hooks")
	passes(c.guard, "allowUnhealthyUpgrade=true")

	c.start(c.pods[1])
	passes(c.guard, "replicaCount=3")
	check(t, c.pods[2].process.Process.Kill()) // as an upgrade to a broken image leaves it
	passes(rollback, "replicaCount=3")
	passes(rollback, noPassword)
	refuses(t, c.guard("replicaCount=3"), "narad-2")
}
