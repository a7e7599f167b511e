package queue

// Paused reports whether the admitted topic is paused, which explains an empty Take.
func (c *Consumer) Paused() bool {
	view, ok := c.s.opts.Directory.Topic(c.topic)
	return ok && view.Paused
}
