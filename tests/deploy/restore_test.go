package deploy

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
)

// The recipe of docs/kubernetes.md.
func TestDEP10_RestoreInPodsThatWait(t *testing.T) {
	t.Parallel()
	refuses(t, template("--is-upgrade --set awaitRestore=true"), "it is for helm install")
	original := newCluster(t, 3)
	original.start(original.pods...)
	original.awaitReady(original.pods...)
	cl := original.admin()
	_, err := cl.CreateTopic(t.Context(), client.CreateTopic{Name: "orders", Replicas: 1})
	check(t, err)
	check(t, cl.Produce(t.Context(), "orders", client.Message{Payload: []byte("kept")}))
	archive := succeeds(t, original.pods[0].run("backup", "-", "-u", "admin", "-p", password))

	c := newCluster(t, 3)
	waiting := render(t, values("production")+"--set awaitRestore=true").nodes().Spec.Template.Spec.Containers[0]
	if probe := cmp.Or(waiting.StartupProbe, waiting.LivenessProbe, waiting.ReadinessProbe); probe != nil {
		t.Errorf("a pod without a node would fail %v", probe)
	}
	for _, p := range c.pods {
		idle := start(t, p.run(waiting.Args...))
		restore := p.narad("restore - --token 1 --config /etc/narad/narad.json")
		restore.Stdin = strings.NewReader(archive)
		succeeds(t, restore)
		check(t, idle.Process.Kill())
		if err := idle.Wait(); idle.ProcessState.Exited() {
			t.Errorf("the pod did not wait: %v", err)
		}
	}
	c.start(c.pods...)
	c.awaitReady(c.pods...)
	cl = c.admin()
	eventually(t, func() error {
		got, err := cl.Receive(t.Context(), "orders", client.ReceiveOptions{Wait: time.Second})
		return expect(len(got) == 1 && string(got[0].Payload) == "kept", "got %v, %v", got, err)
	})
}
