package metastore

import "time"

// unreachableAfter is how long a server has not responded to Raft's heartbeats until it is reported as unreachable.
// A follower of a partition gets as long (RS-5).
const unreachableAfter = 2 * time.Second

// Unreachable returns the ids of the servers that do not respond to this node's heartbeats, in ascending order.
// Only the leader sends heartbeats, so any other node returns ErrNotLeader.
func (s *Store) Unreachable() ([]string, error) {
	ledFor := s.LedFor()
	if ledFor == 0 {
		return nil, ErrNotLeader
	}
	former, formerUnheard, _ := s.Predecessor()
	var ids []string
	for _, server := range s.Servers() {
		unheard := ledFor
		if at := s.LastResponse(server.ID); !at.IsZero() {
			unheard = s.clock.Now().Sub(at)
		} else if server.ID == former {
			unheard = formerUnheard
		}
		if server.ID != s.self.NodeID && unheard >= unreachableAfter {
			ids = append(ids, server.ID)
		}
	}
	return ids, nil
}
