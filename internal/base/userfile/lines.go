package userfile

import (
	"bufio"
	"bytes"
	"errors"
	"io"
)

// lineSlack is the room that a line needs beyond its limit, for a byte order mark and its ending.
const lineSlack = 16

// Lines reads text of any length line by line, decoded as by Text. Lines end in LF or CRLF, and a
// CR inside a line is kept. Only in input that has no LF does a CR end a line.
type Lines struct {
	name    string
	limit   int
	src     *decoder
	scanner *bufio.Scanner
	ending  byte // 0 until the first line has ended
	number  int
	line    []byte
	err     error
}

// NewLines returns a reader of the lines of r. A line of more than limit bytes is ErrTooLarge.
func NewLines(r io.Reader, name string, limit int) *Lines {
	l := &Lines{name: name, limit: limit, src: &decoder{src: r}}
	l.scanner = bufio.NewScanner(l.src)
	l.scanner.Buffer(make([]byte, min(limit, 64<<10)), limit+lineSlack)
	l.scanner.Split(l.split)
	return l
}

func (l *Lines) split(data []byte, ended bool) (advance int, line []byte, err error) {
	atEOF := ended && errors.Is(l.src.err, io.EOF) // a read that fails leaves half a line
	switch {
	case l.ending != 0:
	case bytes.IndexByte(data, '\n') >= 0:
		l.ending = '\n'
	case atEOF || len(data) == l.limit+lineSlack:
		l.ending = '\r'
	default:
		return 0, nil, nil
	}
	if i := bytes.IndexByte(data, l.ending); i >= 0 {
		return i + 1, data[:i], nil
	}
	if atEOF && len(data) > 0 {
		return len(data), data, nil
	}
	return 0, nil, nil
}

// Next advances to the next line that is not blank. It returns false at the end of the input and
// after an error.
func (l *Lines) Next() bool {
	for l.err == nil && l.scanner.Scan() {
		l.number++
		// Files that were joined have a byte order mark at the start of each part.
		l.line = bytes.TrimRight(bytes.TrimPrefix(l.scanner.Bytes(), []byte(bomUTF8)), "\r")
		if len(l.line) > l.limit {
			l.err = l.tooLong(l.number)
		} else if len(bytes.Trim(l.line, " \t\r")) > 0 {
			return true
		}
	}
	switch err := l.scanner.Err(); {
	case l.err != nil:
	case errors.Is(err, bufio.ErrTooLong):
		l.err = l.tooLong(l.number + 1)
	case err != nil:
		l.err = readError(l.name, l.number+1, err)
	}
	return false
}

func (l *Lines) tooLong(number int) error {
	return Errorf(l.name, number, "the line is %w: the limit is %d bytes", ErrTooLarge, l.limit)
}

// Bytes returns the current line without its ending. It is valid until the next call of Next.
func (l *Lines) Bytes() []byte { return l.line }

// Number returns the number of the current line, as an editor counts it.
func (l *Lines) Number() int { return l.number }

// Err returns the error that ended Next, or nil at the end of the input.
func (l *Lines) Err() error { return l.err }

// FirstLine reads the first line of r, which must not be empty, and not a byte more.
func FirstLine(r io.Reader, name string, limit int) (string, error) {
	var line []byte
	var b [1]byte
	for src := (&decoder{src: r}); len(line) <= limit+lineSlack; {
		n, err := src.Read(b[:])
		if line = append(line, b[:n]...); n == 1 && b[0] == '\n' || errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return "", readError(name, 0, err)
		}
	}
	switch text := TrimValue(string(line)); {
	case len(text) > limit:
		return "", Errorf(name, 0, "the first line is %w: the limit is %d bytes", ErrTooLarge, limit)
	case text == "":
		return "", Errorf(name, 0, "the first line is empty")
	default:
		return text, nil
	}
}
