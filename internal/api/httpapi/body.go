package httpapi

import (
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/service/request"
)

// Bounds of request bodies, in bytes.
const (
	bodyMax      = model.PayloadBytesMax // LIM-1, LIM-3
	batchBodyMax = queue.BatchBytesMax   // LIM-2
	ackBodyMax   = 64 << 10              // LIM-4
)

// readBody reads a whole body of at most limit bytes; a longer one is rejected
// with over. held may be nil. The caller owns the buffer.
func readBody(r *http.Request, limit int, over *apiError, held *queue.BodyMemory) ([]byte, error) {
	n := r.ContentLength
	switch {
	case n > int64(limit):
		return nil, over
	case n == 0:
		return nil, nil
	}
	buf, err := held.Read(r.Body, n, limit, over)
	if err != nil {
		return nil, bodyError(r, err)
	}
	return buf, nil
}

// bodyError classifies a failed read. A stalled or malformed body is an error of
// the request; a client that disconnected is not.
func bodyError(r *http.Request, err error) error {
	var ref *apiError
	var timeout net.Error
	switch {
	case errors.As(err, &ref), errors.Is(err, model.ErrOverloaded):
		return err
	case errors.As(err, &timeout) && timeout.Timeout(): // first, because net/http also cancels the context then
		return errBodyTimeout
	case r.Context().Err() != nil, errors.Is(err, io.ErrUnexpectedEOF):
		return request.ErrClientGone
	}
	return errBodyUnreadable
}

// coding is a Content-Encoding of a produce.
type coding uint8

const (
	codingNone coding = iota
	codingGzip
	codingZstd
)

func parseCoding(v string) (coding, error) {
	switch v = strings.Trim(v, " \t"); {
	case v == "" || strings.EqualFold(v, "identity"):
		return codingNone, nil
	case strings.EqualFold(v, "gzip"):
		return codingGzip, nil
	case strings.EqualFold(v, "zstd"):
		return codingZstd, nil
	}
	return codingNone, errEncoding
}

// wire is a compressed body on its way to a decoder: it rejects a body that is
// too long as sent, and remembers what went wrong on the network side, which a
// decoder's error may hide.
type wire struct {
	src  io.Reader
	left int64
	err  error // other than io.EOF
}

func (w *wire) Read(p []byte) (int, error) {
	n, err := w.src.Read(p)
	w.left -= int64(n)
	if w.left < 0 {
		err = errBodyTooLarge
	}
	if err != nil && err != io.EOF {
		w.err = err
	}
	return n, err
}

// readCompressed reads a body of at most limit bytes through its decoder. Both sides are bounded;
// what is held in memory, and counted against held, is the decoded one.
func (p *decoders) readCompressed(r *http.Request, enc coding, limit int, over *apiError, held *queue.BodyMemory) ([]byte, error) {
	if r.ContentLength > batchBodyMax {
		return nil, over
	}
	if r.ContentLength == 0 {
		return nil, nil
	}
	w := &wire{src: r.Body, left: batchBodyMax}
	defer func() { w.src = nil }() // a pooled decoder may still hold w
	buf, err := p.decode(w, enc, func(z io.Reader) ([]byte, error) { return held.Read(z, -1, limit, over) })
	var ref *apiError
	switch {
	case err == nil:
		return buf, nil
	case w.err != nil:
		return nil, bodyError(r, w.err)
	case errors.As(err, &ref), errors.Is(err, model.ErrOverloaded):
		return nil, err
	case limit == bodyMax: // a single message need not be JSON
		return nil, request.Invalid("the body does not match its Content-Encoding: " + err.Error())
	}
	return nil, request.InvalidJSON(err.Error())
}

// decoders pools decompressors; their windows are the expensive part.
type decoders struct {
	gzip sync.Pool // *gzip.Reader
	zstd sync.Pool // *zstd.Decoder
}

// readAll reads a decompressor to its end.
type readAll func(io.Reader) ([]byte, error)

func (p *decoders) decode(src io.Reader, enc coding, read readAll) ([]byte, error) {
	if enc == codingGzip {
		return p.gunzip(src, read)
	}
	return p.unzstd(src, read)
}

func (p *decoders) gunzip(src io.Reader, read readAll) ([]byte, error) {
	z, _ := p.gzip.Get().(*gzip.Reader)
	if z == nil {
		z = new(gzip.Reader)
	}
	defer p.gzip.Put(z)
	if err := z.Reset(src); err != nil {
		return nil, err
	}
	return read(z)
}

func (p *decoders) unzstd(src io.Reader, read readAll) ([]byte, error) {
	z, _ := p.zstd.Get().(*zstd.Decoder)
	if z == nil {
		var err error
		// One decoder, no goroutines: a pooled one that is dropped needs no Close.
		z, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
			zstd.WithDecoderMaxWindow(batchBodyMax))
		if err != nil {
			return nil, err
		}
	}
	defer p.zstd.Put(z)
	if err := z.Reset(src); err != nil {
		return nil, err
	}
	return read(z)
}
