package main

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestTLS3TheAPIPortSpeaksTLS(t *testing.T) {
	issue := func() (cert, key, ca string) {
		until := time.Now().Add(time.Hour)
		authority := testutil.NewAuthority(t, until)
		return authority.Files(t, "localhost", until, authority)
	}
	cert, key, ca := issue()
	node := testutil.NewNode(t, t.TempDir())
	node.Env = []string{"NARAD_HTTP_TLS_CERT_FILE=" + cert, "NARAD_HTTP_TLS_KEY_FILE=" + key}
	if !node.Launch() {
		t.Fatal("the node did not start")
	}
	host := strings.Replace(node.URL, "http://127.0.0.1", "localhost", 1)
	t.Setenv(configDirEnv, t.TempDir())
	answersWith := func(ca string) func() bool {
		return func() bool {
			code, _, _ := cli(t, "", "topic", "list", "--server", host, "--ca-file", ca)
			return code == exitOK
		}
	}
	testutil.Eventually(t, 30*time.Second, answersWith(ca), "an answer over TLS")
	must(t, "", "ctx", "add", "tls", "--server", "https://"+host, "--ca-file", ca)
	must(t, "", "topic", "list")
	must(t, "", "ctx", "rm", "tls")

	for server, advice := range map[string]string{"https://" + host: "--ca-file", host: "https://"} {
		if code, _, said := cli(t, "", "topic", "list", "--server", server); code != exitFailure || !strings.Contains(said, advice) {
			t.Errorf("%s without a CA: exit code %d, %q; want a word of %s", server, code, said, advice)
		}
	}
	if _, err := client.New(host, client.WithCAFile(key)); err == nil {
		t.Error("a CA file without a certificate is taken")
	}

	newCert, newKey, newCA := issue()
	node.URL = host
	err := node.Client(client.WithCAFile(newCA), client.WithRetries(1)).Produce(t.Context(), "orders", client.Message{Payload: []byte("x")})
	if err == nil || client.Uncertain(err) {
		t.Errorf("a produce to a node that is not trusted: %v; want it certain that nothing was sent", err)
	}
	for from, to := range map[string]string{newCert: cert, newKey: key} {
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
	}
	testutil.Eventually(t, 30*time.Second, answersWith(newCA), "TLS-4: the new certificate")
}

func TestCFG8ASecuredNodeOfItsOwnNeedsNoSettingForRaft(t *testing.T) {
	node := securedNode(t, t.TempDir(), "NARAD_CLUSTER_ADDR=:0")
	if !node.Launch() {
		t.Fatal("the node did not start")
	}
	if !node.Logged("INFO", "raft listens on loopback only") {
		t.Error("the log does not say that nobody can join it")
	}
}
