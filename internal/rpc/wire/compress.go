package wire

import "connectrpc.com/connect"

// compressBatchFrom is the size of about five usage records, which differ in little more than their keys.
const compressBatchFrom = 1 << 10

// CompressBatches is the option of a client whose batches travel between regions.
func CompressBatches() connect.ClientOption {
	return connect.WithClientOptions(connect.WithSendGzip(), connect.WithCompressMinBytes(compressBatchFrom))
}

// CompressBatchReplies is the option of the handler that answers them.
func CompressBatchReplies() connect.HandlerOption {
	return connect.WithCompressMinBytes(compressBatchFrom)
}
