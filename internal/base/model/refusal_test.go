package model

import (
	"fmt"
	"testing"
)

// The row of each sentinel is the first that matches it: none hides another.
func TestRefusalsHideNone(t *testing.T) {
	for _, r := range refusals {
		if got, ok := RefuseNode(r.is); !ok || got.Code != r.code || got.Status != r.status || got.Text == "" {
			t.Errorf("%v is refused with %+v, want %d %s", r.is, got, r.status, r.code)
		}
	}
}

// What nodes tell each other of themselves is nothing to a client.
func TestClientsAreNotToldWhatNodesAre(t *testing.T) {
	if r, ok := RefuseClient(ErrNotLeader); !ok || r.Code != "control_plane_unavailable" {
		t.Errorf("a client of a node that does not lead is answered %+v", r)
	}
	if r, ok := RefuseClient(ErrIncarnation); ok {
		t.Errorf("a client is answered %+v", r)
	}
}

func TestOverloadedTellsTheClientItsCause(t *testing.T) {
	r, _ := RefuseClient(fmt.Errorf("accept: %w", fmt.Errorf("%w: the dispatcher is behind", ErrOverloaded)))
	if want := (Refusal{Status: 503, Code: "overloaded", Text: ErrOverloaded.Error() + ": the dispatcher is behind", RetryAfter: "1"}); r != want {
		t.Errorf("%+v, want %+v", r, want)
	}
}

// The cause crosses from the node that stores the data to the one that was asked; the path does not.
func TestFormatErrorIsNamedToNodesAndClients(t *testing.T) {
	r, _ := RefuseNode(fmt.Errorf("read: %w", Format1Error("/data/0.log")))
	if c, _ := RefuseClient(ErrFormatVersion); r != c || r.Status != 500 || Refused(r.Status, r.Code, r.Text) != ErrFormatVersion {
		t.Errorf("a node gets %+v, a client %+v", r, c)
	}
	if err := Refused(500, "internal", "consume failed"); err != nil {
		t.Errorf("another internal error stands for %v", err)
	}
}
