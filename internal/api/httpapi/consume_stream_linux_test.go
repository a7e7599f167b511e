package httpapi

import (
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/service/queue"
)

// The messages fit in the node's send buffer, so no write blocks.
func TestC32AClientWithAFullReceiveBufferIsDropped(t *testing.T) {
	t.Parallel()
	n := newNode(t, quickKeepAlive)
	n.do(t, "POST", "/v1/topics", `{"name":"t","visibility_timeout_ms":600000}`).expect(t, 201, `"t"`)
	n.do(t, "POST", "/v1/topics/t/produce?committed=true", string(make([]byte, 2000))).expect(t, 200, "offset")
	hasty := serve(t, func(c *config.HTTP) { c.WriteTimeout = 500 * time.Millisecond })
	hasty.open(parts{Backends: Backends{Queue: queue.New(queue.Options{Config: hasty.cfg, Directory: n.store, Router: n.router, Clock: clock.Real()})}})
	dialer := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 1) })
	}}
	conn, err := dialer.Dial("tcp", hasty.addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "GET /v1/topics/t/consume?stream=true HTTP/1.1\r\nHost: narad\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	hasty.awaitMetric(t, `narad_http_requests_total{method="GET",route="GET /v1/topics/{topic}/consume",status="200"} 1`)
}
