// Command generate writes the format-1 fixtures in tests/migrate/testdata. The fixtures are checked
// in, so run it only to add something to them. From the root of the repository:
//
//	old=$(mktemp -d) && git archive 15b7100 | tar -x -C "$old"
//	go build -C "$old" -o narad ./cmd/narad
//	go run ./tests/migrate/generate "$old/narad" tests/migrate/testdata
//
// It starts the old binary on loopback, fills it through the HTTP API, records what the API reports
// in contents.json, kills the nodes with SIGKILL and packs their data directories.
package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io/fs"
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/narad-mq/narad/tests/migrate/format1"
)

const rootPassword = "root-password-of-the-fixture"

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: generate OLD_BINARY OUTPUT_DIR")
	}
	generate(format1.Node, 1, "none")
	generate(format1.Cluster, 3, "zstd")
}

func check(err error) {
	if err != nil {
		panic(err) // runs the deferred calls that stop the nodes
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

type node struct {
	id, dir, api, raft string
	process            *exec.Cmd
}

func (n *node) kill() {
	if n.process != nil {
		_ = n.process.Process.Kill()
		_ = n.process.Wait()
		n.process = nil
	}
}

func freeAddr() string {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	return l.Addr().String()
}

func generate(name string, size int, codec string) {
	root := must(os.MkdirTemp("", "format1"))
	defer os.RemoveAll(root)
	var nodes []*node
	var peers []string
	for i := range size {
		n := &node{id: fmt.Sprint("n", i+1), api: freeAddr(), raft: freeAddr()}
		n.dir = filepath.Join(root, n.id)
		nodes = append(nodes, n)
		peers = append(peers, n.id+"@"+n.raft+"/"+strings.TrimPrefix(n.api, "127.0.0.1:"))
	}
	config := filepath.Join(root, "config.json")
	check(os.WriteFile(config, fmt.Appendf(nil, `{"storage":{"codec":%q,"ingress_wal_prealloc":false,"consumer_offset_commit_interval_ms":10}}`, codec), 0o600))
	for _, n := range nodes {
		n.process = exec.Command(must(filepath.Abs(os.Args[1])), "serve", "--config", config, "--data-dir", n.id)
		n.process.Dir, n.process.Stderr = root, os.Stderr
		n.process.Env = []string{
			"NARAD_NODE_ID=" + n.id, "NARAD_HTTP_ADDR=" + n.api, "NARAD_CLUSTER_ADDR=" + n.raft, "NARAD_LOG_LEVEL=error",
			"NARAD_ADMIN_PASSWORD=" + rootPassword, "NARAD_TOPIC_DEFAULT_RETENTION_AGE_MS=0",
			"NARAD_CLUSTER_SECRET=secret-of-the-fixture", "NARAD_SECURITY_ALLOW_PLAINTEXT_RAFT=true",
		}
		if size > 1 {
			n.process.Env = append(n.process.Env, "NARAD_CLUSTER_PEERS="+strings.Join(peers, ","))
		}
		check(n.process.Start())
		defer n.kill()
	}
	contents := fill(nodes)
	check(os.Remove(config))
	check(os.WriteFile(filepath.Join(root, "contents.json"), must(json.Marshal(contents)), 0o600))
	pack(root, filepath.Join(os.Args[2], name+".tar.gz"))
}

// pack leaves out owners and times, which would describe the machine.
func pack(root, to string) {
	var out bytes.Buffer
	zipped := must(gzip.NewWriterLevel(&out, gzip.BestCompression))
	w := tar.NewWriter(zipped)
	check(fs.WalkDir(os.DirFS(root), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == "." {
			return err
		}
		if d.IsDir() {
			return w.WriteHeader(&tar.Header{Name: path + "/", Typeflag: tar.TypeDir, Mode: 0o700})
		}
		b := must(os.ReadFile(filepath.Join(root, path)))
		size := map[string]string{format1.SizeRecord: fmt.Sprint(len(b))}
		b = bytes.TrimRight(b, "\x00")
		check(w.WriteHeader(&tar.Header{Name: path, Mode: 0o600, Size: int64(len(b)), PAXRecords: size}))
		_, err = w.Write(b)
		return err
	}))
	check(w.Close())
	check(zipped.Close())
	check(os.WriteFile(to, out.Bytes(), 0o644))
}
