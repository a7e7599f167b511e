//go:build unix && !linux

package devcluster

import (
	"os"
	"syscall"
)

// ownProcessGroup puts a child in its own process group, so that Ctrl-C reaches only this process, which then
// stops the child.
func ownProcessGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// terminate asks a child to stop gracefully, even if the user has suspended it to simulate a fault.
func terminate(p *os.Process) error {
	err := p.Signal(syscall.SIGTERM)
	_ = p.Signal(syscall.SIGCONT) // fails only if the child has exited
	return err
}
