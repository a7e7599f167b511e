package metastore

import (
	"context"
	"log/slog"
	"net"
)

// warnIfAddressDiffers logs if the Raft configuration records this node at a different address than it advertises.
// Peers that are not configured with the new address dial the recorded one, which only the leader can change. For a
// single node on loopback this is harmless and is logged at info level.
func (s *Store) warnIfAddressDiffers() {
	recorded, others := "", 0
	for _, server := range s.Servers() {
		if server.ID == s.self.NodeID {
			recorded = server.Addr
		} else {
			others++
		}
	}
	advertised := string(s.transport.LocalAddr())
	if recorded == "" || recorded == advertised {
		return
	}
	level := slog.LevelError
	if others == 0 && isLoopback(advertised) {
		level = slog.LevelInfo
	}
	s.log.LogAttrs(context.Background(), level,
		"raft configuration records this node at an address other than the one it advertises; peers that are not configured with the new one dial the recorded one",
		slog.String("node", s.self.NodeID), slog.String("recorded_addr", recorded),
		slog.String("advertise_addr", advertised), slog.Int("other_servers", others))
}

// Listening returns the host:port that Raft's listener is bound to. Peers dial the advertised address instead.
func (s *Store) Listening() string { return s.transport.Listening() }

func isLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}
