package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// In the rehearsal build, a produce to nextFormatTopic needs nextFormat.
const (
	nextFormat      = model.NewestDataFormat + 1
	nextFormatTopic = "next-format"
)

// rehearsalTrigger stands for a feature that needs the next format.
const rehearsalTrigger = `package node

import (
	"context"

	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/base/model"
)

type rehearsal struct {
	*ingress.Ingress
	node *Node
}

func (r rehearsal) Accept(ctx context.Context, topic string, m ingress.Message) error {
	if topic == "` + nextFormatTopic + `" {
		if err := r.node.RequireFormat(ctx, model.NewestDataFormat); err != nil {
			return err
		}
	}
	return r.Ingress.Accept(ctx, topic, m)
}
`

// rehearsalBuild builds this tree with one more data format, added by the steps in CONTRIBUTING.md.
// The edits go through "go build -overlay", so the product contains nothing of them.
func rehearsalBuild(t *testing.T) string {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	root, err := filepath.Abs("../..")
	must(err)
	dir, overlay := t.TempDir(), map[string]string{}
	put := func(file string, content []byte) {
		name := filepath.Join(dir, fmt.Sprint(len(overlay), ".go"))
		overlay[filepath.Join(root, file)] = name
		must(os.WriteFile(name, content, 0o600))
	}
	edit := func(file, pattern, replacement string) {
		source, err := os.ReadFile(filepath.Join(root, file))
		must(err)
		re := regexp.MustCompile(pattern)
		if n := len(re.FindAll(source, -1)); n != 1 {
			t.Fatalf("%s matches %s %d times, want once: update the rehearsal build", file, pattern, n)
		}
		put(file, re.ReplaceAll(source, []byte(replacement)))
	}
	edit("internal/base/model/format.go", `NewestDataFormat = \w+`, fmt.Sprintf("NewestDataFormat = DataFormat(%d)", nextFormat))
	edit("internal/cluster/catalog/entries.go", `var registry = .*\{\n`, fmt.Sprintf("${0}%d: formatEntry(%d),\n", catalog.NewestType+1, nextFormat))
	edit("internal/node/node/api.go", `Produce: +n\.ingress`, "Produce: rehearsal{n.ingress, n}")
	put("internal/node/node/rehearsal.go", []byte(rehearsalTrigger))

	list, err := json.Marshal(map[string]any{"Replace": overlay})
	must(err)
	bin, listFile := filepath.Join(dir, "narad"), filepath.Join(dir, "overlay.json")
	must(os.WriteFile(listFile, list, 0o600))
	if out, err := exec.Command("go", "build", "-overlay", listFile, "-o", bin, filepath.Join(root, "cmd/narad")).CombinedOutput(); err != nil {
		t.Fatalf("rehearsal build: %v\n%s", err, out)
	}
	return bin
}
