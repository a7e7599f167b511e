package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/narad-mq/narad/client"
)

func TestDEP6OnlyACurrentListSaysThatAMemberIsGone(t *testing.T) {
	for list, want := range map[string]string{
		``:                               "",
		`{"id":"n1","status":"unknown"}`: "",
		`{"id":"n4","status":"unknown"}`: "",
		`{"id":"n1","status":"alive"}`:   "gone",
		`{"id":"n4","status":"unknown","draining":true}`: "leaving",
	} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"members":[%s]}`, list)
		}))
		defer s.Close()
		cl, err := client.New(s.URL)
		if err != nil {
			t.Fatal(err)
		}
		if d, err := decommissionStatus(t.Context(), cl, "n4"); d.State != want || (err == nil) != (want != "") {
			t.Errorf("[%s]: %q, %v, want %q", list, d.State, err, want)
		}
	}
}
