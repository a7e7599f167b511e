package deploy

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

const (
	domain   = "narad-headless.queues.svc.cluster.local"
	password = "long enough for a remote too"
	patience = 2 * time.Minute
)

// cluster does for a release with the values of production what Kubernetes would.
type cluster struct {
	t       *testing.T
	image   image
	release release
	secrets map[string]map[string]string
	dns     map[string]string // addresses by name, as containers get them that are made from now on
	pods    []*pod
}

type pod struct {
	container
	host    string
	process *exec.Cmd
}

func podName(ordinal int) string { return fmt.Sprint("narad-", ordinal) }

// newCluster has so many pods, none of which runs yet.
func newCluster(t *testing.T, pods int) *cluster {
	until := time.Now().AddDate(0, 1, 0)
	certificate := func(name string) map[string]string {
		ca := testutil.NewAuthority(t, until)
		cert, key, bundle := ca.Files(t, name, until, ca)
		return map[string]string{"tls.crt": string(read(t, cert)), "tls.key": string(read(t, key)), "ca.crt": string(read(t, bundle))}
	}
	c := &cluster{t: t, image: buildImage(t, runtime.GOARCH), release: render(t, values("production")), dns: map[string]string{}}
	c.secrets = map[string]map[string]string{
		"narad-security":    {"cluster-secret": "MDEyMzQ1Njc4OWFiY2RlZmdoaWprbG1ub3BxcnN0dXY=", "admin-password": password},
		"narad-api-tls":     certificate("*." + domain),
		"narad-cluster-tls": certificate("narad-cluster.local"),
	}
	for i := range pods {
		c.dns[podName(i)+"."+domain] = loopback()
	}
	for i := range pods {
		name := podName(i) + "." + domain
		p := &pod{container: c.create(&c.release.nodes().Spec.Template.Spec, podName(i)), host: c.dns[name]}
		for variable, value := range p.env {
			if strings.HasPrefix(value, ":") { // every address of a pod is this one
				p.env[variable] = name + value
			}
		}
		c.pods = append(c.pods, p)
	}
	return c
}

// create makes the container of a pod, with its volumes.
func (c *cluster) create(spec *core.PodSpec, name string) container {
	made := c.image.create(c.t, environment(c.t, spec, name, c.secrets["narad-security"]))
	var hosts []byte
	for name, addr := range c.dns {
		hosts = fmt.Appendln(hosts, addr, name)
	}
	write(c.t, hosts, made.root, "etc/hosts")
	for _, mount := range spec.Containers[0].VolumeMounts {
		dir := filepath.Join(made.root, mount.MountPath)
		var files map[string]string
		switch i := slices.IndexFunc(spec.Volumes, func(v core.Volume) bool { return v.Name == mount.Name }); {
		case i < 0: // a claim: a new file system, which is root's and open to the pod's group
			check(c.t, os.Mkdir(filepath.Join(dir, "lost+found"), 0o700))
			check(c.t, os.Chown(dir, 0, int(*spec.SecurityContext.FSGroup)))
			check(c.t, os.Chmod(dir, 0o775|os.ModeSetgid))
		case spec.Volumes[i].Secret != nil:
			files = c.secrets[spec.Volumes[i].Secret.SecretName]
		default:
			files = c.release["ConfigMap/"+spec.Volumes[i].ConfigMap.Name].(*core.ConfigMap).Data
		}
		for file, content := range files {
			write(c.t, []byte(content), dir, file)
		}
	}
	return made
}

func (c *cluster) nodeContainer() *core.Container {
	return &c.release.nodes().Spec.Template.Spec.Containers[0]
}

func (c *cluster) start(pods ...*pod) {
	for _, p := range pods {
		p.process = start(c.t, p.run(c.nodeContainer().Args...))
	}
}

// addr is where a pod has the port of a name.
func (c *cluster) addr(p *pod, port string) string {
	ports := c.nodeContainer().Ports
	return fmt.Sprint(p.host, ":", ports[slices.IndexFunc(ports, func(p core.ContainerPort) bool { return p.Name == port })].ContainerPort)
}

// awaitReady waits for the chart's probes to pass.
func (c *cluster) awaitReady(pods ...*pod) {
	kubelet := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	node := c.nodeContainer()
	for _, p := range pods {
		for _, probe := range []*core.HTTPGetAction{node.StartupProbe.HTTPGet, node.LivenessProbe.HTTPGet, node.ReadinessProbe.HTTPGet} {
			url := fmt.Sprint(probe.Scheme, "://", c.addr(p, probe.Port.StrVal), probe.Path)
			eventually(c.t, func() error {
				resp, err := kubelet.Get(url)
				if err != nil {
					return err
				}
				defer resp.Body.Close()
				return expect(resp.StatusCode == http.StatusOK, "%s answers %s", url, resp.Status)
			})
		}
	}
}

// guard is the hook of an upgrade that sets these values.
func (c *cluster) guard(set string) *exec.Cmd {
	return c.hook(render(c.t, values("production")+"--set "+set).guard())
}

func (c *cluster) hook(job *batch.Job) *exec.Cmd {
	spec := &job.Spec.Template.Spec
	return c.create(spec, "guard").run(spec.Containers[0].Args...)
}

func (c *cluster) admin() *client.Client {
	cl, err := client.New("https://"+c.addr(c.pods[0], "api"), client.WithBasicAuth("admin", password), client.WithTLS(&tls.Config{InsecureSkipVerify: true}))
	check(c.t, err)
	c.t.Cleanup(cl.Close)
	return cl
}

// eventually tries until there is no error, at a pace that leaves the processors to the pods.
func eventually(t *testing.T, try func() error) {
	t.Helper()
	pace, end := time.Tick(200*time.Millisecond), time.Now().Add(patience)
	for err := try(); err != nil; err = try() {
		if (<-pace).After(end) {
			t.Fatalf("after %v: %v", patience, err)
		}
	}
}

func expect(holds bool, format string, args ...any) error {
	if holds {
		return nil
	}
	return fmt.Errorf(format, args...)
}
