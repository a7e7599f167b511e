package main

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestINP1FileErrorsNameTheFile(t *testing.T) {
	dir := noLogin(t)
	huge := userFile(t, "huge", "")
	if err := os.Truncate(huge, 2<<30); err != nil {
		t.Fatal(err)
	}
	schema := userFile(t, "schema.json", asUTF16("{\n  \"type\": \"object\",\n  \"required\": [\"id\"],\n}\n"))
	typo := userFile(t, "narad.yaml", "http:\n  adress: :1\n")
	for line, text := range map[string]string{
		"topic list --ca-file " + huge:                                 huge + ": too large",
		"remote add r --url u --username u --remote-ca-file " + huge:   huge + ": too large",
		"bench produce --file " + huge:                                 huge + ": too large",
		"server check --config " + huge:                                huge + ": too large",
		"topic create s --schema @" + huge:                             huge + ": too large",
		"topic create s --schema @" + schema:                           schema + ":3: trailing comma",
		"server check --config " + typo:                                typo + ":2: unknown setting http.adress; did you mean http.addr?",
		"remote add r --url u --username u --remote-ca-file " + schema: schema + ": no certificate or key in PEM form",
	} {
		args := strings.Fields(line)
		if args[0] != "server" {
			args = append(args, "-s", "127.0.0.1:1")
		}
		if code, _, said := cli(t, "", args...); code == exitOK || !strings.Contains(said, text) {
			t.Errorf("%s: exit code %d, %q; want %q", line, code, said, text)
		}
	}
	for content, text := range map[string]string{
		"\ufeff{\"contexts\": null}": ``,
		"{\n\"current\": 1}":         `narad: contexts: .*contexts.json:2: current must be a string\n`,
	} {
		if err := os.WriteFile(filepath.Join(dir, "contexts.json"), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		_, _, said := cli(t, "", "ctx", "add", "c", "-s", "127.0.0.1:1")
		want(t, content, said, text)
	}
}

// One node with everything saved on Windows: its variables, its certificates and a password file.
func TestINP3FilesAndVariablesFromWindows(t *testing.T) {
	noLogin(t)
	until := time.Now().Add(time.Hour)
	authority := testutil.NewAuthority(t, until)
	resave := func(path string) string {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return userFile(t, "windows.pem", asUTF16(string(b)))
	}
	cert, key, ca := authority.Files(t, "localhost", until, authority)
	raftCert, raftKey, _ := authority.Files(t, "narad-cluster.local", until, authority)
	node := testutil.NewNode(t, t.TempDir())
	node.Env = []string{
		"NARAD_SECURITY_ENABLED=true\r", "NARAD_ADMIN_PASSWORD=root-s3cret\r\n",
		"NARAD_HTTP_TLS_CERT_FILE=" + resave(cert) + "\r", "NARAD_HTTP_TLS_KEY_FILE=" + resave(key),
		"NARAD_CLUSTER_TLS_CERT_FILE=" + resave(raftCert), "NARAD_CLUSTER_TLS_KEY_FILE=" + resave(raftKey), "NARAD_CLUSTER_TLS_CA_FILE=" + resave(ca),
	}
	if !node.Launch() {
		t.Fatal("the node did not start")
	}
	t.Setenv("NARAD_ADDR", strings.Replace(node.URL, "http://127.0.0.1", "localhost", 1)+"\r")
	t.Setenv("NARAD_CA_FILE", resave(ca)+"\r")
	t.Setenv("NARAD_USER", "admin\r")
	testutil.Eventually(t, time.Minute, func() bool {
		code, _, _ := cli(t, "", "user", "ls", "-p", "root-s3cret")
		return code == exitOK
	}, "a login without the line ending")
	if !node.Logged("WARN", "NARAD_ADMIN_PASSWORD has a line ending") || node.Logged("s3cret") {
		t.Error("the log does not warn of the line ending, or shows the password")
	}

	t.Setenv("NARAD_PASS", "root-s3cret\r\n") // from the same Secret as the node's
	must(t, "\ufeffsecret-one\r\n", "user", "add", "u", "--grant", "admin", "--user-password-stdin")
	must(t, "", "user", "ls", "-u", "u", "-p", "secret-one")
	must(t, asUTF16("secret-one\n"), "user", "ls", "-u", "u", "--password-stdin")
}

// An earlier release stored NARAD_ADMIN_PASSWORD with its line ending, and proves the cluster
// secret with it.
func TestINP3SecretsThatHaveALineEndingKeepWorking(t *testing.T) {
	noLogin(t)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "old\n" {
			t.Errorf("a login with %q", password)
			w.WriteHeader(http.StatusUnauthorized)
		}
		w.WriteHeader(http.StatusNoContent)
	}))
	defer s.Close()
	t.Setenv("NARAD_PASS", "old\n")
	must(t, "", "user", "rm", "u", "-s", s.URL, "-u", "admin")

	t.Setenv(clusterSecretEnv, "now\n")
	t.Setenv(previousSecretEnv, "before\r")
	t.Setenv(adminPasswordEnv, "root\n")
	if got := nodeSecrets(); got.Cluster != "now\n" || got.PreviousCluster != "before\r" || got.AdminPassword != "root" {
		t.Errorf("secrets %+v", got)
	}
	dir := filepath.Join(t.TempDir(), "data")
	t.Setenv(dataDirEnv, dir+"\r")
	if got := getenv(dataDirEnv); got != dir {
		t.Errorf("a new data directory is %q", got)
	}
	if err := errors.Join(os.Mkdir(dir, 0o700), os.Mkdir(dir+"\r", 0o700)); err != nil || getenv(dataDirEnv) != dir+"\r" {
		t.Errorf("the existing data directory became %q (%v)", getenv(dataDirEnv), err)
	}
	_, out, _ := cli(t, "", "server", "check", "--log-level", "none") // ends after the settings
	for _, name := range []string{clusterSecretEnv, previousSecretEnv, adminPasswordEnv, dataDirEnv} {
		if !strings.Contains(out, name+" has a line ending") {
			t.Errorf("server check does not warn of %s:\n%s", name, out)
		}
	}
}

func TestINP7SpellingsOfTimes(t *testing.T) {
	now := time.Date(2026, 12, 27, 12, 0, 0, 0, time.FixedZone("", 2*60*60))
	for text, utc := range map[string]string{
		"2026-12-26": "2026-12-25T22:00:00Z", "2026-12-26T10:00:00": "2026-12-26T08:00:00Z", "2026-12-26 10:00": "2026-12-26T08:00:00Z",
		"2026-12-26 10:00:00+00:00": "2026-12-26T10:00:00Z", "1798279200": "2026-12-26T10:00:00Z", "1798279200000": "2026-12-26T10:00:00Z",
		"1d": "2026-12-26T10:00:00Z", "2026-12-26 9:00:00": "2026-12-26T07:00:00Z",
	} {
		if got, err := parseSince("to", text, now); err != nil || got.UTC().Format(time.RFC3339) != utc {
			t.Errorf("%s: %v, %v; want %s", text, got, err, utc)
		}
	}
	for _, text := range []string{"", "0", "00", "-2h", "42", "20261226", "01/02/2026"} {
		if got, err := parseSince("to", text, now); err == nil {
			t.Errorf("%q is %v", text, got)
		}
	}
}
