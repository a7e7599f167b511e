package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// The quickstart's last commands need a secured node, unlike its sh blocks, so they are in a text block.
func TestQuickstartAddsAUserToASecuredNode(t *testing.T) {
	needs(t, "bash")
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", "quickstart.md"))
	if err != nil {
		t.Fatal(err)
	}
	block := regexp.MustCompile("(?s)```text\n(narad ctx add .*?)```").FindSubmatch(page)
	if block == nil {
		t.Fatal("the quickstart has no block that adds a context")
	}
	dir := t.TempDir()
	node := testutil.NewNode(t, filepath.Join(dir, "data"))
	node.Env = []string{"NARAD_SECURITY_ENABLED=true"}
	node.Start()

	cmd := exec.CommandContext(t.Context(), "bash", "-c", forNode(string(block[1]), node.URL))
	cmd.Dir, cmd.Env = dir, []string{pathWithNarad(t), "NARAD_CONFIG_DIR=" + t.TempDir()}
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "produce:orders") {
		t.Fatalf("the commands did not add the user: %v\n%s", err, out)
	}
}
