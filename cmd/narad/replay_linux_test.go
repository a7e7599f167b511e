package main

import (
	"bufio"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestReplayShowsProgressOnATerminal(t *testing.T) {
	noLogin(t)
	ctx, _ := testContext(t)
	shown := make(chan struct{})
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch offset := r.URL.Query().Get("offset"); offset {
		case "":
			fmt.Fprint(w, `{"partitions":1,"partition_stats":[{"high_watermark":2}]}`)
		case "1":
			select {
			case <-shown:
			case <-ctx.Done():
			}
			fallthrough
		default:
			fmt.Fprintf(w, `{"messages":[{"offset":%s,"payload":"m"}]}`, offset)
		}
	}))
	defer s.Close()
	person, tty := newTerminal(t)
	go func() {
		for screen := bufio.NewReader(person); ; {
			text, err := screen.ReadString('(')
			if err != nil {
				return
			}
			if strings.Contains(text, "replayed 1 of 2 messages, 50%") {
				close(shown)
				return
			}
		}
	}()
	var out strings.Builder
	if code := run(ctx, []string{"replay", "t", "--raw", "-s", s.URL}, stdio{out: &out, err: tty}); code != exitOK || out.String() != "m\nm\n" {
		t.Errorf("exit code %d, output %q", code, out.String())
	}
}

func TestCLI4JSONIsEscapedOnATerminal(t *testing.T) {
	server := scripted(t, map[string][]string{"/v1/topics/t/consume": {"200 {\"messages\":[{\"payload\":[\"\u009b\u202e\"]}]}"}})
	person, tty := newTerminal(t)
	run(t.Context(), []string{"consume", "t", "--json", "-s", server}, stdio{out: tty, err: tty})
	if line, err := bufio.NewReader(person).ReadString('\n'); !strings.Contains(line, `"payload":["\u009b\u202e"]`) {
		t.Errorf("%q, %v", line, err)
	}
}
