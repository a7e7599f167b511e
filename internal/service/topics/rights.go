package topics

import (
	"fmt"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
)

// A change is authorized twice: by the node that was called, against its replica, and
// here, under the topic's lock, against the topic as it stands and the caller as the
// leader knows it (AZ-20, AZ-21).

// admit returns the caller as the leader knows it, once this node may decide changes. Who
// is not let in learns nothing of the topics there are.
func (m *Manager) admit(who access.Identity) (*access.Caller, error) {
	if err := m.Store.Writable(); err != nil {
		return nil, err
	}
	return access.LeaderCaller(m.Users, who)
}

// mayLink gives a refusal to link or unlink two topics the leader's text.
func mayLink(refused error, parent, child *model.TopicView) error {
	if refused == nil {
		return nil
	}
	return model.Forbidden(fmt.Sprintf("only the owner of topic %q and topic %q or an admin may change their fan-out link", parent.Name, child.Name))
}
