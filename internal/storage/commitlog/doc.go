// Package commitlog is the log of one partition: segments of checksummed frames,
// recovered by walking the newest one, read through small in-memory indexes and
// caches, and aged out segment by segment.
//
// A Log has no goroutine of its own. One write lock serialises everything that
// changes files (Append, Take, Cut, Sweep, Close); readers take a short lock that is
// never held across I/O, and the high watermark is atomic. A record is visible only once
// its frame was written and fsynced, here and wherever else a copy of it has to be, and
// every read from the disk checks it.
//
// The bytes on disk, the order they are written in and what recovery does with
// damage are specified in DESIGN.md beside this file.
package commitlog
