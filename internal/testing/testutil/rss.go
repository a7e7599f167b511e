package testutil

import (
	"fmt"
	"os"
	"strings"
)

// PeakRSS returns the most memory that the running process has had resident, in bytes. Linux only.
func (n *Node) PeakRSS() int64 {
	n.t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Pid()))
	if err != nil {
		n.t.Fatal(err)
	}
	_, line, _ := strings.Cut(string(status), "VmHWM:")
	var kib int64
	if _, err := fmt.Sscan(line, &kib); err != nil {
		n.t.Fatalf("VmHWM: %v", err)
	}
	return kib << 10
}
