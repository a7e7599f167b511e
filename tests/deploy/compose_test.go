package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// service is a running service of a Compose file.
type service struct {
	container
	process *exec.Cmd
}

// composeUp does what `docker compose up --wait` would: it starts each service with its variables, on a
// loopback address that the others find by the service's name, and waits for the health checks.
func composeUp(t *testing.T, file string) map[string]service {
	var project struct {
		Services map[string]struct {
			Environment map[string]string
			Volumes     []string
			Healthcheck struct{ Test []string }
		}
	}
	exported := map[string]string{"NARAD_ADMIN_PASSWORD": password, "NARAD_CLUSTER_SECRET": "MDEyMzQ1Njc4OWFiY2RlZmdoaWprbG1ub3BxcnN0dXY="}
	text := os.Expand(string(read(t, repository, "deploy/compose", file)), func(reference string) string {
		name, _, _ := strings.Cut(reference, ":?")
		return exported[name]
	})
	check(t, yaml.Unmarshal([]byte(text), &project))

	im, services, hosts := buildImage(t, runtime.GOARCH), map[string]service{}, []byte(nil)
	for name := range project.Services {
		hosts = fmt.Appendln(hosts, loopback(), name)
	}
	for name, s := range project.Services {
		c := im.create(t, s.Environment)
		if want := name + ":" + c.env["NARAD_DATA_DIR"]; len(s.Volumes) != 1 || s.Volumes[0] != want {
			t.Errorf("%s has the volumes %v, want %s", name, s.Volumes, want)
		}
		c.env["NARAD_HTTP_ADDR"] = name + ":7942" // every address of a container is this one
		c.env["NARAD_CLUSTER_ADDR"] = name + ":7943"
		if len(project.Services) == 1 { // a single node keeps Raft on its container's loopback
			c.env["NARAD_CLUSTER_ADDR"] = loopback() + ":7943"
		}
		write(t, hosts, c.root, "etc/hosts")
		services[name] = service{c, start(t, c.run(c.cmd...))}
	}
	for name, s := range project.Services {
		eventually(t, func() error { return services[name].exec(s.Healthcheck.Test[1:]...).Run() })
	}
	return services
}

// admin is a command of the CLI that signs in to the service's node.
func (s service) admin(args string) *exec.Cmd {
	cmd := s.narad(args)
	cmd.Env = append(cmd.Env, "NARAD_ADDR="+s.env["NARAD_HTTP_ADDR"], "NARAD_USER=admin", "NARAD_PASS="+password)
	return cmd
}

func (s service) awaitMessage(t *testing.T, want string) {
	t.Helper()
	eventually(t, func() error {
		out, err := s.admin("consume orders --wait 5s").CombinedOutput()
		return expect(err == nil && strings.Contains(string(out), want), "consume: %v: %s", err, out)
	})
}

func TestComposeSingleNode(t *testing.T) {
	t.Parallel()
	node := composeUp(t, "single.yaml")["n1"]
	succeeds(t, node.admin("topic create orders"))
	succeeds(t, node.admin("produce orders hello"))
	node.awaitMessage(t, "hello")
}

func TestComposeClusterSurvivesTheLossOfANode(t *testing.T) {
	t.Parallel()
	nodes := composeUp(t, "cluster.yaml")
	eventually(t, func() error {
		out, err := nodes["n1"].admin("topic create orders").CombinedOutput()
		return expect(err == nil || strings.Contains(string(out), "already exists"), "create: %v: %s", err, out)
	})
	if got := succeeds(t, nodes["n1"].admin("topic describe orders --json")); !strings.Contains(strings.ReplaceAll(got, " ", ""), `"replicas":3`) {
		t.Errorf("a topic does not have three replicas by default: %s", got)
	}
	eventually(t, func() error { return nodes["n1"].admin("produce orders hello").Run() })
	check(t, nodes["n1"].process.Process.Kill())
	nodes["n2"].awaitMessage(t, "hello")
}
