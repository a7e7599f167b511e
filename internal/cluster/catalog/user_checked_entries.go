package catalog

import "github.com/narad-mq/narad/internal/base/model"

// RemoveUser (type 32) deletes a user and clears the owner of every topic that the user owned, so
// that the topics pass to admins and not to a later user with the same name. It is rejected with
// ErrUserNotFound.
type RemoveUser struct {
	Username string `json:"username"`
}

func (c RemoveUser) apply(t *txn) error {
	if err := DeleteUser(c).apply(t); err != nil {
		return err
	}
	topics, err := readJSON[model.Topic](t.tx, bucketTopics, "")
	if err != nil {
		return err
	}
	for _, rec := range topics {
		if rec.Owner != c.Username {
			continue
		}
		rec.Owner = ""
		if err := t.putTopic(rec); err != nil {
			return err
		}
	}
	return nil
}
