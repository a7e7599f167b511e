package metastore

import (
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// Format returns the cluster's data format as far as this replica has applied the log. Code that
// writes data asks the node instead, which marks its data directory first (FMT-22).
func (s *Store) Format() model.DataFormat { return s.machine.Newest().Format() }

// memberFormats returns, by id, the newest data format that each member and Raft server is known
// to read, up to the newest format of this release.
func (s *Store) memberFormats() map[string]model.DataFormat {
	formats := map[string]model.DataFormat{}
	for _, h := range supportByNode(s.Servers(), s.Members(), s.self.NodeID, s.gate.newest) {
		formats[h.id] = h.newest.Format()
	}
	return formats
}

// formatOf returns the data format that a command starts, zero for any other command.
func formatOf(c catalog.Command) model.DataFormat {
	raise, _ := c.(catalog.RaiseFormat)
	return raise.Format
}
