package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"time"

	"github.com/narad-mq/narad/client"
)

// requireHealthyEnv is the default of --require-healthy. The chart sets the variable because an older image
// ignores it, but would fail on the flag.
const requireHealthyEnv = "NARAD_REQUIRE_HEALTHY"

// Values of --require-healthy.
const (
	healthyAll = "all"
	// Kubernetes replaces the highest pod first and continues only when that pod is ready, so a rollout that
	// starts with it down never takes a second pod down.
	healthyAllButLast = "all-but-last"
)

// Bounds of the health check.
const (
	healthWait  = 10 * time.Second // for a fault to clear, before the change is rejected
	pingTimeout = 3 * time.Second  // for one pod's /readyz
)

// scaleBackAdvice is for pods that were removed behind Helm's back. kubectl scale takes
// spec.replicas from Helm, and Helm 4 does not take a field back unless it is forced to.
const scaleBackAdvice = "If kubectl scale removed pods, bring them back with helm upgrade, the previous replicaCount, " +
	"--set allowUnhealthyUpgrade=true and, with Helm 4, --force-conflicts"

// requireHealthy rejects a change while restarting one more pod could lose the quorum or stop a partition
// (DEP-11). check returns the fault, or nil.
func (s *scaleIn) requireHealthy(ctx context.Context, cl *client.Client, check func(context.Context, *client.Client) error) error {
	if s.healthy == "" {
		return nil
	}
	fault := check(ctx, cl)
	if fault != nil {
		fmt.Fprintln(s.r.err, "waiting:", errorText(fault))
	}
	for deadline := time.Now().Add(healthWait); fault != nil && time.Now().Before(deadline) && pause(ctx, healthyEvery); {
		fault = check(ctx, cl)
	}
	if fault == nil {
		return nil
	}
	override := "helm upgrade --set allowUnhealthyUpgrade=true"
	if s.healthy == healthyAllButLast {
		override = "helm rollback --no-hooks"
	}
	return fmt.Errorf("the cluster is not healthy, and restarting another pod could lose the quorum: %s\n"+
		"Repair that first. If this change is the repair, skip the check (in the chart: %s).\n%s", errorText(fault), override, scaleBackAdvice)
}

// checkMembers asks every member directly: a killed one is listed as alive for half a minute.
func (s *scaleIn) checkMembers(ctx context.Context, cl *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, scaleInListTimeout)
	defer cancel()
	members, err := cl.Members(ctx, true)
	if err != nil {
		return err
	}
	var pods []int
	for _, m := range members {
		if ordinal, ok := s.ordinal(m.ID); ok {
			pods = append(pods, ordinal)
		}
	}
	slices.Sort(pods)
	pods, exempt := s.exemptLast(pods)
	members = slices.DeleteFunc(members, func(m client.Member) bool { return m.ID == exempt })
	if problem := memberProblem(members); problem != "" {
		return errors.New(problem)
	}
	partitions, err := cl.Placements(ctx)
	if err != nil {
		return err
	}
	if err := underReplicated(partitions, exempt); err != nil {
		return err
	}
	_, err = s.pingPods(ctx, cl, pods)
	return err
}

// checkPods uses DNS and /readyz, which need neither credentials nor a quorum. It passes if no pod responds:
// then there is nothing to protect, and the change may be what repairs the cluster.
func (s *scaleIn) checkPods(ctx context.Context, cl *client.Client) error {
	var pods []int
	for ordinal := range s.replicas {
		pods = append(pods, ordinal)
	}
	for len(pods) > 0 && notInDNS(lookUp(ctx, s.pod(len(pods)-1)+"."+s.domain)) { // this change adds them
		pods = pods[:len(pods)-1]
	}
	pods, _ = s.exemptLast(pods)
	responded, err := s.pingPods(ctx, cl, pods)
	if !responded {
		fmt.Fprintln(s.r.err, "warning: no pod responds, so the health of the cluster was not checked")
		return nil
	}
	return err
}

// exemptLast takes the pod that may be down out of the ascending ordinals, and returns its name.
func (s *scaleIn) exemptLast(pods []int) (rest []int, exempt string) {
	if s.healthy != healthyAllButLast || len(pods) == 0 {
		return pods, ""
	}
	return pods[:len(pods)-1], s.pod(pods[len(pods)-1])
}

// pingPods reports whether any pod responded, and returns the error of the first pod that is not ready.
func (s *scaleIn) pingPods(ctx context.Context, cl *client.Client, pods []int) (responded bool, first error) {
	for _, ordinal := range pods {
		ctx, cancel := context.WithTimeout(ctx, pingTimeout)
		err := cl.Ping(ctx, s.podURL(cl, s.pod(ordinal)))
		cancel()
		_, rejected := errors.AsType[*client.Error](err)
		responded = responded || err == nil || rejected
		if err != nil {
			first = cmp.Or(first, fmt.Errorf("pod %s is not ready: %w", s.pod(ordinal), err))
		}
	}
	return responded, first
}

// podURL has the scheme and port of the client's first server.
func (s *scaleIn) podURL(cl *client.Client, pod string) string {
	u, _ := url.Parse(cl.Nodes()[0]) // the client has parsed it before
	host := pod + "." + s.domain
	if port := u.Port(); port != "" {
		host = net.JoinHostPort(host, port)
	}
	return u.Scheme + "://" + host
}

// underReplicated returns an error for the first partition with too few in-sync replicas, ignoring the replica
// on exempt. A move is not a fault: the old replica stays in sync until the new one has caught up.
func underReplicated(partitions []client.Placement, exempt string) error {
	for _, p := range partitions {
		inSync := len(p.InSync)
		if slices.Contains(p.Replicas, exempt) && !slices.Contains(p.InSync, exempt) {
			inSync++
		}
		if inSync < len(p.Replicas) {
			return fmt.Errorf("%s/%d has %d of its %d replicas in sync", p.Topic, p.Partition, len(p.InSync), len(p.Replicas))
		}
	}
	return nil
}
