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
	scaleInListTimeout = 15 * time.Second // for the list of members; then DNS decides
	scaleInListEvery   = time.Second / 4  // until one is current
	scaleInLookups     = 32               // pods past the new size that are looked for in DNS
)

// scaleIn is a StatefulSet that is about to have so many pods. Pod <set>-<i> is the member of
// that id.
type scaleIn struct {
	r            *remote
	set          string
	replicas     int
	domain       string
	decommission bool
	healthy      string // which pods have to be healthy; "" = none
}

func clusterScaleIn(r *remote) *cobra.Command {
	s := scaleIn{r: r}
	c := &cobra.Command{
		Use: "scale-in <statefulset>", Short: "Make sure that no pod which is to be deleted is a member", Args: cobra.ExactArgs(1),
		Long: "Exit with 0 only if a StatefulSet can be cut to --replicas pods without losing a member.\n" +
			"With --require-healthy, also only if its pods can be restarted one after the other.\n" +
			"The Helm chart runs it before every upgrade and rollback. It deletes no pod.",
		Example: "  narad cluster scale-in narad --replicas 3 --domain narad-headless.queues.svc.cluster.local --decommission",
		RunE: r.ask("scale in", func(ctx context.Context, cl *client.Client, args []string) (any, error) {
			if s.replicas < 1 || !strings.Contains(s.domain, ".svc.") {
				return nil, usageError{errors.New("give --replicas, 1 or more, and --domain, as <service>.<namespace>.svc.<cluster domain>")}
			}
			if !slices.Contains([]string{"", healthyAll, healthyAllButLast}, s.healthy) {
				return nil, usageError{fmt.Errorf("--require-healthy (or %s) is %q: want %s or %s", requireHealthyEnv, s.healthy, healthyAll, healthyAllButLast)}
			}
			s.set = args[0]
			return nil, s.guard(ctx, cl)
		}),
	}
	c.Flags().IntVar(&s.replicas, "replicas", 0, "how many pods stay")
	c.Flags().StringVar(&s.domain, "domain", "", "full DNS name of the pods' headless Service")
	c.Flags().BoolVar(&s.decommission, "decommission", false, "have the other members leave and wait for that, instead of refusing")
	c.Flags().StringVar(&s.healthy, "require-healthy", os.Getenv(requireHealthyEnv),
		"refuse unless these pods are ready and their replicas in sync: all, or all-but-last (environment: "+requireHealthyEnv+")")
	return c
}

// guard goes by the list of members, which also has those whose pod does not run now (DEP-6). Another
// pod may join while some leave, so only a list that was read after that lets the change pass.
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
			return fmt.Errorf("%d pods would leave out %s, which may hold messages: run 'narad cluster decommission <id> --wait' for each, "+
				"or have it done with --decommission (in the chart: allowScaleInTo=%[1]d).\n%[3]s", s.replicas, memberIDs(surplus), scaleBackAdvice)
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

// surplus are the members whose pods are to be deleted. It asks the servers in turn until one has a
// current list. If none has, an old list still says who may be a member, but not that nobody is (DEP-7).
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
		if unread == nil || ctx.Err() == nil { // that the time is over says less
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

// ordinal is the number of a member's pod; false if the member is no pod of the set.
func (s *scaleIn) ordinal(id string) (int, bool) {
	suffix, ours := strings.CutPrefix(id, s.set+"-")
	ordinal, err := strconv.Atoi(suffix)
	return ordinal, ours && err == nil
}

var errStaleList = errors.New("the node that answers sees no leader")

// isCurrent reports whether a list of members says who is none: only a node that follows a leader calls one alive (FG-10).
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

// decommissionAll has the members set out together, so that nothing moves from one of them to the
// next. If one is refused or its answer lost, all stay after all.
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

// guardByDNS lets a change pass that deletes no pod: it may be what mends a cluster that does not
// answer (DEP-7).
func (s *scaleIn) guardByDNS(ctx context.Context, cl *client.Client, unread error) error {
	refuse := func(why string) error {
		return fmt.Errorf("%s, and the members cannot be listed (that takes an admin's current password; in the chart: admin-password in its Secret): %w", why, unread)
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
