package noderpc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// Limits and sizes of a frame.
const (
	frameMin     = 9        // of the length field: type and request id
	frameMax     = 16 << 20 // of the length field, once the stream is authenticated
	authFrameMax = 64       // of the length field, before authentication
	headerSize   = 13       // length, type, request id
	indexSize    = 8        // of the index before the body of a request or response
	bodyMax      = frameMax - frameMin - indexSize
	bodyGrain    = 64 << 10             // a longer body is read into a buffer that grows as data arrives
	bodyGrowth   = 4                    // by this factor
	joinMax      = 256 << 10            // larger bodies are written without a staging copy
	headersMax   = 64                   // of a response
	headerBytes  = 4 + 4                // minimum size of a header: two lengths
	replyFixed   = 2 + 4 + 4            // of a response: status and two lengths
	errorTextMax = authFrameMax - 9 - 4 // of an Error frame's message, so that it fits authFrameMax
)

// frameType is the fifth byte of a frame.
type frameType uint8

const (
	frameAuthClient frameType = 1 + iota
	frameAuthServer
	frameRequest
	frameResponse
	frameError
	frameCancel
	framePing
	framePong
	frameRefused // the request was not run and will not be: the node is stopping
)

// errFrame means that the bytes are not a valid frame. The stream cannot continue, because the
// start of the next frame is unknown.
var errFrame = errors.New("malformed frame")

// ErrFrameTooLarge means that a request does not fit in a frame. Nothing was sent.
var ErrFrameTooLarge = errors.New("request too large for a frame")

// Header is a response header, meant for the client of the HTTP API.
type Header struct{ Name, Value string }

// Response is the response to a request, modelled on an HTTP response.
type Response struct {
	// Status is an HTTP status.
	Status int
	// ContentType and Body are passed to the client unchanged; both are empty for a
	// status without a body.
	ContentType string
	Body        []byte
	// Header holds at most 64 additional headers.
	Header []Header
	// Undelivered is used only on the server. If it is not nil, it is called at most once when the
	// response may not have reached the requester: it could not be written, or the requester gave
	// up before it was written or within two seconds after (SET-3).
	Undelivered func()
	// Ahead is used only on the client. It means that this node's metadata did not catch up with
	// the responder's in time. The response is still valid.
	Ahead bool

	index uint64 // the responder's metadata index; used only on the client
}

// frameHead is what precedes a body.
type frameHead struct {
	kind    frameType
	id      uint64
	size    int    // of the body
	indexed bool   // an index follows: in requests and responses, except on the legacy bridge
	index   uint64 // the sender's metadata index; see Replica
}

// appendHead appends what precedes a body of h.size bytes.
func appendHead(b []byte, h frameHead) []byte {
	n := frameMin + h.size
	if h.indexed {
		n += indexSize
	}
	b = binary.BigEndian.AppendUint32(b, uint32(n))
	b = append(b, byte(h.kind))
	b = binary.BigEndian.AppendUint64(b, h.id)
	if h.indexed {
		b = binary.BigEndian.AppendUint64(b, h.index)
	}
	return b
}

// readHead reads the 13-byte header into scratch, and checks the length against limit before
// anything is allocated for the body.
func readHead(r io.Reader, scratch *[headerSize]byte, limit uint32) (frameHead, error) {
	if _, err := io.ReadFull(r, scratch[:]); err != nil {
		return frameHead{}, err
	}
	n := binary.BigEndian.Uint32(scratch[:4])
	if n < frameMin || n > limit {
		return frameHead{}, fmt.Errorf("%w: length %d, want %d to %d", errFrame, n, frameMin, limit)
	}
	return frameHead{
		kind: frameType(scratch[4]),
		id:   binary.BigEndian.Uint64(scratch[5:]),
		size: int(n) - frameMin,
	}, nil
}

// readIndex reads the index between the header and the body of a request or response.
func readIndex(r io.Reader, scratch *[headerSize]byte, h *frameHead) error {
	if h.size < indexSize {
		return fmt.Errorf("%w: %d bytes, no room for an index", errFrame, h.size)
	}
	if _, err := io.ReadFull(r, scratch[:indexSize]); err != nil {
		return err
	}
	h.indexed, h.index = true, binary.BigEndian.Uint64(scratch[:indexSize])
	h.size -= indexSize
	return nil
}

// readBody reads n bytes into buf if it is large enough. Otherwise it uses a new buffer that grows
// with the data received, so that a declared length alone cannot cause a large allocation.
func readBody(r io.Reader, n int, buf []byte) ([]byte, error) {
	if cap(buf) < min(n, bodyGrain) {
		buf = make([]byte, min(n, bodyGrain))
	}
	read := 0
	for {
		buf = buf[:min(n, cap(buf))]
		if _, err := io.ReadFull(r, buf[read:]); err != nil {
			return nil, err
		}
		if read = len(buf); read == n {
			return buf, nil
		}
		grown := make([]byte, min(n, read*bodyGrowth))
		copy(grown, buf)
		buf = grown
	}
}

// size is the number of bytes of the body of a Response frame.
func (r *Response) size() int {
	n := replyFixed + len(r.ContentType) + len(r.Body)
	if len(r.Header) > 0 {
		n += 4
	}
	for _, h := range r.Header {
		n += headerBytes + len(h.Name) + len(h.Value)
	}
	return n
}

// fits reports whether the response may be sent.
func (r *Response) fits() bool { return r.size() <= bodyMax && len(r.Header) <= headersMax }

// encode appends the Response frame to buf, with the id and index of head. A large r.Body is not
// copied: before and after are then the bytes to write around it.
func (r *Response) encode(buf []byte, head frameHead) (before, after []byte) {
	head.kind, head.size = frameResponse, r.size()
	e := Encoder(appendHead(buf, head))
	e.AppendU16(uint16(r.Status))
	e.AppendStr(r.ContentType)
	e.AppendU32(uint32(len(r.Body)))
	if len(r.Body) <= joinMax {
		e = append(e, r.Body...)
		r.encodeHeader(&e)
		return e, nil
	}
	var tail Encoder
	r.encodeHeader(&tail)
	return e, tail
}

func (r *Response) encodeHeader(e *Encoder) {
	if len(r.Header) == 0 {
		return
	}
	e.AppendU32(uint32(len(r.Header)))
	for _, h := range r.Header {
		e.AppendStr(h.Name)
		e.AppendStr(h.Value)
	}
}

// decodeResponse parses the body of a Response frame. The result aliases body. Trailing bytes come
// from a newer release and are ignored.
func decodeResponse(body []byte) (Response, error) {
	d := NewDecoder(body)
	r := Response{Status: int(d.U16()), ContentType: d.Str(), Body: d.Bytes()}
	if d.More() {
		n := d.Count(headerBytes)
		if n > headersMax {
			return Response{}, fmt.Errorf("%w: %d headers, at most %d", errFrame, n, headersMax)
		}
		if n > 0 {
			r.Header = make([]Header, 0, n)
		}
		for range n {
			r.Header = append(r.Header, Header{Name: d.Str(), Value: d.Str()})
		}
	}
	if err := d.Err(); err != nil {
		return Response{}, fmt.Errorf("%w: response: %w", errFrame, err)
	}
	return r, nil
}

// decodeError reads the message of an Error frame, after which nothing may follow.
func decodeError(body []byte) (string, error) {
	d := NewDecoder(body)
	text := d.Str()
	if err := d.Done(); err != nil {
		return "", fmt.Errorf("%w: error: %w", errFrame, err)
	}
	return text, nil
}
