package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// RefusedError is the reason for which the cluster has not carried out a command.
type RefusedError string

func (e RefusedError) Error() string { return string(e) }

// order is a command in a tagged field, which any node accepts.
type order struct {
	tag      uint32
	command  any
	takes    time.Duration // how much longer than usual a node may take to answer
	patience time.Duration
	// watch is called for each outcome that is not final. It returns what keeps the work from advancing, or "".
	watch func(wire.Outcome) string
	// answer receives each outcome as it was sent, for commands whose outcomes have further fields. It may be nil.
	answer *json.RawMessage
}

// control repeats a command until its outcome is final, or until it has not advanced for the duration of patience. It
// returns the last outcome.
func (c *NodeClient) control(ctx context.Context, o order) (wire.Outcome, error) {
	var nodes []Broker
	for working := time.Now(); ; {
		outcome, err := c.askAny(ctx, &nodes, o)
		if err == nil && outcome.Again {
			outcome.Error = cmp.Or(outcome.Error, o.watch(outcome))
		}
		final := err == nil && !outcome.Again
		if outcome.Error != "" {
			err = RefusedError(outcome.Error)
		}
		if err == nil {
			working = time.Now()
		}
		if final || err != nil && time.Since(working) > o.patience {
			return outcome, err
		}
		select {
		case <-ctx.Done():
			return outcome, ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// askAny sends a command to the first node that answers, and drops those before it. It fills an empty list.
func (c *NodeClient) askAny(ctx context.Context, nodes *[]Broker, o order) (outcome wire.Outcome, err error) {
	if len(*nodes) == 0 {
		var cluster Cluster
		cluster, err = c.brokers(ctx)
		*nodes = slices.DeleteFunc(cluster.Brokers, func(b Broker) bool { return b.Fenced })
	}
	for ; len(*nodes) > 0; *nodes = (*nodes)[1:] {
		request := &slowRequest{millis: int32(o.takes.Milliseconds())}
		wire.SetTag(&request.UnknownTags, o.tag, o.command)
		if outcome, err = c.askTagged(ctx, (*nodes)[0].ID, request, o); err == nil {
			return outcome, nil
		}
	}
	return outcome, cmp.Or(err, errors.New("no node is running"))
}

// slowRequest is a kmsg.TimeoutRequest, for whose response the client waits longer.
type slowRequest struct {
	kmsg.AlterReplicaLogDirsRequest
	millis int32
}

func (r *slowRequest) Timeout() int32          { return r.millis }
func (r *slowRequest) SetTimeout(millis int32) { r.millis = millis }

// askTagged sends an AlterReplicaLogDirs request, and returns the outcome under the order's tag of its response.
func (c *NodeClient) askTagged(ctx context.Context, node int32, request kmsg.Request, o order) (outcome wire.Outcome, err error) {
	response, err := c.kafka.Broker(int(node)).Request(ctx, request)
	if err != nil {
		return outcome, err
	}
	tags := &response.(*kmsg.AlterReplicaLogDirsResponse).UnknownTags
	if !wire.Tag(tags, o.tag, &outcome) {
		outcome.Error = "the node has refused the request: it needs a current version of Gregor, and the permission to alter the cluster"
	} else if o.answer != nil {
		wire.Tag(tags, o.tag, o.answer)
	}
	return outcome, nil
}
