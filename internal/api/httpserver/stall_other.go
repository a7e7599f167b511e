//go:build !linux

package httpserver

import (
	"context"
	"time"
)

// DropIfStalled does nothing here: only Linux has TCP_USER_TIMEOUT.
func DropIfStalled(context.Context, time.Duration) {}
