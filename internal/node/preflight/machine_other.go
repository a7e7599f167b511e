//go:build !linux

package preflight

func (c *checker) limits() { c.note(Warn, "checked on Linux only") }

func (c *checker) fileSystem(string) {}
