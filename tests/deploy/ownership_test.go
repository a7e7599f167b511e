package deploy

import (
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// freeAddr is a port of the loopback that was free a moment ago.
func freeAddr(t *testing.T) string {
	l, err := net.Listen("tcp", loopback()+":0")
	check(t, err)
	defer l.Close()
	return l.Addr().String()
}

// apiServer starts a Kubernetes API server without controllers, so no pod or Job ever runs. It
// returns a function that makes helm and kubectl commands which reach this server and no other.
func apiServer(t *testing.T) (command func(line string) *exec.Cmd) {
	for _, name := range []string{"kube-apiserver", "etcd", "kubectl"} {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("%s is not installed", name)
		}
	}
	dir, token := t.TempDir(), rand.Text()
	etcd, peer, addr := "http://"+freeAddr(t), "http://"+freeAddr(t), freeAddr(t)
	start(t, exec.Command("etcd", "--data-dir", filepath.Join(dir, "etcd"), "--unsafe-no-fsync",
		"--listen-client-urls", etcd, "--advertise-client-urls", etcd,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer))

	until := time.Now().AddDate(0, 1, 0)
	ca := testutil.NewAuthority(t, until)
	cert, key, bundle := ca.Files(t, "kubernetes", until, ca)
	host, port, _ := net.SplitHostPort(addr)
	start(t, exec.Command("kube-apiserver", "--etcd-servers", etcd, "--bind-address", host, "--advertise-address", host, "--secure-port", port,
		"--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24", "--tls-cert-file", cert, "--tls-private-key-file", key,
		"--service-account-issuer=test", "--service-account-key-file", cert, "--service-account-signing-key-file", key,
		"--token-auth-file", write(t, []byte(token+",admin,1,system:masters\n"), dir, "tokens.csv")))

	config := write(t, fmt.Appendf(nil, `
apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: admin}}]
clusters: [{name: test, cluster: {server: "https://%s", tls-server-name: kubernetes, certificate-authority: %q}}]
users: [{name: admin, user: {token: %q}}]
`, addr, bundle, token), dir, "kubeconfig")
	command = func(line string) *exec.Cmd {
		argv := strings.Fields(line)
		cmd := tool(argv[0], argv[1:]...)
		cmd.Env = []string{"KUBECONFIG=" + config, "HOME=" + dir, "PATH=" + os.Getenv("PATH")}
		return cmd
	}
	eventually(t, func() error {
		out, err := command("kubectl get --raw /readyz").CombinedOutput()
		return expect(err == nil, "the API server: %v: %s", err, out)
	})
	return command
}

// kubectl scale takes spec.replicas from Helm. The command that docs/kubernetes.md gives for that
// case takes it back, and later upgrades need no force.
func TestDEP12_UpgradeAfterKubectlScale(t *testing.T) {
	t.Parallel()
	command := apiServer(t)
	file := write(t, []byte("{replicaCount: 5, scaleInGuard: {enabled: false}}"), t.TempDir(), "narad.yaml")
	upgrade := "helm -n queues upgrade narad deploy/chart -f " + file
	wantPods := func(want string) {
		t.Helper()
		if got := succeeds(t, command("kubectl -n queues get statefulset narad -o jsonpath={.spec.replicas}")); got != want {
			t.Fatalf("the StatefulSet has %s pods, want %s", got, want)
		}
	}
	if notes := succeeds(t, command(upgrade+" --install --create-namespace")); !strings.Contains(notes, "--force-conflicts") {
		t.Errorf("the notes do not say what to do after kubectl scale:\n%s", notes)
	}
	if strings.HasPrefix(succeeds(t, command("helm version --short")), "v3") {
		t.Skip("Helm 3 does not use server-side apply")
	}
	succeeds(t, command("kubectl -n queues scale statefulset narad --replicas 3"))
	refuses(t, command(upgrade), `conflict with "kubectl" with subresource "scale"`)

	advice := regexp.MustCompile(`(?s)### After kubectl scale.*?\n(helm [^\n]*)`).FindSubmatch(read(t, repository, "docs/kubernetes.md"))
	if advice == nil {
		t.Fatal("docs/kubernetes.md has no command for after kubectl scale")
	}
	succeeds(t, command(strings.Replace(string(advice[1]), "narad.yaml", file, 1)))
	wantPods("5")
	succeeds(t, command("kubectl -n queues rollout restart statefulset/narad")) // advised too, and no conflict
	succeeds(t, command(upgrade+" --set replicaCount=4,allowScaleInTo=4,image.tag=v2"))
	wantPods("4")

	// Scaled back with kubectl, the conflict comes with the next change of the number.
	succeeds(t, command("kubectl -n queues scale statefulset narad --replicas 5"))
	succeeds(t, command(upgrade+" --force-conflicts --set updateStrategy.type=OnDelete"))
	refuses(t, command(upgrade+" --set replicaCount=6"), `subresource "scale"`)
	succeeds(t, command(upgrade+" --set replicaCount=6 --force-conflicts"))
	wantPods("6")
}
