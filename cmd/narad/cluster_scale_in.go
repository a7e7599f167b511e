package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/narad-mq/narad/client"
)

// Bounds of narad cluster scale-in.
const (
	scaleInListTimeout = 15 * time.Second // for listing the members; after it DNS decides
	scaleInListEvery   = time.Second / 4  // between attempts to get a current list
	scaleInLookups     = 32               // pods beyond the new size that are looked up in DNS
)

// scaleIn checks a StatefulSet that is about to be scaled to replicas pods. The member id of a pod is its
// name, <set>-<i>.
type scaleIn struct {
	r            *app
	set          string
	replicas     int
	domain       string
	decommission bool
	healthy      string // which pods have to be healthy; "" = none
}

func clusterScaleIn(r *app) *cobra.Command {
	s := scaleIn{r: r}
	c := &cobra.Command{
		Use: "scale-in <statefulset>", Short: "Check that scaling a StatefulSet down deletes no member's pod", Args: cobra.ExactArgs(1),
		Long: "Exit with 0 only if the StatefulSet can be scaled to --replicas pods without losing a member. With\n" +
			"--require-healthy, also check that its pods can be restarted one at a time.\n\n" +
			"The Helm chart runs this command before every upgrade and rollback. It never deletes a pod.",
		Example: "  narad cluster scale-in narad --replicas 3 --domain narad-headless.queues.svc.cluster.local --decommission",
		RunE: r.ask("scale in", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			if s.replicas < 1 || !strings.Contains(s.domain, ".svc.") {
				return nil, usagef("give --replicas, 1 or more, and --domain, as <service>.<namespace>.svc.<cluster domain>")
			}
			if !slices.Contains([]string{"", healthyAll, healthyAllButLast}, s.healthy) {
				return nil, usagef("--require-healthy (or %s) is %q: want %s or %s", requireHealthyEnv, s.healthy, healthyAll, healthyAllButLast)
			}
			s.set = args[0]
			return nil, s.guard(ctx, cl)
		}),
	}
	c.Flags().IntVar(&s.replicas, "replicas", 0, "number of pods after scaling")
	c.Flags().StringVar(&s.domain, "domain", "", "full DNS name of the pods' headless Service")
	c.Flags().BoolVar(&s.decommission, "decommission", false, "decommission the surplus members and wait for them, instead of failing")
	c.Flags().StringVar(&s.healthy, "require-healthy", os.Getenv(requireHealthyEnv),
		"fail unless these pods are ready and their replicas are in sync: all, or all-but-last (environment: "+requireHealthyEnv+")")
	return c
}

// guard decides by the member list, which includes members whose pods are not running (DEP-6). A pod may join
// while others are decommissioned, so the list is read again afterwards.
func (s *scaleIn) guard(ctx context.Context, cl *client.Client) error {
	for {
		surplus, err := s.surplus(ctx, cl)
		switch {
		case err != nil:
			return s.guardByDNS(ctx, cl, err)
		case len(surplus) == 0:
			if err := s.requireHealthy(ctx, cl, s.checkMembers); err != nil {
				return err
			}
			return s.r.say(map[string]string{"judged_by": "members"}, "No pod from %s on is a member.", s.pod(s.replicas))
		case !s.decommission:
			return fmt.Errorf("scaling to %d pods would delete %s, which may hold messages: run 'narad cluster decommission <id> --wait' for each, "+
				"or pass --decommission (in the chart: allowScaleInTo=%[1]d).\n%[3]s", s.replicas, memberIDs(surplus), scaleBackAdvice)
		}
		if err := decommissionAll(ctx, cl, surplus); err != nil {
			return err
		}
		for _, m := range surplus {
			if err := (&decommissionFlags{wait: true}).follow(ctx, cl, s.r, m.ID); err != nil {
				return fmt.Errorf("%s: %w", m.ID, err)
			}
		}
	}
}

func (s *scaleIn) pod(ordinal int) string { return s.set + "-" + strconv.Itoa(ordinal) }

// surplus returns the members whose pods would be deleted. It asks the servers in turn until one has a current
// list. A stale list can show that such members may exist, but not that none do (DEP-7).
func (s *scaleIn) surplus(ctx context.Context, cl *client.Client) ([]client.Member, error) {
	ctx, cancel := context.WithTimeout(ctx, scaleInListTimeout)
	defer cancel()
	var old []client.Member
	var unread error
	for {
		members, err := cl.Members(ctx, false)
		if err == nil && !isCurrent(members) {
			err = errStaleList
		}
		members = slices.DeleteFunc(members, s.stays)
		if err == nil {
			return members, nil
		}
		if len(members) > 0 {
			old = members
		}
		if unread == nil || ctx.Err() == nil { // an earlier error is more useful than the timeout
			unread = err
		}
		if again := errors.Is(err, errStaleList) || client.Retryable(err); !again || !pause(ctx, scaleInListEvery) {
			break
		}
	}
	if len(old) > 0 {
		return old, nil
	}
	return nil, unread
}

func (s *scaleIn) stays(m client.Member) bool {
	ordinal, ours := s.ordinal(m.ID)
	return !ours || ordinal < s.replicas
}

// ordinal returns the number of a member's pod, or false if the member is not a pod of this set.
func (s *scaleIn) ordinal(id string) (int, bool) {
	suffix, ours := strings.CutPrefix(id, s.set+"-")
	ordinal, err := strconv.Atoi(suffix)
	return ordinal, ours && err == nil
}

var errStaleList = errors.New("the responding node sees no Raft leader")

// isCurrent reports whether a member list is up to date. Only a node that follows a leader reports any member
// as alive (FG-10).
func isCurrent(members []client.Member) bool {
	return slices.ContainsFunc(members, func(m client.Member) bool { return m.Status == "alive" })
}

func memberIDs(members []client.Member) string {
	var ids []string
	for _, m := range members {
		ids = append(ids, m.ID)
	}
	return strings.Join(ids, ", ")
}

// decommissionAll starts draining all members together, so that no replica moves from one of them to another.
// If a request is rejected or its response is lost, it cancels the decommissions that it started.
func decommissionAll(ctx context.Context, cl *client.Client, members []client.Member) error {
	var begun []string
	for _, m := range slices.Backward(members) {
		if m.Draining {
			continue
		}
		if err := cl.Decommission(ctx, m.ID, false); err != nil {
			if client.Uncertain(err) {
				begun = append(begun, m.ID)
			}
			for _, id := range begun {
				err = errors.Join(err, cl.AbortDecommission(ctx, id))
			}
			return err
		}
		begun = append(begun, m.ID)
	}
	return nil
}

// guardByDNS allows a change that deletes no pod, because the change may be the fix for a cluster that does
// not respond (DEP-7).
func (s *scaleIn) guardByDNS(ctx context.Context, cl *client.Client, unread error) error {
	refuse := func(why string) error {
		return fmt.Errorf("%s, and the members cannot be listed (this needs an admin's current password; in the chart: admin-password in its Secret): %w", why, unread)
	}
	const blind = "DNS lookups fail; cannot tell which pods exist"
	_, clusterDomain, _ := strings.Cut(s.domain, ".svc.")
	if lookUp(ctx, "kubernetes.default.svc."+clusterDomain) != nil && lookUp(ctx, s.pod(0)+"."+s.domain) != nil {
		return refuse(blind)
	}
	for i := range scaleInLookups {
		pod := s.pod(s.replicas + i)
		err := lookUp(ctx, pod+"."+s.domain)
		if err == nil {
			return refuse(pod + " would be deleted")
		}
		if !notInDNS(err) {
			return refuse(blind)
		}
	}
	if err := s.requireHealthy(ctx, cl, s.checkPods); err != nil {
		return err
	}
	return s.r.say(map[string]string{"judged_by": "dns"}, "The members cannot be listed (%v), but there is no pod from %s on.", unread, s.pod(s.replicas))
}

func lookUp(ctx context.Context, name string) error {
	_, err := net.DefaultResolver.LookupHost(ctx, name+".") // absolute: no search list
	return err
}

// notInDNS reports whether a lookup worked and found no such name.
func notInDNS(err error) bool {
	dns, ok := errors.AsType[*net.DNSError](err)
	return ok && dns.IsNotFound
}
