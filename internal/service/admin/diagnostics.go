package admin

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// maxDiagnosticsBytes limits the size of a part after decompression.
const maxDiagnosticsBytes = 256 << 20

// Diagnostics returns one of a node's files for a bug report. A profile delays the client's other requests to the node.
func (c *NodeClient) Diagnostics(ctx context.Context, node Broker, q wire.DiagnosticsQuery) ([]byte, error) {
	var answer wire.Diagnostics
	question := nodeQuery{tag: wire.DiagnosticsTag, value: q, takes: time.Duration(q.Seconds) * time.Second, needs: "Alter"}
	if err := c.queryNode(ctx, node, question, &answer); err != nil {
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

// nodeQuery is a command in a DescribeLogDirs request. The error code of that API tells a denial from an older node.
type nodeQuery struct {
	tag   uint32
	value any
	takes time.Duration // how much longer than usual the node takes to answer
	needs string        // the permission on the cluster
}

// slowQuery is a kmsg.TimeoutRequest, for whose response the client waits longer.
type slowQuery struct {
	*kmsg.DescribeLogDirsRequest
	millis int32
}

func (r *slowQuery) Timeout() int32          { return r.millis }
func (r *slowQuery) SetTimeout(millis int32) { r.millis = millis }

// queryNode decodes a node's answer, or returns the reason why there is none.
func (c *NodeClient) queryNode(ctx context.Context, node Broker, q nodeQuery, answer any) error {
	if node.Fenced {
		return errors.New("it is down")
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout+q.takes)
	defer cancel()
	request := &slowQuery{disksRequest(), int32(q.takes.Milliseconds())}
	wire.SetTag(&request.UnknownTags, q.tag, q.value)
	raw, err := c.kafka.Broker(int(node.ID)).Request(ctx, request)
	if err != nil {
		return fmt.Errorf("it does not answer: %w", err)
	}
	switch response := raw.(*kmsg.DescribeLogDirsResponse); {
	case response.ErrorCode == kerr.ClusterAuthorizationFailed.Code:
		return withCode(kerr.ClusterAuthorizationFailed, "denied: you need the %s permission on the cluster", q.needs)
	case response.ErrorCode != 0:
		return codeError(response.ErrorCode, nil)
	case !wire.Tag(&response.UnknownTags, q.tag, answer):
		return errors.New("it runs an older version of Gregor, or another broker")
	}
	return nil
}
