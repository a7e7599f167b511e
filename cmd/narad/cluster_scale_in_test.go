package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
)

// listing is a node that answers with the members that list returns for each request.
func listing(t *testing.T, list func(*http.Request) string) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		members := list(r)
		if r.Method != http.MethodGet {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"members":[%s]}`, members)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func always(members string) func(*http.Request) string {
	return func(*http.Request) string { return members }
}

// narad-4 waits for a machine when the guard first lists, and joins while narad-3 leaves.
func TestDEP6AMemberThatJoinsMeanwhileLeavesToo(t *testing.T) {
	var mu sync.Mutex // guards asked
	var asked []string
	last := []string{`,{"id":"narad-3","status":"alive"}`, `,{"id":"narad-4","status":"alive"}`, ``}
	server := listing(t, func(r *http.Request) string {
		mu.Lock()
		defer mu.Unlock()
		if r.Method != http.MethodGet {
			asked = append(asked, strings.Split(r.URL.Path, "/")[4])
		}
		return `{"id":"narad-0","status":"alive"}` + last[len(asked)]
	})
	noLogin(t)
	must(t, "", "cluster", "scale-in", "narad", "--replicas=3", "--domain=h.q.svc.invalid", "--decommission", "--server", server)
	mu.Lock()
	defer mu.Unlock()
	if !slices.Equal(asked, []string{"narad-3", "narad-4"}) {
		t.Errorf("passed after it had %q leave", asked)
	}
}

func TestDEP6AMemberWhoseAnswerWasLostStaysToo(t *testing.T) {
	var mu sync.Mutex // guards leaving
	leaving := map[string]bool{}
	cl, err := client.New(listing(t, func(r *http.Request) string {
		mu.Lock()
		defer mu.Unlock()
		id := strings.Split(r.URL.Path, "/")[4]
		if leaving[id] = r.Method == http.MethodPost; leaving["narad-3"] && id == "narad-3" {
			panic(http.ErrAbortHandler)
		}
		return ""
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	err = decommissionAll(t.Context(), cl, []client.Member{{ID: "narad-3"}, {ID: "narad-4"}})
	mu.Lock()
	defer mu.Unlock()
	if err == nil || len(leaving) != 2 || leaving["narad-3"] || leaving["narad-4"] {
		t.Errorf("%v; leaving: %v", err, leaving)
	}
}

func TestDEP7OthersAreAskedAfterAListThatIsNotCurrent(t *testing.T) {
	const none, three = `{"id":"narad-0","status":"unknown"}`, `{"id":"narad-3","status":"unknown"}`
	for name, c := range map[string]struct {
		lists  [2]string
		within time.Duration
		want   string
	}{
		"another knows of a member":      {[2]string{none, `{"id":"narad-3","status":"alive"}`}, time.Minute, "narad-3"},
		"another knows that it has left": {[2]string{three, `{"id":"narad-0","status":"alive"}`}, time.Minute, ""},
		"none is current":                {[2]string{none, none}, time.Second, errStaleList.Error()},
		"an old list names a member":     {[2]string{three, none}, time.Second, "narad-3"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cl, err := client.New(listing(t, always(c.lists[0])) + "," + listing(t, always(c.lists[1])))
			if err != nil {
				t.Fatal(err)
			}
			defer cl.Close()
			ctx, cancel := context.WithTimeout(t.Context(), c.within)
			defer cancel()
			surplus, err := (&scaleIn{set: "narad", replicas: 3}).surplus(ctx, cl)
			got := memberIDs(surplus)
			if err != nil {
				got = err.Error()
			}
			if got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
