package api

import (
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/telemetry"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

// telemetryState is what a connection remembers about its client's telemetry (KIP-714).
type telemetryState struct {
	software, softwareVersion string    // from ApiVersions
	nextPush                  time.Time // pushes before this time are refused
	terminated                [16]byte  // the id of the client instance that has sent its final push
}

// subscriptions caches the parsed client metrics subscriptions.
type subscriptions struct {
	mu      sync.Mutex
	configs []*metadata.Configs // the cache key: these pointers stay the same until a subscription changes
	parsed  []*telemetry.Subscription
}

func (s *subscriptions) in(image *metadata.Image) []*telemetry.Subscription {
	var configs []*metadata.Configs
	image.ConfiguredResources(metadata.ClientMetricsResource, func(_ string, c *metadata.Configs) bool {
		configs = append(configs, c)
		return true
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(configs, s.configs) {
		s.configs, s.parsed = configs, nil
		for _, c := range configs {
			// Skip invalid subscriptions. A newer release may have accepted configs that this one cannot parse.
			if parsed, err := telemetry.NewSubscription(c.All); err == nil {
				s.parsed = append(s.parsed, parsed)
			}
		}
	}
	return s.parsed
}

// telemetryPlan returns the request's client, and what that client has to push.
func (r *request) telemetryPlan(instance [16]byte) (*telemetry.Client, telemetry.Plan) {
	s := r.session
	client := &telemetry.Client{Instance: instance, ID: string(r.header.ClientID), Software: s.telemetry.software,
		SoftwareVersion: s.telemetry.softwareVersion, Address: s.peer.RemoteHost, Port: s.peer.RemotePort}
	return client, telemetry.Subscribe(s.api.subscriptions.in(s.api.Image()), client)
}

// handleGetTelemetrySubscriptions tells a client which metrics to push, and assigns it an instance id if it has none.
// The response lists no compression types, so clients push uncompressed data, and the size limit for a push also bounds
// the cost of decoding it.
func handleGetTelemetrySubscriptions(a *API, r *request) {
	instance := r.body.(*kmsg.GetTelemetrySubscriptionsRequest).ClientInstanceID
	for instance == [16]byte{} {
		binary.BigEndian.PutUint64(instance[:8], a.Runtime.Rand().Uint64())
		binary.BigEndian.PutUint64(instance[8:], a.Runtime.Rand().Uint64())
	}
	_, plan := r.telemetryPlan(instance)
	r.reply(&kmsg.GetTelemetrySubscriptionsResponse{ClientInstanceID: instance, SubscriptionID: plan.ID, RequestedMetrics: plan.Metrics,
		PushIntervalMillis: int32(plan.Interval.Milliseconds()), TelemetryMaxBytes: a.maxTelemetry()})
}

func (a *API) maxTelemetry() int32 { return int32(a.Layers(a.Image(), "").Int("telemetry.max.bytes")) }
