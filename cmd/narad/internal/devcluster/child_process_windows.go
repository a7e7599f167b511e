package devcluster

import (
	"os"
	"syscall"
)

// ownProcessGroup puts a child in its own process group, so that Ctrl-C reaches only this process, which then
// stops the child.
func ownProcessGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
}

// terminate kills a child: Windows has no signal for a graceful stop.
func terminate(p *os.Process) error { return p.Kill() }
