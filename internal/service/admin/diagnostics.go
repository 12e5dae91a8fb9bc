package admin

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// maxDiagnosticsBytes limits the size of a part after decompression.
const maxDiagnosticsBytes = 256 << 20

// Diagnostics returns one of a node's files for a bug report. A profile delays the client's other requests to the node.
func (c *NodeClient) Diagnostics(ctx context.Context, node Broker, q wire.DiagnosticsQuery) ([]byte, error) {
	answer, err := queryNode(ctx, c, node, diagnosticsCommand, q)
	if err != nil {
		return nil, err
	}
	if answer.Error != "" {
		return nil, RefusedError(answer.Error)
	}
	r, err := gzip.NewReader(bytes.NewReader(answer.Gzip))
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.LimitReader(r, maxDiagnosticsBytes+1))
	if len(data) > maxDiagnosticsBytes {
		return nil, fmt.Errorf("it exceeds %d bytes", maxDiagnosticsBytes)
	}
	return data, err
}
