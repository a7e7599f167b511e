package httpserver

import (
	"context"
	"math"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// DropIfStalled has the kernel close the connection of ctx's request once written bytes have waited for d, because
// the client is gone or its receive buffer is full. A write deadline notices that only after the send buffer has
// filled too, which takes a response with little traffic hours. The setting lasts as long as the connection.
func DropIfStalled(ctx context.Context, d time.Duration) {
	c := limitedOf(ctx)
	if c == nil {
		return
	}
	conn, ok := c.Conn.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // if it fails, the write deadline remains
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(min(d.Milliseconds(), math.MaxInt32)))
		})
	}
}
