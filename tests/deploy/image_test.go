package deploy

import (
	"debug/elf"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// image is the last stage of the Dockerfile.
type image struct {
	root, user, group       string
	env                     map[string]string
	entrypoint, cmd, health []string
}

// built has the content of the image for each processor, made once for all tests.
var built struct {
	sync.Mutex
	dir string
}

func TestMain(m *testing.M) {
	var err error
	if built.dir, err = os.MkdirTemp("", "narad-image-"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(built.dir)
	m.Run()
}

func buildImage(t *testing.T, arch string) image {
	t.Helper()
	testutil.NeedRoot(t)
	im := image{root: filepath.Join(built.dir, arch), env: map[string]string{}}
	built.Lock()
	defer built.Unlock()
	if _, err := os.Stat(filepath.Join(im.root, "var")); err != nil {
		succeeds(t, tool("env", "GOARCH="+arch, "deploy/image/rootfs.sh", im.root, "v1.0.0"))
	}
	_, stage, _ := strings.Cut(string(read(t, repository, "deploy/image/Dockerfile")), "\nFROM scratch\n")
	lists := map[string]*[]string{"ENTRYPOINT": &im.entrypoint, "CMD": &im.cmd, "HEALTHCHECK": &im.health}
	for line := range strings.Lines(stage) {
		switch verb, rest, _ := strings.Cut(strings.TrimSpace(line), " "); {
		case verb == "ENV":
			name, value, _ := strings.Cut(rest, "=")
			im.env[name] = value
		case verb == "USER":
			im.user, im.group, _ = strings.Cut(rest, ":")
		case lists[verb] != nil:
			check(t, json.Unmarshal([]byte(rest[strings.Index(rest, "["):]), lists[verb]))
		}
	}
	return im
}

// container is an image with a root directory and variables of its own.
type container struct{ image }

func (im image) create(t *testing.T, env map[string]string) container {
	t.Helper()
	c := container{im}
	c.root, c.env = filepath.Join(t.TempDir(), "root"), maps.Clone(im.env)
	maps.Copy(c.env, env)
	succeeds(t, exec.Command("cp", "--archive", "--link", im.root, c.root))
	check(t, os.Mkdir(filepath.Join(c.root, "proc"), 0o555))
	if out, err := exec.Command("unshare", "--mount-proc", "true").CombinedOutput(); err != nil {
		t.Skipf("no mount namespace here: %v: %s", err, out)
	}
	write(t, []byte("hosts: files\n"), c.root, "etc/nsswitch.conf") // no question leaves this machine
	return c
}

func environ(env map[string]string) (list []string) {
	for name, value := range env {
		list = append(list, name+"="+value)
	}
	return list
}

func (c container) exec(argv ...string) *exec.Cmd {
	cmd := exec.Command("unshare", append([]string{"--mount-proc", "--root", c.root, "--setuid", c.user, "--setgid", c.group}, argv...)...)
	cmd.Env = environ(c.env)
	return cmd
}

func (c container) run(args ...string) *exec.Cmd { return c.exec(slices.Concat(c.entrypoint, args)...) }

func (c container) narad(args string) *exec.Cmd { return c.run(strings.Fields(args)...) }

// start runs a command until the end of the test at the latest; one that fails shows its last words.
func start(t *testing.T, cmd *exec.Cmd) *exec.Cmd {
	t.Helper()
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	check(t, cmd.Start())
	t.Cleanup(func() {
		_, _ = cmd.Process.Kill(), cmd.Wait() // it may have ended
		if t.Failed() {
			t.Logf("%v:\n%s", cmd, out.String()[max(0, out.Len()-3000):])
		}
	})
	return cmd
}

func stop(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	check(t, cmd.Process.Signal(syscall.SIGTERM))
	check(t, cmd.Wait())
}

// loopback is an address that nobody else has, one of 16 million: pods all have the same ports.
func loopback() string {
	return fmt.Sprintf("127.%d.%d.%d", 1+rand.N(254), rand.N(256), 1+rand.N(254))
}

func TestDEP1_DEP2_ImageRunsInAnEmptyRoot(t *testing.T) {
	t.Parallel()
	host := loopback()
	c := buildImage(t, runtime.GOARCH).create(t, map[string]string{
		"NARAD_HTTP_ADDR": host + ":17942", "NARAD_CLUSTER_ADDR": host + ":17943", "NARAD_ADMIN_PASSWORD": password,
		"NARAD_ADDR": "http://" + host + ":17942", "NARAD_USER": "admin", "NARAD_PASS": password,
	})
	if got := succeeds(t, c.narad("version")); got != "narad v1.0.0\n" {
		t.Errorf("the version is %q", got)
	}
	refuses(t, c.exec(c.health...), "connection refused")
	node := start(t, c.run(c.cmd...))
	succeeds(t, c.narad("server health --ready --wait 2m"))
	succeeds(t, c.exec(c.health...))
	if status := string(read(t, fmt.Sprintf("/proc/%d/status", node.Process.Pid))); !strings.Contains(status, "Uid:\t10001\t10001") {
		t.Errorf("it runs as another user than 10001:\n%s", status)
	}
	succeeds(t, c.narad("topic create orders"))
	succeeds(t, c.narad("produce orders hello"))
	stop(t, node)

	start(t, c.run(c.cmd...))
	succeeds(t, c.narad("server health --ready --wait 2m"))
	if got := succeeds(t, c.narad("consume orders --wait 60s --ack")); !strings.Contains(got, "hello") {
		t.Errorf("after a restart it has %q", got)
	}
}

func TestDEP1_ImageForArm(t *testing.T) {
	t.Parallel()
	f, err := elf.Open(filepath.Join(buildImage(t, "arm64").root, "usr/local/bin/narad"))
	check(t, err)
	defer f.Close()
	if dynamic := f.Section(".interp") != nil; f.Machine != elf.EM_AARCH64 || dynamic {
		t.Errorf("the binary is for %v, dynamic: %v", f.Machine, dynamic)
	}
}
