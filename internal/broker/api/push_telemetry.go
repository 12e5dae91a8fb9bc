package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// handlePushTelemetry stores a client's metrics (KIP-714).
func handlePushTelemetry(a *API, r *request) {
	r.reply(&kmsg.PushTelemetryResponse{ErrorCode: a.pushTelemetry(r, r.body.(*kmsg.PushTelemetryRequest)).Code()})
}

func (a *API) pushTelemetry(r *request, req *kmsg.PushTelemetryRequest) kafka.ErrorCode {
	state, now := &r.session.telemetry, a.Runtime.Now()
	reserved := req.ClientInstanceID == [16]byte{} || req.ClientInstanceID == [16]byte{15: 1}
	if reserved || req.ClientInstanceID == state.terminated {
		return kafka.InvalidRequest
	}
	client, plan := r.telemetryPlan(req.ClientInstanceID)
	// Only the first terminating push on a connection is exempt from the rate limit.
	exempt := req.Terminating && state.terminated == [16]byte{}
	// A wait longer than one push interval means that the clock was set back. In that case, accept the push.
	if wait := state.nextPush.Sub(now); !exempt && wait > 0 && wait <= plan.Interval {
		return kafka.ThrottlingQuotaExceeded
	}
	if req.Terminating {
		state.terminated = req.ClientInstanceID
	}
	switch {
	case req.SubscriptionID != plan.ID:
		return kafka.UnknownSubscriptionID
	case req.CompressionType != 0:
		return kafka.UnsupportedCompressionType
	case len(req.Metrics) > int(a.maxTelemetry()):
		return kafka.TelemetryTooLarge
	}
	// The errors above do not count against the rate limit, so the client may fetch its subscription and push again
	// immediately.
	state.nextPush = now.Add(plan.Interval / 2) // only half the interval, because a client's timer may fire early
	if a.Telemetry.Push(client, &plan, req.Metrics, now) != nil {
		return kafka.InvalidRecord
	}
	return kafka.None
}
