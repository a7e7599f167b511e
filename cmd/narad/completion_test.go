package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// unreadable is a standard input that completion must leave alone.
type unreadable struct{ t *testing.T }

func (u unreadable) Read([]byte) (int, error) {
	u.t.Error("completion read standard input")
	return 0, os.ErrClosed
}

// tab returns what a shell is offered for the last word, and fails if the completion prints anything else.
func tab(t *testing.T, words ...string) (offered string, directive cobra.ShellCompDirective) {
	t.Helper()
	var out, errOut bytes.Buffer
	code := run(t.Context(), append([]string{cobra.ShellCompNoDescRequestCmd}, words...), stdio{in: unreadable{t}, out: &out, err: &errOut})
	lines := strings.Fields(out.String())
	if code != exitOK || len(lines) == 0 {
		t.Fatalf("%q: exit code %d\n%s%s", words, code, &out, &errOut)
	}
	want(t, fmt.Sprintf("standard error of %q", words), errOut.String(), `Completion ended with directive: .*\n`)
	if _, err := fmt.Sscanf(lines[len(lines)-1], ":%d", &directive); err != nil {
		t.Fatalf("%q printed %q: %v", words, &out, err)
	}
	return strings.Join(lines[:len(lines)-1], " "), directive
}

// offers checks the completion of a line. A line that ends with a space asks for the next word.
func offers(t *testing.T, line, names string) {
	t.Helper()
	got, directive := tab(t, strings.Split(line, " ")...)
	if got != names || directive&cobra.ShellCompDirectiveNoFileComp == 0 {
		t.Errorf("narad %s<Tab> offers %q with directive %d, want %q and no files", line, got, directive, names)
	}
}

// patientCompletion clears the login and keeps a busy machine from running into the timeout.
func patientCompletion(t *testing.T) (configDir string) {
	t.Setenv(completionTimeoutEnv, "2m")
	return noLogin(t)
}

// topicServer lists sorted names in pages as a node does, and counts the requests. Every topic has a local and a
// paused remote child.
func topicServer(t *testing.T, names ...string) (url string, requests *atomic.Int32) {
	requests = new(atomic.Int32)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		requests.Add(1)
		if strings.HasSuffix(req.URL.Path, "/children") {
			fmt.Fprint(w, `{"children":[{"name":"audit"},{"name":"west","paused":true,"remote":{"name":"west","paused":true}}]}`)
			return
		}
		start, found := slices.BinarySearch(names, req.URL.Query().Get("page_token"))
		if found {
			start++
		}
		end, next, page := min(start+1000, len(names)), "", []map[string]string{}
		for _, name := range names[start:end] {
			page = append(page, map[string]string{"name": name})
		}
		if end < len(names) {
			next = names[end-1]
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"topics": page, "next_page_token": next})
	}))
	t.Cleanup(s.Close)
	return s.URL, requests
}

// A new argument, or a new flag that mentions a topic or a context, must offer names or be listed here.
func TestCompletionCoversTheCommandTree(t *testing.T) {
	patientCompletion(t)
	url, _ := topicServer(t, "jobs", "orders")
	must(t, "", "ctx", "add", "prod", "-s", url)
	const topics, contexts, files = "jobs orders", "prod", "(files)"
	// The first pattern that matches "command argument" or "command --flag" says what it offers.
	expected := [][2]string{
		{`^ctx \w+ <name>$|--ctx$`, contexts},
		{`^topic (detach|wait) <child>$`, "audit west"},
		{`^topic skip <child>$|<remote child>$`, "west"},
		{`--grant$`, "admin consume: create: produce: read:"},
		{`(FILE|OLD_DIR|<dir(ectory)?>)$`, files},
		{`^(topic create|remote \w+|user \w+) <name>$`, ""},
		{`(<(handle|id|user|partition|statefulset|idempotency-key)>|\[message\])$`, ""},
		{`^(remote test --topic|topic attach --remote-topic)$`, files}, // topics of another cluster
		{`^produce --idempotency-key$| --reason$`, files},
		{``, topics},
	}
	checked := 0
	check := func(what string, words []string) {
		checked++
		got, directive := tab(t, append(words, "")...)
		if directive == cobra.ShellCompDirectiveDefault {
			got += files
		}
		i := slices.IndexFunc(expected, func(e [2]string) bool { return regexp.MustCompile(e[0]).MatchString(what) })
		if got != expected[i][1] {
			t.Errorf("%s offers %q, want %q", what, got, expected[i][1])
		}
	}
	mentionsName := regexp.MustCompile(`(?i)topic|context|parent|child |pattern`)
	eachCommand(newRoot(stdio{}), func(c *cobra.Command) {
		path := strings.Fields(c.CommandPath())[1:]
		what := strings.Join(path, " ") + " "
		args := arguments(c)
		if c.ValidateArgs([]string{"x"}) == nil && len(args) == 0 {
			t.Errorf("%stakes an argument that its usage line does not name", what)
		}
		for i, arg := range args {
			check(what+arg, slices.Concat(path, slices.Repeat([]string{"orders"}, i)))
		}
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if strings.HasPrefix(f.Value.Type(), "string") && mentionsName.MatchString(f.Name+" "+f.Usage) && what+f.Name != "topic attach remote" {
				check(what+"--"+f.Name, slices.Concat(path, []string{"--" + f.Name}))
			}
		})
	})
	if checked < 60 {
		t.Errorf("checked only %d arguments and flags", checked)
	}
	offers(t, "pub o", "orders")
	offers(t, "topics rm j", "jobs")
	offers(t, "consume --partition 1 --wait soon o", "orders")
	offers(t, "consume orders ", "")
	offers(t, "topic list --ctx=p", "prod")
	offers(t, "topic attach --remote west orders ", "")
	offers(t, "user add bob --grant read:jobs,o", "read:jobs,orders")
}

func TestCompletionUsesTheLoginOfTheCommand(t *testing.T) {
	patientCompletion(t)
	const password = "the root password"
	node := securedNode(t, t.TempDir(), adminPasswordEnv+"="+password)
	node.Start()
	other, _ := topicServer(t, "elsewhere")
	must(t, password, "ctx", "add", "root", "-s", node.URL, "-u", "admin", "--password-stdin")
	must(t, "", "ctx", "add", "other", "-s", other)
	for _, name := range []string{"Zoo", "orcz", "ord", "orders", "ore"} {
		must(t, "", "topic", "create", name)
	}
	must(t, "", "topic", "attach", "orders", "ore")
	must(t, "", "user", "add", "bob", "--user-password", "secret", "--grant", "read:orders")

	offers(t, "consume ", "Zoo orcz ord orders ore")
	offers(t, "consume ord", "ord orders")
	offers(t, "consume -u admin Z", "Zoo")
	offers(t, "topic detach orders ", "ore")
	offers(t, "topic pause orders ", "")
	offers(t, "consume --ctx other ", "elsewhere")
	offers(t, "--server "+other+" consume ", "elsewhere")
	offers(t, "consume -u bob -p secret ", "orders")
	offers(t, "consume -u bob -p wrong ", "")
	offers(t, "consume -u bob --password-stdin ", "")
	t.Setenv("NARAD_USER", "bob")
	t.Setenv("NARAD_PASS", "secret\n")
	offers(t, "consume ", "orders")
	t.Setenv("NARAD_ADDR", other)
	offers(t, "consume ", "elsewhere")
}

func TestCompletionGuessesNoPassword(t *testing.T) {
	patientCompletion(t)
	var requests atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		requests.Add(1)
		if user, _, ok := req.BasicAuth(); ok {
			t.Errorf("completion tried a password for %q", user)
		}
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer s.Close()
	must(t, "", "ctx", "add", "prod", "-s", s.URL, "-u", "alice", "-p", "secret")
	offers(t, "consume -u bob ", "")
	offers(t, "consume --ctx prod -u bob ", "")
	offers(t, "consume --password-stdin ", "")
	if n := requests.Load(); n != 3 {
		t.Errorf("%d requests, want 3", n)
	}
}

func TestCompletionIsSilentAboutFailures(t *testing.T) {
	dir := patientCompletion(t)
	good, _ := topicServer(t, "$HOME", "a b", "orders")
	failing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		switch {
		case strings.HasPrefix(req.URL.Path, "/hangs/"):
			<-req.Context().Done()
		case strings.HasPrefix(req.URL.Path, "/half/") && !req.URL.Query().Has("page_token"):
			fmt.Fprint(w, `{"topics":[{"name":"first"}],"next_page_token":"first"}`)
		default:
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer failing.Close()
	offers(t, "consume -s "+good+" ", "orders")
	offers(t, "consume -s "+failing.URL+","+good+" ", "orders")
	offers(t, "consume -s "+failing.URL+" ", "")
	offers(t, "consume -s "+failing.URL+"/half ", "")
	offers(t, "consume -s "+good+" --ca-file "+filepath.Join(dir, "missing")+" ", "")
	offers(t, "consume --ctx missing ", "")
	t.Setenv(completionTimeoutEnv, "50ms")
	offers(t, "consume -s "+failing.URL+"/hangs ", "")
	if err := os.WriteFile(filepath.Join(dir, "contexts.json"), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	offers(t, "ctx select ", "")
}

func TestCompletionOfTenThousandTopics(t *testing.T) {
	patientCompletion(t)
	var names []string
	for i := range 10_000 {
		names = append(names, fmt.Sprintf("queue-%04d", i))
	}
	url, requests := topicServer(t, names...)
	offers(t, "consume -s "+url+" queue-777", strings.Join(names[7770:7780], " "))
	if n := requests.Load(); n != 1 {
		t.Errorf("%d requests for ten names, want 1", n)
	}
	got, directive := tab(t, "consume", "-s", url, "")
	want(t, "the beginnings of all names", got, `queue-00( queue-\d\d){98} queue-99`)
	if directive&cobra.ShellCompDirectiveNoSpace == 0 {
		t.Error("the shell would add a space after the beginning of a name")
	}
}
