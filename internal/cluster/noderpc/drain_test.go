package noderpc

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quic-go/quic-go"

	"github.com/narad-mq/narad/internal/testing/clocktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// drain runs Drain in the background.
func drain(s *Server) <-chan struct{} {
	done := make(chan struct{})
	go func() { defer close(done); s.Drain() }()
	return done
}

// TestDrainFrames: what runs is answered, what comes later is refused by its id, and after
// the last answer the stream ends.
func TestDrainFrames(t *testing.T) {
	s, b := serve(t, nil), newBlocker()
	s.Handle(OpConsume, b.handle, nil)
	conn, stream := proven(t, s)
	if _, err := stream.Write(requestOf(1, []byte{byte(OpConsume)})); err != nil {
		t.Fatal(err)
	}
	receive(t, b.entered, "the request runs")
	done := drain(s)
	receive(t, s.draining.Done(), "the drain has begun")
	_ = stream.SetReadDeadline(time.Now().Add(soon))
	// The stream learns of the drain a moment later: until then requests are taken.
	refused := frameOf(frameRefused, 0, nil)
	got := make([]byte, len(refused))
	for id := uint64(2); ; id++ {
		if _, err := stream.Write(requestOf(id, []byte{byte(OpNodeStatus)})); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(stream, got); err != nil {
			t.Fatal(err)
		}
		if got[4] == byte(frameRefused) {
			if want := frameOf(frameRefused, id, nil); !bytes.Equal(got, want) {
				t.Errorf("refused by %x, want %x", got, want)
			}
			break
		}
		rest := make([]byte, binary.BigEndian.Uint32(got)-frameMin)
		if _, err := io.ReadFull(stream, rest); err != nil {
			t.Fatal(err)
		}
	}
	close(b.release)
	response := Response{Status: 200}
	want, _ := response.encode(nil, frameHead{id: 1, indexed: true})
	if answer, err := io.ReadAll(stream); err != nil || !bytes.Equal(answer, want) {
		t.Errorf("then %x (%v), want %x and the stream's end", answer, err, want)
	}
	select {
	case <-done:
		t.Error("the node did not wait until its answer was read")
	default:
	}
	_ = stream.Close()
	receive(t, done, "the drain ends with the stream")
	if code := closedWith(t, conn); code != closeBusy {
		t.Errorf("closed with %d", code)
	}
	if late := rogueDial(t, s.Addr(), alpnV3); closedWith(t, late) != closeBusy {
		t.Error("a connection to a stopping node is not refused as busy")
	}
}

// TestDrainTellsWhatRan: peers send requests without a pause while the node stops. Each is
// answered, or its caller knows for certain that it was not run.
func TestDrainTellsWhatRan(t *testing.T) {
	const callers = 32
	for round := range 20 {
		var secret []byte // without one a request does not wait for a proof
		if round%2 == 0 {
			secret = testSecret
		}
		s := serve(t, func(o *ServerOptions) { o.Secret, o.Secured = secret, false })
		var ran sync.Map
		s.Handle(OpAck, func(_ context.Context, body []byte) Response {
			ran.Store(string(body), true)
			return Response{Status: 204}
		}, nil)
		c := dialler(t, func(o *ClientOptions) { o.Secret, o.Secured = secret, false })
		var answered atomic.Int64
		var all sync.WaitGroup
		for i := range callers {
			all.Go(func() {
				for n := uint32(0); ; n++ {
					body := binary.BigEndian.AppendUint32([]byte{byte(i)}, n)
					_, err := c.Call(within(t, soon), s.Addr(), OpAck, body)
					_, did := ran.Load(string(body))
					switch {
					case err == nil && did:
						answered.Add(1)
						continue
					case !errors.Is(err, ErrUnreached) || did:
						t.Errorf("ran: %v, and its caller was told %v", did, err)
					}
					return
				}
			})
		}
		testutil.Eventually(t, soon, func() bool { return answered.Load() > 5*callers }, "requests to be answered")
		receive(t, drain(s), "the drain ends")
		all.Wait()
	}
}

// TestDrainDroppedAnswer: where the answer to a request that ran could not be written, the
// stream does not end in order, for that would tell its caller that it was not run.
func TestDrainDroppedAnswer(t *testing.T) {
	for _, dropped := range []bool{false, true} {
		theirs, conn, ours := streamPair(t)
		st := &serverStream{serverConn: &serverConn{Server: serve(t, nil), conn: conn}, stream: ours, writer: newFrameWriter(ours), ctx: t.Context()}
		st.requests = map[uint64]context.CancelFunc{1: func() {}}
		if dropped {
			st.writer.token <- struct{}{} // another answer takes all the time there is
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			st.ctx = ctx
			st.reply(ctx, 1, Response{Status: 200, Body: make([]byte, tryMax)})
			<-st.writer.token
		} else {
			st.reply(t.Context(), 1, Response{Status: 204})
		}
		st.stopAccepting()
		_ = theirs.SetReadDeadline(time.Now().Add(soon))
		answer, err := io.ReadAll(theirs)
		var reset *quic.StreamError
		if !dropped && (err != nil || len(answer) == 0) || dropped && !errors.As(err, &reset) {
			t.Errorf("dropped %v: the stream ended with %v after %d bytes", dropped, err, len(answer))
		}
	}
}

// streamPair is a stream as both of its ends have it, and the connection of the second.
func streamPair(t testing.TB) (client *quic.Stream, conn *quic.Conn, server *quic.Stream) {
	t.Helper()
	tlsConfig, err := security{}.serverTLS(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	listener, err := quic.ListenAddr("127.0.0.1:0", tlsConfig, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	client = rogueStream(t, rogueDial(t, listener.Addr().String(), alpnV3))
	if _, err := client.Write([]byte{0}); err != nil { // a stream exists once something came
		t.Fatal(err)
	}
	conn, err = listener.Accept(within(t, soon))
	if err == nil {
		server, err = conn.AcceptStream(within(t, soon))
	}
	if err != nil {
		t.Fatal(err)
	}
	return client, conn, server
}

// TestDrainIsBounded: a request that does not end, or a peer that does not read, holds a
// stop up for so long and no longer.
func TestDrainIsBounded(t *testing.T) {
	clk := clocktest.NewFake(time.Now())
	var log lines
	s := serve(t, func(o *ServerOptions) { o.Clock, o.Logger = clk, testLogger(&log) })
	b := newBlocker()
	s.Handle(OpConsume, b.handle, nil)
	got := call(within(t, soon), dialler(t, nil), s.Addr(), OpConsume, nil)
	receive(t, b.entered, "the request runs")
	timers := clk.Timers()
	done := drain(s)
	testutil.Eventually(t, soon, func() bool { return clk.Timers() > timers }, "the drain to wait")
	clk.Advance(drainMax - 1)
	select {
	case <-done:
		t.Fatal("the drain ended early")
	default:
	}
	clk.Advance(1)
	receive(t, done, "the drain ends")
	if !log.has("were still running") {
		t.Error("no line about it")
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if got := receive(t, got, "the caller returns"); got.err == nil && got.res.Status != 503 || errors.Is(got.err, ErrUnreached) {
		t.Errorf("a request that was cut: %d, %v", got.res.Status, got.err)
	}
}

// TestStreamLearnsOfTheEndFirst: the streams of a connection that a stopping node closes may be told
// before the connection itself. That too says that the node takes no requests now.
func TestStreamLearnsOfTheEndFirst(t *testing.T) {
	s, c := serve(t, nil), dialler(t, nil)
	s.Handle(OpNodeStatus, echo, nil)
	if _, err := c.Call(within(t, soon), s.Addr(), OpNodeStatus, nil); err != nil {
		t.Fatal(err)
	}
	p, err := c.peer(s.Addr())
	if err != nil {
		t.Fatal(err)
	}
	if err := p.link.Load().openFailed(&quic.ApplicationError{Remote: true, ErrorCode: closeBusy}); !errors.Is(err, ErrNotAccepting) {
		t.Errorf("got %v", err)
	}
}

// A request that waits for a disk which hangs does not keep the node from stopping.
func TestCloseIsBoundedWhileARequestHangs(t *testing.T) {
	clk := clocktest.NewFake(time.Now())
	s := serve(t, func(o *ServerOptions) { o.Clock = clk })
	hung, letGo := make(chan struct{}), make(chan struct{})
	defer close(letGo)
	s.Handle(OpConsume, func(context.Context, []byte) Response {
		close(hung)
		<-letGo
		return Response{Status: 200}
	}, nil)
	_, stream := proven(t, s)
	if _, err := stream.Write(requestOf(1, []byte{byte(OpConsume)})); err != nil {
		t.Fatal(err)
	}
	receive(t, hung, "the request hangs")
	closed := make(chan struct{})
	go func() { defer close(closed); s.Close() }()
	testutil.Eventually(t, soon, func() bool {
		clk.Advance(closeMax)
		select {
		case <-closed:
			return true
		default:
			return false
		}
	}, "the server closes")
}
