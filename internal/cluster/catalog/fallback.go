package catalog

// Base returns the fallback for a command of release 3.1 while a member runs 3.0: commands that
// every release applies, in order. It returns nil if there is no fallback.
func Base(c Command) []Command {
	switch c := c.(type) {
	case CreateLinkedTopic:
		steps := []Command{CreateTopic{Topic: c.Topic, Owners: c.Owners}}
		if len(c.Schema) > 0 {
			steps = append(steps, PutSchema{Topic: c.Topic.Name, Version: 1, Schema: c.Schema})
		}
		if p := c.Parent; p != nil {
			steps = append(steps, AttachChild{Parent: p.Name, Child: c.Topic.Name, Epoch: p.Epoch, DelayMS: p.DelayMS, Offsets: p.Offsets})
		}
		return steps
	case AlterTopic:
		return []Command{c.update()}
	case RemoveTopic:
		return []Command{DeleteTopic(c)}
	case PutSchemaVersion:
		return []Command{PutSchema{Topic: c.Topic, Version: c.Version, Schema: c.Schema}}
	case LinkChild:
		return []Command{c.attach()}
	case UnlinkChild:
		return []Command{DetachChild{Parent: c.Parent, Child: c.Child}}
	case InsertPlacement:
		return []Command{PlacePartitions(c)}
	case MarkSilent:
		return []Command{MarkDead{ID: c.ID}}
	case RemoveUser:
		return []Command{DeleteUser(c)}
	}
	return nil // also for PrunePlacement: the row stays until every member can prune it
}
