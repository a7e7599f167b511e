// Package deploy holds the image, the Compose files, the chart, the dashboard, the alerts and the
// systemd unit to their rules. It is a module of its own, to keep the Kubernetes types out of the
// product's go.mod. .ci/deploy installs helm, prometheus and promtool, and runs it.
//
// There is no container engine and no Kubernetes here. A container is the image's content as the
// root directory of a process; a pod is one with what the rendered chart gives it, on a loopback
// address of its own, with /etc/hosts for DNS. Those tests want Linux and root.
package deploy
