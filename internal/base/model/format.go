package model

import (
	"errors"
	"fmt"
)

// DataFormat numbers the layouts of a data directory as a whole. Each kind of file in the
// directory also has a version of its own.
type DataFormat uint8

// The data formats.
const (
	DataFormat1 DataFormat = 1 // written by commit 15b7100; only "narad migrate" reads it
	DataFormat2 DataFormat = 2 // written since commit bb7354d
	DataFormat3 DataFormat = 3 // adds message attributes; written only once a request needs it

	// NewestDataFormat is the newest format that this release reads.
	NewestDataFormat = DataFormat3
)

// ErrFormatVersion matches every FormatError. It never matches ErrCorrupt or ErrDamaged: the
// data is intact, and must not be truncated, skipped, quarantined or overwritten.
var ErrFormatVersion = errors.New("data of another format version")

// FormatError reports stored data that an older or a newer release wrote.
type FormatError struct {
	File  string // path of the file; "" if the decoder does not know it, see InFile
	Kind  string // what has the version: "data format", "segment version", ...
	Found int    // the version in the data
	Reads int    // the newest version that this release reads
}

// Older reports whether the data is older than this release, which means data format 1.
func (e *FormatError) Older() bool { return e.Found < e.Reads }

func (e *FormatError) Error() string {
	age, remedy := "a newer", "run the release that wrote it, or a later one"
	if e.Older() {
		age, remedy = "an older", `convert the stopped data directories with "narad migrate OLD_DIR... --to FILE", then "narad restore" FILE into new ones`
	}
	text := fmt.Sprintf("written by %s release (%s %d; this release reads %d). The data is not damaged and was not changed: %s",
		age, e.Kind, e.Found, e.Reads, remedy)
	if e.File == "" {
		return text
	}
	return e.File + ": " + text
}

// Is makes the error match ErrFormatVersion.
func (e *FormatError) Is(target error) bool { return target == ErrFormatVersion }

// InFile returns the FormatError in err with its file named, or nil if err holds none.
func InFile(err error, file string) error {
	var found *FormatError
	if !errors.As(err, &found) {
		return nil
	}
	named := *found
	named.File = file
	return &named
}

// Format1Error is the error for a file that only data format 1 has.
func Format1Error(file string) error {
	return &FormatError{File: file, Kind: "data format", Found: int(DataFormat1), Reads: int(NewestDataFormat)}
}
