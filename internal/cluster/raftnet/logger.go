package raftnet

import (
	"context"
	"io"
	"log/slog"

	"github.com/hashicorp/go-hclog"
)

// NewLogger forwards Raft's log lines to l with component=raft. Raft logs routine events at info
// level; they become debug lines to keep info quiet.
func NewLogger(l *slog.Logger) hclog.Logger {
	logger := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Off, Output: io.Discard})
	logger.RegisterSink(&sink{l.With("component", "raft")})
	return logger
}

type sink struct{ log *slog.Logger }

// levelTrace is what hclog calls trace, and what Raft's own debug lines become.
const levelTrace = slog.LevelDebug - 4

// Accept implements hclog.SinkAdapter.
func (s *sink) Accept(_ string, l hclog.Level, msg string, args ...any) {
	level := levelTrace
	switch l {
	case hclog.Error:
		level = slog.LevelError
	case hclog.Warn:
		level = slog.LevelWarn
	case hclog.Info:
		level = slog.LevelDebug
	}
	s.log.Log(context.Background(), level, msg, args...)
}
