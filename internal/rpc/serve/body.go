package serve

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"connectrpc.com/connect"
)

// prefixSize is the flags and the length before each message of gRPC or of a Connect stream.
const prefixSize = 5

// compressedFlag is set in the prefix of a compressed message.
const compressedFlag = 1

// body is a request body whose messages are charged to a budget. It also decompresses them,
// because Connect's decompressors do not know their request. It reads only when the handler
// does, and so after the credentials were checked.
type body struct {
	io.ReadCloser
	bounds Bounds
	budget *budget
	// framed messages have a prefix each. Otherwise the whole body is one message.
	framed, gzipped bool
	// collect hands over only whole messages. Otherwise bytes pass through as the handler reads them.
	collect bool
	// stream is set when the client may send messages for any length of time.
	stream *http.ResponseController

	held   int // bytes of the current message, after decompression
	unread net.Buffers
	err    error // follows unread
}

func (b *body) Read(p []byte) (int, error) {
	if !b.collect && b.err == nil {
		n, err := b.ReadCloser.Read(p)
		if b.err = b.charge(n); b.err == nil {
			return n, err
		}
	}
	if len(b.unread) == 0 && b.err == nil {
		if b.framed {
			b.unread, b.err = b.nextFrame()
		} else if b.unread, _, b.err = b.message(b.ReadCloser, b.gzipped); b.err == nil {
			b.err = io.EOF
		}
	}
	if len(b.unread) == 0 {
		return 0, b.err
	}
	n, _ := b.unread.Read(p) // fails only with the end of this message
	return n, nil
}

func (b *body) nextFrame() (net.Buffers, error) {
	if b.stream != nil {
		b.release()
	}
	prefix := make([]byte, prefixSize)
	if _, err := io.ReadFull(b.ReadCloser, prefix); err != nil {
		return nil, err
	}
	frame := &io.LimitedReader{R: b.ReadCloser, N: int64(binary.BigEndian.Uint32(prefix[1:]))}
	if frame.N > int64(b.bounds.Bytes) {
		return nil, b.bounds.tooLarge()
	}
	gzipped := b.gzipped && prefix[0]&compressedFlag != 0
	if gzipped {
		prefix[0] &^= compressedFlag
	}
	if b.stream != nil && (gzipped || frame.N > smallMessage) { // a stalled message must not keep the budget
		_ = b.stream.SetReadDeadline(time.Now().Add(requestTimeout))
		defer func() { _ = b.stream.SetReadDeadline(time.Time{}) }()
	}
	chunks, size, err := b.message(frame, gzipped)
	if err != nil || frame.N > 0 {
		return nil, cmp.Or(err, io.ErrUnexpectedEOF)
	}
	binary.BigEndian.PutUint32(prefix[1:], uint32(size))
	return append(net.Buffers{prefix}, chunks...), nil
}

var gzipReaders = sync.Pool{New: func() any { return &gzip.Reader{} }}

// message reads r to its end. It collects chunks, so a message that is refused is never copied.
func (b *body) message(r io.Reader, gzipped bool) (chunks net.Buffers, size int, err error) {
	if gzipped {
		z, _ := gzipReaders.Get().(*gzip.Reader)
		defer gzipReaders.Put(z)
		r, err = z, z.Reset(r)
	}
	var room []byte
	for err == nil {
		if len(room) == 0 {
			room = make([]byte, min(max(size, bytes.MinRead), smallMessage/4))
			chunks = append(chunks, room[:0])
		}
		var n int
		n, err = r.Read(room)
		last := &chunks[len(chunks)-1]
		*last, room, size = (*last)[:len(*last)+n], room[n:], size+n
		if err := b.charge(n); err != nil {
			return nil, 0, err
		}
	}
	_, large := errors.AsType[*http.MaxBytesError](err)
	switch {
	case errors.Is(err, io.EOF):
		return chunks, size, nil
	case large:
		err = b.bounds.tooLarge()
	case gzipped:
		err = connect.NewError(connect.CodeInvalidArgument, fmt.Errorf("decompress: %w", err))
	}
	return nil, 0, err
}

func (b *body) charge(n int) error {
	if b.held+n > b.bounds.Bytes {
		return b.bounds.tooLarge()
	}
	if !b.budget.resize(b.held, b.held+n) {
		b.held = 0
		return b.budget.refuse()
	}
	b.held += n
	return nil
}

func (b *body) release() {
	b.budget.resize(b.held, 0)
	b.held = 0
}
