package noderpc

import (
	"errors"
	"fmt"
	"time"

	"github.com/quic-go/quic-go"

	"github.com/narad-mq/narad/internal/base/clock"
)

// A host name may resolve to another node for a while, and keep-alives would hold the connection to that node for
// good. So a server names its node in its certificate, and a client compares that with the member it means (NET-9).

// wrongNodeKept is how long a connection to the wrong node is kept before the address is resolved and dialled again.
const wrongNodeKept = time.Second

// errWrongNode comes with ErrUnreached.
var errWrongNode = errors.New("another node responds at this address")

// responderOf returns the node id in the server's certificate, or "" for a release that names none.
func responderOf(conn *quic.Conn) string {
	certs := conn.ConnectionState().TLS.PeerCertificates
	if len(certs) == 0 || len(certs[0].Subject.OrganizationalUnit) == 0 {
		return ""
	}
	return certs[0].Subject.OrganizationalUnit[0]
}

// checkResponder returns errWrongNode if the address belongs to a member other than the one that responded. It runs
// for every request, because the member records may be newer than the connection.
func (l *link) checkResponder() error {
	c := l.peer.client
	if l.responder == "" || c.members == nil {
		return nil
	}
	meant, members := "", c.members()
	for i := range members {
		if m := &members[i]; m.Addr == l.peer.addr {
			if m.ID == l.responder {
				return nil
			}
			meant = m.ID
		}
	}
	if meant == "" {
		return nil
	}
	return fmt.Errorf("%w: %q at %s, want %q", errWrongNode, l.responder, l.conn.RemoteAddr(), meant)
}

// dropIfWrong gives up a connection to the wrong node once it is old enough, so that the next request dials again.
func (l *link) dropIfWrong() {
	c := l.peer.client
	err := l.checkResponder()
	if err == nil || c.clk.Now().Sub(l.opened) < wrongNodeKept || !l.peer.link.CompareAndSwap(l, nil) {
		return
	}
	c.warn.Warn(c.log, l.peer.addr, "connected to the wrong node; resolving its address again", "peer", l.peer.addr, "err", err)
	closeLater := func() {
		if l.waiting.Load() > 0 {
			clock.Sleep(c.ctx, c.clk, fallbackBudget) // let the pending requests end
		}
		l.close(closeDone, "wrong node")
	}
	if !c.start(closeLater) {
		l.close(closeDone, "client is closed")
	}
}
