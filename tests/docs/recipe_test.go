package docs

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// A JSON payload keeps its line breaks in a response, and the echo of some shells turns the \n of
// a text payload into one. The recipes that cut out the receipt handle have to work all the same.
func TestTheHandleRecipeWorksForEveryPayload(t *testing.T) {
	needs(t, "sh", "curl", "sed")
	node := testutil.NewNode(t, t.TempDir())
	node.Start()
	const script = `set -eu
call() { curl -fsS -H 'Content-Type: application/json' "$@"; }
call -o /dev/null "$1" -d "{\"name\":\"$2\"}"
call "$1/$2/produce" --data-binary @-
%s=$(call "$1/$2/consume?wait=10s")
%s
call -X POST "$1/$2/ack?receipt_handle=$handle"`
	for d, name := range []string{"docs/quickstart.md", "docs/consuming.md", "docs/retries.md"} {
		recipe := regexp.MustCompile(`(?m)^handle=.*?"\$(\w+)" \| sed .*$`).FindStringSubmatch(strings.Join(shellBlocks(t, name), ""))
		if recipe == nil {
			t.Fatalf("%s has no recipe: the document or this test has changed its form", name)
		}
		for p, payload := range []string{`{"id":1}`, "{\"id\":1}\n", "{\r\n\"receipt_handle\":\"inner\"\r\n}\r\n", "text\n", `C:\code`} {
			cmd := exec.CommandContext(t.Context(), "sh", "-c", fmt.Sprintf(script, recipe[1], recipe[0]), "sh", node.URL+"/v1/topics", fmt.Sprintf("t%d-%d", d, p))
			cmd.Stdin = strings.NewReader(payload)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("%s, payload %q: %v: %s", name, payload, err, out)
			}
		}
	}
}
