package testutil

import (
	"bufio"
	"os"
	"strings"
	"sync"
)

// flushMark is in no log.
const flushMark = "\x00flush\n"

// logPipe carries the output of a process. An answer may overtake the line that was written before
// it, so whoever looks for that line flushes first.
type logPipe struct {
	r, w     *os.File
	flushing sync.Mutex    // one mark is under way at a time
	flushed  chan struct{} // a mark was read; closed at the end of the output
}

func newLogPipe() (*logPipe, error) {
	r, w, err := os.Pipe()
	return &logPipe{r: r, w: w, flushed: make(chan struct{})}, err
}

// flush returns once lines has yielded all that was written before.
func (p *logPipe) flush() {
	p.flushing.Lock()
	defer p.flushing.Unlock()
	_, _ = p.w.WriteString(flushMark) // fails once the process has ended, and then its output ends
	<-p.flushed
}

// lines yields the output until every writer has closed the pipe.
func (p *logPipe) lines(yield func(string) bool) {
	defer close(p.flushed)
	defer p.r.Close()
	for r, line := bufio.NewReader(p.r), ""; ; {
		more, err := r.ReadString('\n')
		more, marked := strings.CutSuffix(more, flushMark) // perhaps in the middle of a line
		line += more
		if marked {
			p.flushed <- struct{}{}
			continue
		}
		if line == "" || !yield(strings.TrimSuffix(line, "\n")) || err != nil {
			return
		}
		line = ""
	}
}
