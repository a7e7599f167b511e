package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	policy "k8s.io/api/policy/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/json"
	"sigs.k8s.io/yaml"
)

const repository = "../.."

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path ...string) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(path...))
	check(t, err)
	return b
}

func write(t *testing.T, content []byte, path ...string) (file string) {
	t.Helper()
	file = filepath.Join(path...)
	check(t, os.MkdirAll(filepath.Dir(file), 0o755))
	check(t, os.WriteFile(file, content, 0o644))
	return file
}

// tool is a command that runs in the root of the repository.
func tool(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Dir = repository
	return cmd
}

func succeeds(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var out, complaints strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &complaints
	if err := cmd.Run(); err != nil {
		t.Fatalf("%v: %v\n%s%s", cmd, err, &out, &complaints)
	}
	return out.String()
}

func refuses(t *testing.T, cmd *exec.Cmd, with string) {
	t.Helper()
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), with) {
		t.Fatalf("%v: %v, want a refusal with %q\n%s", cmd, err, with, out)
	}
}

// template renders the release narad in the namespace queues.
func template(flags string) *exec.Cmd {
	return tool("helm", strings.Fields("template narad deploy/chart --namespace queues "+flags)...)
}

// values is the flag for a file of testdata.
func values(name string) string { return " --values tests/deploy/testdata/" + name + ".yaml " }

// custom is a resource that Kubernetes has no type for.
type custom struct {
	meta.PartialObjectMetadata
	Spec map[string]any `json:"spec"`
}

// release is what the chart renders, by kind/name.
type release map[string]any

func (r release) nodes() *apps.StatefulSet { return r["StatefulSet/narad"].(*apps.StatefulSet) }

func (r release) guard() *batch.Job { return r["Job/narad-scale-in-guard"].(*batch.Job) }

func (r release) rollbackGuard() *batch.Job { return r["Job/narad-rollback-guard"].(*batch.Job) }

// render decodes as strictly as the API server: no field unknown, twice, or in another case.
func render(t *testing.T, flags string) release {
	t.Helper()
	r := release{}
	for doc := range strings.SplitSeq(succeeds(t, template(flags)), "\n---\n") {
		text, err := yaml.YAMLToJSONStrict([]byte(doc))
		check(t, err)
		var head meta.PartialObjectMetadata
		check(t, yaml.Unmarshal(text, &head))
		object := map[string]any{
			"v1 Service": &core.Service{}, "v1 ConfigMap": &core.ConfigMap{}, "v1 ServiceAccount": &core.ServiceAccount{},
			"apps/v1 StatefulSet": &apps.StatefulSet{}, "batch/v1 Job": &batch.Job{},
			"policy/v1 PodDisruptionBudget":           &policy.PodDisruptionBudget{},
			"networking.k8s.io/v1 NetworkPolicy":      &networking.NetworkPolicy{},
			"monitoring.coreos.com/v1 ServiceMonitor": &custom{},
			"monitoring.coreos.com/v1 PrometheusRule": &custom{},
			"traefik.io/v1alpha1 IngressRoute":        &custom{},
		}[head.APIVersion+" "+head.Kind]
		if strict, err := json.UnmarshalStrict(text, object); err != nil || len(strict) > 0 {
			t.Fatalf("%v %v in\n%s", err, strict, doc)
		}
		r[head.Kind+"/"+head.Name] = object
	}
	return r
}

// environment is what the kubelet makes of the variables of a pod's container.
func environment(t *testing.T, spec *core.PodSpec, pod string, secret map[string]string) map[string]string {
	t.Helper()
	fields := map[string]string{"metadata.name": pod, "metadata.labels['topology.kubernetes.io/zone']": "zone-of-" + pod}
	env := map[string]string{}
	for _, e := range spec.Containers[0].Env {
		switch from := e.ValueFrom; {
		case from == nil:
			for name, value := range env {
				e.Value = strings.ReplaceAll(e.Value, "$("+name+")", value)
			}
			env[e.Name] = e.Value
		case from.FieldRef != nil:
			env[e.Name] = fields[from.FieldRef.FieldPath]
		case secret[from.SecretKeyRef.Key] != "":
			env[e.Name] = secret[from.SecretKeyRef.Key]
		case from.SecretKeyRef.Optional == nil:
			t.Fatalf("%s does not start: its Secret has no %s", pod, from.SecretKeyRef.Key)
		}
	}
	return env
}
