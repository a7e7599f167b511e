package main

import (
	"encoding/base64"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// A remote through the command, and through kills and a change of the cluster secret (REM-11). Its
// password is in no output, log or file (REM-6).
func TestRemoteCommands(t *testing.T) {
	noLogin(t)
	const password = "the-s3cret-of-the-remote-user"
	secured := []string{"NARAD_SECURITY_ENABLED=true", "NARAD_ADMIN_PASSWORD=root", "NARAD_LOG_LEVEL=debug"}
	t.Setenv("NARAD_USER", "admin")
	t.Setenv("NARAD_PASS", "root")
	east, west := testutil.NewNode(t, t.TempDir()), testutil.NewNode(t, t.TempDir())
	west.Env = secured
	west.Start()
	must(t, "", "topic", "create", "orders", "-s", west.URL)
	must(t, password, "user", "add", "east", "--grant", "produce:orders", "--user-password-stdin", "-s", west.URL)

	hides := func(what, text string) {
		if strings.Contains(text, password) || strings.Contains(text, base64.StdEncoding.EncodeToString([]byte("east:"+password))) {
			t.Errorf("the password is in %s", what)
		}
	}
	restart := func(secret, previous string) {
		east.Kill()
		hides("the log", strings.Join(east.LogLines(), ""))
		east.Env = append(slices.Clip(secured), "NARAD_CLUSTER_SECRET="+strings.Repeat(secret, 32), "NARAD_CLUSTER_SECRET_PREVIOUS="+strings.Repeat(previous, 32),
			"NARAD_REMOTES_ALLOW_ADDRESSES=127.0.0.0/8", "NARAD_REMOTES_ALLOWED_PORTS=443,"+west.URL[strings.LastIndex(west.URL, ":")+1:])
		east.Start()
		t.Setenv("NARAD_ADDR", east.URL)
	}
	remote := func(stdin, line string, exit int, pattern string) {
		t.Helper()
		code, out, errOut := cli(t, stdin, strings.Fields("remote "+line)...)
		hides(line, out+errOut)
		if want(t, line, out+errOut, "(?s).*"+pattern+".*"); code != exit {
			t.Fatalf("remote %s: exit code %d, want %d", line, code, exit)
		}
	}
	restart("a1", "")
	remote("", "add west --username east --url "+west.URL, exitUsage, "--remote-password-stdin is required")
	remote(password+"?", "add west --username east --remote-password-stdin --url "+west.URL, 0, "password +version 1")
	remote("", "test west --topic orders", exitFailure, "auth_failed: the remote rejects")
	remote(password, "rotate west --remote-password-stdin", 0, "password +version 2")
	remote("", "set west --request-timeout 1m", 0, "32 in flight, timeout 1m0s")
	remote("", "test west --topic orders", 0, "n1 +pass")

	restart("b2", "")
	remote("", "ls", 0, "n1: credential_unreadable")
	remote("", "reencrypt", exitFailure, "west: key_unknown")
	restart("b2", "a1")
	remote("", "ls", 0, "all ready")
	remote("", "reencrypt", 0, "1 re-encrypted, 0 already current")
	remote("", "reencrypt", 0, "0 re-encrypted, 1 already current")
	restart("b2", "")
	remote("", "test west --topic orders", 0, "n1 +pass")
	remote("", "describe west --json", 0, `"credential_version": 3`)
	remote("", "rm west --force", 0, "")
	remote("", "rm west", exitFailure, "remote not found")

	east.Stop()
	if !east.Logged("audit", "remote.get", "fingerprint") || !east.Logged("audit", "remote.delete", "rejected") {
		t.Error("a read or a refusal was not audited")
	}
	eachFile(t, east.Dir, hides)
}

// eachFile calls f with the path and the content of every file under root, which may be a file itself.
func eachFile(t *testing.T, root string, f func(path, content string)) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		f(path, string(content))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
