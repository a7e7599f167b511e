package deploy

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	policy "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/narad-mq/narad/internal/base/config"
)

// settings are those of the last pod, which a node has to know and accept.
func settings(t *testing.T, r release) config.Config {
	t.Helper()
	set := r.nodes().Spec
	env := environment(t, &set.Template.Spec, fmt.Sprint("narad-", *set.Replicas-1), map[string]string{"cluster-secret": "s"})
	var file []byte
	if m, ok := r["ConfigMap/narad"].(*core.ConfigMap); ok {
		file = []byte(m.Data["narad.json"])
	}
	cfg, err := config.Load(file, func(name string) string { return env[name] })
	check(t, err)
	check(t, cfg.Validate())
	check(t, cfg.CheckPosture(env["NARAD_CLUSTER_SECRET"] != ""))
	if unknown := config.UnknownVariables(environ(env), "NARAD_CLUSTER_SECRET", "NARAD_ADDR", "NARAD_CA_FILE"); len(unknown) > 0 {
		t.Errorf("there are no such settings: %v", unknown)
	}
	return cfg
}

func TestDEP3_ValuesThatPeopleUse(t *testing.T) {
	t.Parallel()
	const (
		least = "StatefulSet/narad Service/narad Service/narad-headless "
		usual = least + "ServiceAccount/narad PodDisruptionBudget/narad Job/narad-scale-in-guard Job/narad-rollback-guard "
		safe  = usual + "NetworkPolicy/narad "
	)
	succeeds(t, tool("helm", "lint", "--strict", "deploy/chart"))
	for _, c := range []struct{ flags, objects string }{
		{"", safe},
		{"--set replicaCount=5", safe},
		{"--set security.enabled=false,security.allowInsecureCluster=true", safe},
		{"--set security.enabled=false,security.allowInsecureCluster=true,security.allowDowngrade=true,global.team=orders", safe},
		{"--set networkPolicy.enabled=false,security.allowPlaintextRaft=true", usual},
		{"--set replicaCount=1,initialClusterSize=1,networkPolicy.enabled=false", usual},
		{"--set-file prometheusRule.rules=" + rulesFile, safe + "PrometheusRule/narad"},
		{values("laptop"), least},
		{values("production"), safe + "ConfigMap/narad ServiceMonitor/narad"},
		{values("exposed"), safe + "Service/narad-lb IngressRoute/narad"},
	} {
		r := render(t, c.flags)
		settings(t, r)
		if got, want := slices.Sorted(maps.Keys(r)), slices.Sorted(strings.FieldsSeq(c.objects)); !slices.Equal(got, want) {
			t.Errorf("%s renders %v, want %v", c.flags, got, want)
		}
	}
}

func TestDEP3_DEP13_DefaultsAreSafe(t *testing.T) {
	t.Parallel()
	r := render(t, "")
	cfg, set := settings(t, r), r.nodes().Spec
	pod := set.Template.Spec
	c := pod.Containers[0]
	for what, holds := range map[string]bool{
		"three nodes and copies":        *set.Replicas == 3 && cfg.Topic.DefaultReplicas == 3,
		"security":                      cfg.Security.Enabled && !*pod.AutomountServiceAccountToken && *c.SecurityContext.RunAsNonRoot,
		"one disruption at a time":      r["PodDisruptionBudget/narad"].(*policy.PodDisruptionBudget).Spec.MaxUnavailable.IntVal == 1,
		"one pod on a machine":          pod.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution[0].TopologyKey == core.LabelHostname,
		"zones":                         pod.TopologySpreadConstraints[0].TopologyKey == core.LabelTopologyZone && cfg.Cluster.Zone == "zone-of-narad-2",
		"probes on ports of their own":  c.LivenessProbe.HTTPGet.Port.StrVal == "metrics" && c.ReadinessProbe.HTTPGet.Port.StrVal == "api",
		"a guard of upgrade and return": r.guard().Annotations["helm.sh/hook"] == "pre-upgrade" && r.rollbackGuard().Annotations["helm.sh/hook"] == "pre-rollback",
		"time to leave the Services":    cfg.HTTP.ShutdownDelay == 5*time.Second,
		"time to stop":                  time.Duration(*pod.TerminationGracePeriodSeconds)*time.Second >= cfg.HTTP.ShutdownDelay+20*time.Second+cfg.HTTP.ShutdownGrace,
	} {
		if !holds {
			t.Errorf("the defaults lack %s", what)
		}
	}
}

func TestDEP3_WhoReachesWhichPort(t *testing.T) {
	t.Parallel()
	r := render(t, values("production"))
	reached := func(by labels.Set) (ports []string) {
		for _, rule := range r["NetworkPolicy/narad"].(*networking.NetworkPolicy).Spec.Ingress {
			if len(rule.From) == 0 || slices.ContainsFunc(rule.From, func(p networking.NetworkPolicyPeer) bool {
				return p.PodSelector != nil && labels.SelectorFromSet(p.PodSelector.MatchLabels).Matches(by)
			}) {
				for _, p := range rule.Ports {
					ports = append(ports, fmt.Sprint(p.Port, "/", *p.Protocol))
				}
			}
		}
		return ports
	}
	got := fmt.Sprint(reached(r.nodes().Spec.Template.Labels), reached(r.guard().Spec.Template.Labels), reached(nil))
	if want := "[17943/TCP 17942/UDP 17942/TCP] [17942/TCP] []"; got != want {
		t.Errorf("a node, the guard and a stranger reach %s, want %s", got, want)
	}
}

func TestDEP4_Refusals(t *testing.T) {
	t.Parallel()
	const insecure = "security.enabled=false,security.allowInsecureCluster=true,"
	for _, c := range [][2]string{
		{"initialClusterSize=2", "initialClusterSize must be odd (Raft quorum)."},
		{"initialClusterSize=0", "must be odd"},
		{"initialClusterSize=-1", "must be odd"},
		{"initialClusterSize=1", "a node that stays alone"},
		{"replicaCount=2", "replicaCount (2) must be at least initialClusterSize (3)"},
		{"clusterPeerCount=2", "clusterPeerCount (2) must be at least"},
		{"clusterPeerCount=6", "less than twice that"},
		{"narad.defaultReplicas=4", "each copy needs a node"},
		{"networkPolicy.enabled=false", "security.clusterTLS.enabled, networkPolicy.enabled, or security.allowPlaintextRaft"},
		{"narad.config.topic.default_retention_age_ms=0", "set narad.defaultRetentionAgeMs instead"},
		{"narad.config.topic.default_replicas=5", "set narad.defaultReplicas instead"},
		{"narad.config.http.shutdown_delay=1s", "set narad.shutdownDelay instead"},
		{"narad.config.log.level=debug", "set narad.logLevel instead"},
		{"narad.config.storage.data_dir=/data", "overridden by the chart's NARAD_DATA_DIR"},
		{"narad.config.security.cluster_tls_ca_file=/ca,security.clusterTLS.enabled=true", "NARAD_CLUSTER_TLS_CA_FILE"},
		{"narad.config.fanout.linger_ms=1,extraEnv.NARAD_FANOUT_LINGER_MS=2", "set only one of them"},
		{"security.apiTls.enabled=true", "apiTls"},
		{"security.apiTLS.enabled=no", "boolean"},
		{"replicas=5", "replicas"},
		{"narad.defaultRetentionAgeMs=7d", "integer"},
		{"networkPolicy=null", "Nothing protects Raft's port"},
		{"security.enabled=false", "set security.allowInsecureCluster"},
		{insecure + "remotes.allowedPorts={8443}", "remotes settings require security.enabled"},
		{insecure + "remotes.apiHopEncrypted=true", "remotes settings require security.enabled"},
		{"serviceMonitor.enabled=true,metrics.enabled=false", "requires metrics.enabled"},
		{"traefik.enabled=true,service.internal.enabled=false", "requires service.internal.enabled"},
	} {
		refuses(t, template("--set "+c[0]), c[1])
	}
}

// installed is an API server that has a release's StatefulSet, as the flags that make helm ask it.
func installed(t *testing.T, r release) (flags string) {
	set, err := json.Marshal(r.nodes())
	check(t, err)
	answers := map[string]string{
		"/version":      `{"major":"1","minor":"34","gitVersion":"v1.34.0"}`,
		"/apis":         `{"groups":[{"name":"apps","versions":[{"groupVersion":"apps/v1","version":"v1"}]}]}`,
		"/apis/apps/v1": `{"groupVersion":"apps/v1","resources":[{"name":"statefulsets","kind":"StatefulSet","namespaced":true}]}`,
		"/api":          `{"versions":["v1"]}`,
		"/api/v1":       `{"groupVersion":"v1","resources":[{"name":"services","kind":"Service","namespaced":true}]}`,

		"/apis/apps/v1/namespaces/queues/statefulsets/narad": string(set),
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if answers[r.URL.Path] == "" {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, answers[r.URL.Path])
	}))
	t.Cleanup(server.Close)
	return "--dry-run=server --is-upgrade --disable-openapi-validation --kubeconfig /dev/null --kube-apiserver " + server.URL +
		" --set serviceAccount.create=false,podDisruptionBudget.enabled=false,networkPolicy.enabled=false,security.allowPlaintextRaft=true"
}

func TestDEP4_RefusalsByWhatIsInstalled(t *testing.T) {
	t.Parallel()
	five := installed(t, render(t, "--set replicaCount=5"))
	refuses(t, template(five), "below the 5 pods that run: set allowScaleInTo=3")
	refuses(t, template(five+" --set allowScaleInTo=4"), "set allowScaleInTo=3")
	refuses(t, template(five+" --set replicaCount=5,initialClusterSize=5"), "initialClusterSize (5) must stay 3")
	succeeds(t, template(five+" --set allowScaleInTo=3"))
	succeeds(t, template(five+" --set replicaCount=6"))
}

func TestDEP5_ScalingRestartsNobody(t *testing.T) {
	t.Parallel()
	before := render(t, values("production")).nodes().Spec
	after := render(t, values("production")+"--set replicaCount=5,allowScaleInTo=5,narad.config.storage.codec=none").nodes().Spec
	if !reflect.DeepEqual(before.Template, after.Template) {
		t.Errorf("the pods change from\n%v to\n%v", before.Template, after.Template)
	}
	after = render(t, values("production")+"--set commonLabels.a=b,podLabels.c=d,image.tag=v2").nodes().Spec
	if after.Template = before.Template; !reflect.DeepEqual(before, after) {
		t.Errorf("what Kubernetes lets nobody change goes from\n%v to\n%v", before, after)
	}
}
