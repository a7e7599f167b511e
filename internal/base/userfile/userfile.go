// Package userfile reads the files and the standard input that users give to Narad. It bounds
// their size, decodes text as editors and shells save it (byte order marks, UTF-16, any line
// ending), and reports a mistake with the file, the line and the cause.
package userfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
)

// Stdin is the name of standard input in messages.
const Stdin = "standard input"

// ErrTooLarge matches the error for input that is over its limit.
var ErrTooLarge = errors.New("too large")

// Error is a mistake in a user's input, or a failure to read it.
type Error struct {
	Name string // of the file, or Stdin
	Line int    // counted from 1; 0 if the error is about the input as a whole
	Err  error
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return fmt.Sprintf("%s: %v", e.Name, e.Err)
	}
	return fmt.Sprintf("%s:%d: %v", e.Name, e.Line, e.Err)
}

func (e *Error) Unwrap() error { return e.Err }

// Errorf returns an *Error.
func Errorf(name string, line int, format string, args ...any) error {
	return &Error{name, line, fmt.Errorf(format, args...)}
}

// readError names the input once: errors of package os have the path in them already.
func readError(name string, line int, err error) error {
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		return &Error{name, 0, pathErr.Err}
	}
	return &Error{name, line, err}
}

// Open opens a file, which may be a pipe or a device, for reading.
func Open(path string) (*os.File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, readError(path, 0, err)
	}
	return f, nil
}

// Bytes reads r to its end and changes nothing. More than limit bytes are ErrTooLarge.
func Bytes(r io.Reader, name string, limit int) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if err != nil {
		return nil, readError(name, 0, err)
	}
	if len(b) > limit {
		return nil, Errorf(name, 0, "%w: the limit is %d bytes", ErrTooLarge, limit)
	}
	return b, nil
}

// Text reads r to its end as text: UTF-16 becomes UTF-8, a byte order mark is removed, and every
// line ending becomes LF. The limit applies to the size in UTF-8.
func Text(r io.Reader, name string, limit int) ([]byte, error) {
	b, err := Bytes(&decoder{src: r}, name, limit)
	if err != nil {
		return nil, err
	}
	b = bytes.ReplaceAll(b, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(b, []byte("\r"), []byte("\n")), nil
}

// ReadBytes is Bytes for the file at path.
func ReadBytes(path string, limit int) ([]byte, error) { return readFile(path, limit, Bytes) }

// ReadText is Text for the file at path.
func ReadText(path string, limit int) ([]byte, error) { return readFile(path, limit, Text) }

func readFile(path string, limit int, read func(io.Reader, string, int) ([]byte, error)) ([]byte, error) {
	f, err := Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return read(f, path, limit)
}

// TrimValue removes what a value picks up on its way from a file into an environment variable:
// a byte order mark before it and line endings after it.
func TrimValue(s string) string { return strings.TrimRight(strings.TrimPrefix(s, bomUTF8), "\r\n") }
