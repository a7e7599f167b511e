package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/narad-mq/narad/internal/base/userfile"
)

// interruptible reads a terminal or a pipe until ctx ends. The command catches Ctrl-C, so nothing else would
// end a read that waits for a message, a password or a confirmation.
type interruptible struct {
	ctx  context.Context
	file *os.File
	buf  []byte // an abandoned read keeps using it, so no read follows that one

	alarm   <-chan time.Time // makes a blocked read call onAlarm; nil = never
	onAlarm func() error     // an error abandons the read
}

// untilInterrupted wraps f in an interruptible, unless it is a regular file, which never blocks and can be
// read twice.
func untilInterrupted(ctx context.Context, f *os.File) io.Reader {
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
		return f
	}
	return &interruptible{ctx: ctx, file: f}
}

func (r *interruptible) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	if len(r.buf) < len(p) {
		r.buf = make([]byte, len(p))
	}
	var n int
	done := make(chan error, 1)
	go func() {
		var err error
		n, err = r.file.Read(r.buf[:len(p)])
		done <- err
	}()
	for {
		select {
		case err := <-done:
			return copy(p, r.buf[:n]), err
		case <-r.ctx.Done():
			return 0, r.ctx.Err()
		case <-r.alarm:
			if err := r.onAlarm(); err != nil {
				return 0, err
			}
		}
	}
}

// prompt prints text if the input is a terminal.
func (s stdio) prompt(text string) {
	if interactive(s.in) {
		fmt.Fprint(s.err, text)
	}
}

// secretBytesMax bounds a password read from standard input.
const secretBytesMax = 4096

// askSecret reads a password from the first line of standard input, without echo on a terminal. It reads no
// further, because a message may follow.
func (s stdio) askSecret(what string) (string, error) {
	restore, err := hideTyping(fileOf(s.in))
	if err != nil {
		s.prompt(what + " (will be visible as you type): ")
		return userfile.FirstLine(s.in, userfile.Stdin, secretBytesMax)
	}
	s.prompt(what + ": ")
	secret, err := userfile.FirstLine(s.in, userfile.Stdin, secretBytesMax)
	s.prompt("\n")
	return secret, errors.Join(err, restore())
}

// interactive reports whether a stream is a terminal.
func interactive(stream any) bool { return isTerminal(fileOf(stream)) }

// fileOf returns the file behind a stream, or a nil file, whose methods all fail.
func fileOf(stream any) *os.File {
	if in, ok := stream.(*interruptible); ok {
		return in.file
	}
	f, _ := stream.(*os.File)
	return f
}
