package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// newTerminal returns both ends of a pseudo-terminal.
func newTerminal(t *testing.T) (person, program *os.File) {
	person, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip("no pseudo-terminals:", err)
	}
	t.Cleanup(func() { person.Close() })
	n, err := unix.IoctlGetUint32(int(person.Fd()), unix.TIOCGPTN)
	if err := errors.Join(err, unix.IoctlSetPointerInt(int(person.Fd()), unix.TIOCSPTLCK, 0)); err != nil {
		t.Fatal(err)
	}
	if program, err = os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		t.Skip("no pseudo-terminals:", err)
	}
	t.Cleanup(func() { program.Close() })
	return person, program
}

func TestAPasswordDoesNotShowAsItIsTyped(t *testing.T) {
	for keys, password := range map[string]string{"s3cret\r": "s3cret", "\x04": ""} {
		person, tty := newTerminal(t)
		var typing sync.WaitGroup
		typing.Go(func() {
			screen := bufio.NewReader(person)
			screen.ReadString(':')
			person.WriteString(keys)
			if shown, err := screen.ReadString('$'); err != nil || strings.Contains(shown, "s3cret") {
				t.Errorf("%q shows as %q, %v", keys, shown, err)
			}
		})
		got, err := stdio{in: untilInterrupted(t.Context(), tty), err: tty}.askSecret("password")
		if got != password || (err == nil) != (password != "") {
			t.Errorf("%q is read as %q, %v", keys, got, err)
		}
		tty.WriteString("$")
		typing.Wait()
		if mode, err := unix.IoctlGetTermios(int(tty.Fd()), unix.TCGETS); err != nil || mode.Lflag&unix.ECHO == 0 {
			t.Errorf("%q leaves the terminal without echo: %v", keys, err)
		}
	}
}

func TestNoBackupIsWrittenToATerminal(t *testing.T) {
	_, tty := newTerminal(t)
	var e strings.Builder
	run(t.Context(), []string{"backup", "-", "-s", "127.0.0.1:1"}, stdio{out: tty, err: &e})
	want(t, "backup -", e.String(), `(?s).*standard output is a terminal.*`)
}
