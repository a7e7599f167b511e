package topics

import (
	"fmt"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
)

// A change is authorized twice. The node that was called checks it against its own metadata. The Raft leader
// checks it again here, under the topic's lock, against the current topic and user (AZ-20, AZ-21).

// authenticate returns the caller with its current grants, provided that this node may decide changes. It runs
// first, so that a rejected caller does not learn which topics exist.
func (m *Manager) authenticate(who access.Identity) (*access.Caller, error) {
	if err := m.Store.Writable(); err != nil {
		return nil, err
	}
	return access.LeaderCaller(m.Users, who)
}

// mayLink replaces the error for a forbidden attach or detach with the Raft leader's text.
func mayLink(denied error, parent, child *model.TopicView) error {
	if denied == nil {
		return nil
	}
	return model.Forbidden(fmt.Sprintf("only the owner of topic %q and topic %q or an admin may change their fan-out link", parent.Name, child.Name))
}
