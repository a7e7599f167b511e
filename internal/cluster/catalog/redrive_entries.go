package catalog

import "github.com/narad-mq/narad/internal/base/model"

// ChangeRedrive starts, advances or cancels the redrive task of a topic. Exactly one of Start,
// Step and Cancel is set. It is rejected with ErrTopicNotFound, ErrTopicChanged, ErrRedriveRunning,
// ErrRedriveNotFound, ErrConflict or ErrInvalid.
type ChangeRedrive struct {
	Name   string             `json:"name"`
	ID     model.Incarnation  `json:"id"`
	Start  *model.Redrive     `json:"start,omitempty"`
	Step   *model.RedriveStep `json:"step,omitempty"`
	Cancel model.ID           `json:"cancel,omitzero"`  // the task
	Now    int64              `json:"now_ms,omitempty"` // the proposer's clock, for a step
}

func (c ChangeRedrive) apply(t *txn) error {
	rec, err := t.topicOf(c.Name, c.ID)
	if err != nil {
		return err
	}
	switch task := rec.ActiveRedrive(); {
	case c.Start != nil:
		err = rec.StartRedrive(*c.Start)
	case task != nil && c.Step != nil && c.Step.Task == task.ID:
		err = task.Apply(*c.Step, c.Now)
	case task != nil && c.Cancel == task.ID:
		task.Cancel()
	default:
		err = model.ErrRedriveNotFound
	}
	if err != nil {
		return reject(err)
	}
	return t.putTopic(rec)
}
