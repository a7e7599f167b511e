package main

import (
	"encoding/base64"
	"encoding/hex"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// keyRig runs commands as root against one node at a time, and checks that no known secret shows in their output.
type keyRig struct {
	*testing.T
	secrets []string
}

func (r *keyRig) hides(what, text string) {
	r.Helper()
	for _, s := range r.secrets {
		for _, form := range []string{s, hex.EncodeToString([]byte(s)), base64.RawStdEncoding.EncodeToString([]byte(s[:len(s)/3*3]))} {
			if strings.Contains(text, form) {
				r.Errorf("a secret is in %s", what)
			}
		}
	}
}

func (r *keyRig) run(stdin, line string, exit int, pattern string) string {
	r.Helper()
	code, out, errOut := cli(r.T, stdin, strings.Fields(line)...)
	r.hides(line, out+errOut)
	if want(r.T, line, out+errOut, "(?s).*"+pattern+".*"); code != exit {
		r.Fatalf("%s: exit code %d, want %d", line, code, exit)
	}
	return out
}

func (r *keyRig) awaitLog(n *testutil.Node, texts ...string) {
	r.Helper()
	testutil.Eventually(r.T, time.Minute, func() bool { return n.Logged(texts...) }, "a log line with "+strings.Join(texts, ", "))
}

// restart kills the node and starts it with cluster secrets that repeat two hexadecimal digits; "" = none.
func (r *keyRig) restart(n *testutil.Node, secret, previous string) {
	n.Kill()
	r.hides("the log", strings.Join(n.LogLines(), ""))
	n.Env = []string{
		"NARAD_SECURITY_ENABLED=true", adminPasswordEnv + "=root", "NARAD_LOG_LEVEL=debug",
		clusterSecretEnv + "=" + strings.Repeat(secret, 32), previousSecretEnv + "=" + strings.Repeat(previous, 32),
	}
	n.Start()
	r.Setenv("NARAD_ADDR", n.URL)
}

// Access keys through the commands, kills, a change of the cluster secret, a backup and a restore. Their secrets are
// in no later output, log, file or archive (KEY-8 to KEY-10).
func TestSQS102UserKeyCommands(t *testing.T) {
	noLogin(t)
	const chosen = "theS3cretThatAnAdminChose"
	t.Setenv("NARAD_USER", "admin")
	t.Setenv("NARAD_PASS", "root")
	t.Setenv("NARAD_CLUSTER_ADDR", "127.0.0.1:0")
	r, node := &keyRig{t, []string{chosen}}, testutil.NewNode(t, t.TempDir())

	r.restart(node, "", "")
	r.run("pw", "user add shop --user-password-stdin", 0, "shop")
	r.run("", "user key add shop", exitFailure, "NARAD_CLUSTER_SECRET, which is not set on this node; make one with: openssl rand -hex 32; then restart the node")
	r.restart(node, "a1", "")
	r.run("", "user key add shop --id CHOSEN", exitUsage, "both --id and --secret-stdin")
	r.run(chosen, "user key add shop --secret-stdin", exitUsage, "both --id and --secret-stdin")
	r.run("", "user key add nobody", exitFailure, "user not found")
	failsWith(t, "access key not found", "", "user", "key", "rm", "shop", chosen) // the command repeats its arguments; the log must not
	r.awaitLog(node, "user.key.delete", "rejected")
	if node.Logged("marked with a newer data format") {
		t.Error("rejected requests raised the data format")
	}
	const printed = `^AWS_ACCESS_KEY_ID=(\w{20})\nAWS_SECRET_ACCESS_KEY=(\w{40})\n$`
	generated := regexp.MustCompile(printed).FindStringSubmatch(r.run("", "user key add shop", 0, printed))
	r.secrets = append(r.secrets, generated[2])
	r.run(chosen, "user key add shop --id CHOSEN --secret-stdin", 0, "^AWS_ACCESS_KEY_ID=CHOSEN\n$")
	r.run("", "user key ls shop", 0, generated[1]+` +\S+Z +admin +current\nCHOSEN`)
	r.awaitLog(node, "marked with a newer data format")
	r.awaitLog(node, "user.key.create", `"access_key_id":"CHOSEN"`, `"ok"`)
	r.awaitLog(node, "user.key.create", `"nobody"`, "rejected")
	r.awaitLog(node, "user.key.list", `"shop"`)
	archive := filepath.Join(t.TempDir(), "b.narad")
	r.run("", "backup "+archive, 0, "users +2")

	r.restart(node, "", "")
	r.run("", "user key ls shop", 0, "CHOSEN .* unreadable")
	r.run("", "user key rm shop "+generated[1], 0, "")
	r.restart(node, "b2", "")
	r.run("", "remote reencrypt", exitFailure, "access key CHOSEN: key_unknown; .* narad user key rm shop CHOSEN")
	r.restart(node, "b2", "a1")
	r.run("", "user key ls shop --json", 0, `"encryption": "previous"`)
	r.run("", "remote reencrypt", 0, "access keys: 1 re-encrypted, 0 already current")
	r.restart(node, "b2", "")
	r.run("", "remote reencrypt", 0, "access keys: 0 re-encrypted, 1 already current")
	node.Stop()

	restored := testutil.NewNode(t, filepath.Join(t.TempDir(), "data"))
	r.run("", "restore "+archive+" --node-id "+restored.ID+" --data-dir "+restored.Dir, 0, "")
	r.restart(restored, "c3", "a1")
	r.run("", "remote reencrypt", 0, "access keys: 2 re-encrypted, 0 already current, 0 failed")
	r.run("", "user key ls shop", 0, "current\nCHOSEN .* current")
	restored.Stop()

	eachFile(t, archive, r.hides)
	for _, n := range []*testutil.Node{node, restored} {
		r.hides("the log", strings.Join(n.LogLines(), ""))
		eachFile(t, n.Dir, r.hides)
	}
}
