//go:build !linux

package preflight

func (c *checker) limits() { c.note(Warn, "they are looked at on Linux only") }

func (c *checker) fileSystem(string) {}
