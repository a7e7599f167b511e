// Package commitlog is the log of one partition. It stores records in segments of checksummed frames,
// recovers by scanning the newest segment, serves reads through small in-memory indexes and caches, and
// applies retention one segment at a time.
//
// A Log has no goroutine of its own. One write lock serialises everything that changes files (Append,
// Take, Cut, Sweep, Close). Readers take a short lock that is never held across I/O, and the high
// watermark is atomic. A record becomes visible only after its frame was written and fsynced here and on
// every in-sync replica. Every read from the disk verifies checksums.
//
// DESIGN.md in this directory specifies the file formats, the write order and how recovery handles damage.
package commitlog
