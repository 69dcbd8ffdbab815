package middleware

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"

	"connectrpc.com/connect"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

// Stream is a Node that sends checks over one gRPC stream and batches those that
// arrive together, which costs the node least. Safe for concurrent use.
type Stream struct {
	conn   *grpc.ClientConn
	client weirv1.LimiterServiceClient

	mu   sync.Mutex
	link *link // nil until a check needs one
}

// link is one stream of its life.
type link struct {
	waiting []*call
	open    map[uint64]*call // asked and not answered, by number
	wake    chan struct{}
}

type call struct {
	request *weirv1.CheckRequest
	// result is closed without a value if the stream ends first; broken then holds the cause.
	result chan *weirv1.CheckResult
	broken error
	size   int
}

// A message is sent once it holds this much, well within what a node accepts.
const (
	maxMessageChecks = 1000
	maxMessageBytes  = 256 << 10
)

// Close ends the connection. Checks under way fail.
func (s *Stream) Close() error { return s.conn.Close() }

// Check asks the node.
func (s *Stream) Check(ctx context.Context, r *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	encoded, err := proto.Marshal(r)
	if err == nil && len(encoded) > 2*maxMessageBytes {
		err = fmt.Errorf("a check of %d bytes is too large; send hashes of long attributes", len(encoded))
	}
	if err != nil { // sending it would end the stream for every caller
		return nil, connect.NewError(connect.CodeInvalidArgument, err)
	}
	for again := r.GetRequestId() != ""; ; again = false {
		c := &call{request: r, result: make(chan *weirv1.CheckResult, 1), size: len(encoded)}
		s.add(c) //nolint:contextcheck // the stream is everybody's, and outlives the check
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case result := <-c.result:
			switch {
			case result == nil && again:
			case result == nil:
				return nil, fmt.Errorf("the connection to the rate limiter broke: %w", fromGRPC(c.broken))
			case result.GetError() != "":
				return nil, connect.NewError(connect.Code(result.GetCode()), errors.New(result.GetError()))
			default:
				return result.GetResponse(), nil
			}
		}
	}
}

func (s *Stream) add(c *call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.link == nil {
		s.link = &link{open: map[uint64]*call{}, wake: make(chan struct{}, 1)}
		go s.run(s.link)
	}
	s.link.waiting = append(s.link.waiting, c)
	select {
	case s.link.wake <- struct{}{}:
	default:
	}
}

// run sends what waits, as one message whatever came while the last one was on its way.
func (s *Stream) run(l *link) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	stream, err := s.client.CheckStream(ctx)
	if err != nil {
		s.leave(l, err)
		return
	}
	go func() {
		s.receive(stream, l)
		cancel()
	}()
	for number := uint64(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-l.wake:
		}
		runtime.Gosched() // who is about to ask comes along
		s.mu.Lock()
		calls := l.waiting
		for _, c := range calls {
			l.open[number] = c
			number++
		}
		l.waiting = make([]*call, 0, len(calls))
		s.mu.Unlock()
		send(stream, calls)
	}
}

type checkStream = grpc.BidiStreamingClient[weirv1.CheckBatchRequest, weirv1.CheckBatchResponse]

func send(stream checkStream, calls []*call) {
	var checks []*weirv1.CheckRequest
	size := 0
	for i, c := range calls {
		checks, size = append(checks, c.request), size+c.size
		if i == len(calls)-1 || len(checks) == maxMessageChecks || size >= maxMessageBytes {
			_ = stream.Send(&weirv1.CheckBatchRequest{Checks: checks}) // Recv reports the error
			checks, size = nil, 0
		}
	}
}

func (s *Stream) receive(stream checkStream, l *link) {
	for {
		m, err := stream.Recv()
		if err != nil {
			s.leave(l, err)
			return
		}
		s.mu.Lock()
		if len(m.GetResults()) == 0 && s.link == l {
			s.link = nil // the node stops: new checks find another
		}
		for _, r := range m.GetResults() {
			if c := l.open[r.GetCheck()]; c != nil {
				delete(l.open, r.GetCheck())
				c.result <- r
			}
		}
		s.mu.Unlock()
	}
}

// leave fails what was under way on a stream that ended.
func (s *Stream) leave(l *link, cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.link == l {
		s.link = nil
	}
	for _, c := range l.waiting {
		c.fail(cause)
	}
	for _, c := range l.open {
		c.fail(cause)
	}
}

func (c *call) fail(cause error) {
	c.broken = cause
	close(c.result)
}
