package wire

import (
	"compress/gzip"
	"io"

	"connectrpc.com/connect"
)

// compressBatchFrom is the size of about five usage records, which differ in little more than their keys.
const compressBatchFrom = 1 << 10

// CompressBatches is the option of a client whose batches travel between regions.
func CompressBatches() connect.ClientOption {
	return connect.WithClientOptions(connect.WithAcceptCompression("gzip", newUnzipper, newZipper), connect.WithSendGzip(), connect.WithCompressMinBytes(compressBatchFrom))
}

// CompressBatchReplies is the option of the handler that answers them.
func CompressBatchReplies() connect.HandlerOption {
	return connect.WithHandlerOptions(connect.WithCompression("gzip", newUnzipper, newZipper), connect.WithCompressMinBytes(compressBatchFrom))
}

// newZipper takes less than half the time of the default level, during which a core serves no check, for 2 % more bytes.
func newZipper() connect.Compressor {
	zipper, _ := gzip.NewWriterLevel(io.Discard, gzip.BestSpeed) // fails only for an unknown level
	return zipper
}

func newUnzipper() connect.Decompressor { return &gzip.Reader{} }
