package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// playTelemetry runs one random sequence of requests, which changes subscriptions to client metrics and pushes metrics
// (KIP-714). It returns the requests up to the first difference, or "".
func (r *runner) playTelemetry(rng *rand.Rand) (trace string) {
	defer r.deleteSubscriptions()
	for range 10 + rng.IntN(20) {
		name, request := chooseTelemetryRequest(rng)
		if r.step(&trace, name, request(r.gregor)+";", request(r.kafka)+";") {
			return trace
		}
	}
	return ""
}

// deleteSubscriptions removes the subscriptions of a sequence from both systems.
func (r *runner) deleteSubscriptions() {
	for _, s := range []*system{r.gregor, r.kafka} {
		_, _ = s.call(&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: "a"},
			{ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: "b"}}})
		s.awaitConfigs()
	}
}

// subscriptionConfigs are valid and invalid settings. The valid push intervals are longer than the time that a sequence
// of requests takes.
var subscriptionConfigs = []string{"metrics=*", "metrics=org.a", "metrics=org.b, org.a", "metrics=", "metrics=*,org.a",
	"interval.ms=60000", "interval.ms=3600000", "interval.ms=99", "interval.ms=3600001", "interval.ms=x",
	"match=client_id=diff.*", "match=client_id=diff", "match=client_id=.*,client_source_address=127.*", "match=",
	"match=client_id", "match=color=red", "match=client_id=(", "color=red"}

func chooseTelemetryRequest(rng *rand.Rand) (name string, request func(*system) string) {
	subscription := []string{"a", "a", "b"}[rng.IntN(3)]
	switch n := rng.IntN(10); {
	case n < 4:
		setting := subscriptionConfigs[rng.IntN(len(subscriptionConfigs))]
		op := kmsg.IncrementalAlterConfigOp(max(0, rng.IntN(10)-6))
		return fmt.Sprint(op, " ", subscription, " ", setting),
			func(s *system) string { return s.alterSubscription(subscription, op, setting) }
	case n < 6:
		return "describe " + subscription, func(s *system) string { return s.describeSubscription(subscription) }
	}
	edits := []struct {
		name string
		edit func(*kmsg.PushTelemetryRequest)
	}{
		{"metrics", func(*kmsg.PushTelemetryRequest) {}},
		{"the last metrics", func(p *kmsg.PushTelemetryRequest) { p.Terminating = true }},
		{"without an instance id", func(p *kmsg.PushTelemetryRequest) { p.ClientInstanceID = [16]byte{} }},
		{"with a reserved instance id", func(p *kmsg.PushTelemetryRequest) { p.ClientInstanceID = [16]byte{15: 1} }},
		{"for another subscription", func(p *kmsg.PushTelemetryRequest) { p.SubscriptionID++ }},
		{"with an unknown codec", func(p *kmsg.PushTelemetryRequest) { p.CompressionType = 9 }},
		{"too much", func(p *kmsg.PushTelemetryRequest) { p.Metrics = make([]byte, 1<<20+1) }},
	}
	first, second := edits[max(0, rng.IntN(len(edits)+4)-4)], edits[rng.IntN(len(edits))]
	return "push " + first.name + ", then " + second.name,
		func(s *system) string { return s.pushTelemetry(first.edit, second.edit) }
}

// awaitConfigs waits until the system has applied all config changes.
func (s *system) awaitConfigs() {
	newState("", 0).refresh(s)
	time.Sleep(20 * time.Millisecond)
}

func (s *system) alterSubscription(name string, op kmsg.IncrementalAlterConfigOp, setting string) string {
	key, value, _ := strings.Cut(setting, "=")
	code := func(r *kmsg.IncrementalAlterConfigsResponse) int16 { return r.Resources[0].ErrorCode }
	resp := retry(s, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Op: op, Value: &value}}}}}, code)
	s.awaitConfigs()
	return kafka.ErrorCode(code(resp)).Error()
}

// describeSubscription returns the configs of a subscription, and the names of all subscriptions.
func (s *system) describeSubscription(name string) string {
	code := func(r *kmsg.DescribeConfigsResponse) int16 { return r.Resources[0].ErrorCode }
	resp := retry(s, &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: name}}}, code)
	parts := []string{kafka.ErrorCode(code(resp)).Error()}
	for _, c := range resp.Resources[0].Configs {
		parts = append(parts, show(&c))
	}
	listed := retry(s, &kmsg.ListConfigResourcesRequest{},
		func(r *kmsg.ListConfigResourcesResponse) int16 { return r.ErrorCode })
	for _, r := range listed.ConfigResources {
		parts = append(parts, r.Name)
	}
	slices.Sort(parts)
	return strings.Join(parts, " ")
}

// pushTelemetry connects as a new client, requests the client's subscription, and pushes metrics once for each edit. It
// stops after the first failed push, because Kafka counts a failed push against the rate limit and Gregor does not. It
// does not compare two other known differences: unlike Kafka, Gregor offers no compression and asks for cumulative
// sums.
func (s *system) pushTelemetry(edits ...func(*kmsg.PushTelemetryRequest)) string {
	s.disconnect()
	plan := retry(s, &kmsg.GetTelemetrySubscriptionsRequest{},
		func(r *kmsg.GetTelemetrySubscriptionsResponse) int16 { return r.ErrorCode })
	text := fmt.Sprintf("%v %q every %d ms, up to %d bytes", kafka.ErrorCode(plan.ErrorCode),
		slices.Sorted(slices.Values(plan.RequestedMetrics)), plan.PushIntervalMillis, plan.TelemetryMaxBytes)
	for _, edit := range edits {
		push := &kmsg.PushTelemetryRequest{ClientInstanceID: plan.ClientInstanceID, SubscriptionID: plan.SubscriptionID,
			Metrics: []byte{0x0a, 0}} // one resource without metrics
		edit(push)
		code := retry(s, push, func(r *kmsg.PushTelemetryResponse) int16 { return r.ErrorCode }).ErrorCode
		if text += fmt.Sprint(", ", kafka.ErrorCode(code)); code != 0 {
			break
		}
	}
	return text
}
