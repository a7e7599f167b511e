package devcluster

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"github.com/narad-mq/narad/internal/storage/disk"
)

// node is one node of a development cluster. The cluster's metadata records its addresses, so they never
// change after its first start.
type node struct {
	ID       string `json:"id"`
	APIPort  int    `json:"api_port"` // TCP and UDP
	RaftPort int    `json:"raft_port"`
}

func (n node) api() string  { return net.JoinHostPort("127.0.0.1", strconv.Itoa(n.APIPort)) }
func (n node) raft() string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(n.RaftPort)) }

// layout is the content of cluster.json: the nodes that a directory holds. The first Initial nodes
// bootstrapped the cluster, and the others joined later.
type layout struct {
	Initial int    `json:"initial"`
	Nodes   []node `json:"nodes"`
}

const layoutFile = "cluster.json"

// openLayout reads the layout of o.Dir and grows it to o.Nodes, or makes a new one.
func openLayout(o Options) (layout, error) {
	l, err := readLayout(o.Dir)
	if err != nil {
		return layout{}, err
	}
	had := len(l.Nodes)
	want := max(o.Nodes, had)
	switch {
	case o.Nodes != 0 && o.Nodes < had:
		return layout{}, MismatchError{fmt.Errorf("--nodes %d: %s holds a cluster of %d nodes; the omitted nodes would count as dead", o.Nodes, o.Dir, had)}
	case had > 0 && o.BasePort != 0 && o.BasePort != l.Nodes[0].APIPort:
		return layout{}, MismatchError{fmt.Errorf("--base-port %d: the cluster in %s was created on port %d, and its nodes cannot change their ports", o.BasePort, o.Dir, l.Nodes[0].APIPort)}
	case had == 0:
		want = max(want, NodesMin)
		l.Initial = want
	}
	ports, err := choosePorts(l.ports(), 2*(want-had), o.BasePort)
	if err != nil {
		return layout{}, err
	}
	for i := had; i < want; i++ {
		at := 2 * (i - had)
		l.Nodes = append(l.Nodes, node{ID: "n" + strconv.Itoa(i+1), APIPort: ports[at], RaftPort: ports[at+1]})
	}
	return l, l.write(o.Dir)
}

func readLayout(dir string) (l layout, err error) {
	b, err := os.ReadFile(filepath.Join(dir, layoutFile))
	if errors.Is(err, fs.ErrNotExist) {
		return l, nil
	}
	if err != nil {
		return l, err
	}
	if err := json.Unmarshal(b, &l); err != nil {
		return l, fmt.Errorf("%s: %w", filepath.Join(dir, layoutFile), err)
	}
	if len(l.Nodes) < NodesMin || len(l.Nodes) > NodesMax || l.Initial < NodesMin || l.Initial > len(l.Nodes) {
		return l, fmt.Errorf("%s lists %d nodes, %d of them initial members: it was not written by 'narad cluster dev'", filepath.Join(dir, layoutFile), len(l.Nodes), l.Initial)
	}
	return l, nil
}

// write replaces the file atomically, so that an interrupted start leaves the old one.
func (l *layout) write(dir string) error {
	b, err := json.MarshalIndent(l, "", "  ")
	if err != nil {
		return err
	}
	return disk.WriteFileAtomic(disk.OS{}, filepath.ToSlash(filepath.Join(dir, layoutFile)), append(b, '\n'))
}

// ports returns the nodes' ports, each API port followed by its Raft port.
func (l *layout) ports() []int {
	var out []int
	for _, n := range l.Nodes {
		out = append(out, n.APIPort, n.RaftPort)
	}
	return out
}

// choosePorts checks that the ports in held are free, and returns more free ports. For a new cluster they
// start at base, or if base is 0 at the default port; otherwise they are arbitrary. All ports stay bound until
// the end, so that none is chosen twice.
func choosePorts(held []int, more, base int) (chosen []int, err error) {
	var bound portSet
	defer bound.release()
	for _, p := range held {
		if _, err := bound.take(p); err != nil {
			return nil, fmt.Errorf("port %d, which a node of this cluster uses: %w", p, err)
		}
	}
	if len(held) == 0 {
		if chosen, err = bound.takeFrom(cmp.Or(base, defaultAPIPort), more); err == nil || base != 0 {
			return chosen, err
		}
	}
	for chosen = nil; len(chosen) < more; {
		p, err := bound.take(0)
		if err != nil {
			return nil, fmt.Errorf("choose a port: %w", err)
		}
		chosen = append(chosen, p)
	}
	return chosen, nil
}

// defaultAPIPort is the port that client commands use by default.
const defaultAPIPort = 7942

// portSet keeps loopback ports bound, for both TCP and UDP.
type portSet struct{ closers []interface{ Close() error } }

// takeFrom binds n consecutive ports, all or none.
func (s *portSet) takeFrom(port, n int) ([]int, error) {
	var own portSet
	var out []int
	for i := range n {
		p, err := own.take(port + i)
		if err != nil {
			own.release()
			return nil, fmt.Errorf("port %d: %w", port+i, err)
		}
		out = append(out, p)
	}
	s.closers = append(s.closers, own.closers...)
	return out, nil
}

// udpAttempts bounds the search for a port that is free for both TCP and UDP.
const udpAttempts = 16

// take binds a port; 0 = any.
func (s *portSet) take(port int) (int, error) {
	for attempt := 1; ; attempt++ {
		l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
		if err != nil {
			return 0, err
		}
		addr, _ := l.Addr().(*net.TCPAddr)
		u, err := net.ListenUDP("udp", &net.UDPAddr{IP: addr.IP, Port: addr.Port})
		if err == nil {
			s.closers = append(s.closers, l, u)
			return addr.Port, nil
		}
		l.Close()
		if port != 0 || attempt == udpAttempts {
			return 0, err
		}
	}
}

func (s *portSet) release() {
	for _, c := range s.closers {
		c.Close()
	}
	s.closers = nil
}
