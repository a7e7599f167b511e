package node

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
)

// quotedMax is the most bytes of one log line that /readyz quotes.
const quotedMax = 400

// lastLogs holds the latest log lines about this node's cluster membership, to explain why it is not ready.
type lastLogs struct{ membership, metastore atomic.Pointer[string] }

// explain adds the lines to an error. Neither source logs a secret.
func (l *lastLogs) explain(err error) error {
	for _, line := range []*string{l.membership.Load(), l.metastore.Load()} {
		if line != nil {
			err = fmt.Errorf("%w; %s", err, *line)
		}
	}
	return err
}

// lastLine is a log handler that also keeps the latest line at or above a level.
type lastLine struct {
	slog.Handler
	least slog.Level
	line  *atomic.Pointer[string]
}

// keepLast returns a logger that stores its latest line at or above a level in line.
func keepLast(log *slog.Logger, least slog.Level, line *atomic.Pointer[string]) *slog.Logger {
	return slog.New(lastLine{log.Handler(), least, line})
}

// Enabled implements slog.Handler.
func (l lastLine) Enabled(ctx context.Context, at slog.Level) bool {
	return at >= l.least || l.Handler.Enabled(ctx, at)
}

// Handle implements slog.Handler.
func (l lastLine) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= l.least {
		var b strings.Builder
		b.WriteString(r.Message)
		r.Attrs(func(a slog.Attr) bool {
			fmt.Fprintf(&b, " %s=%v", a.Key, a.Value)
			return b.Len() < quotedMax
		})
		line := strings.ToValidUTF8(b.String()[:min(b.Len(), quotedMax)], "")
		l.line.Store(&line)
	}
	if !l.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return l.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (l lastLine) WithAttrs(attrs []slog.Attr) slog.Handler {
	l.Handler = l.Handler.WithAttrs(attrs)
	return l
}

// WithGroup implements slog.Handler.
func (l lastLine) WithGroup(name string) slog.Handler {
	l.Handler = l.Handler.WithGroup(name)
	return l
}
