package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// pushTelemetry pushes metrics payloads (KIP-714) of the largest allowed size, with a new client instance id each time.
// It tries to evade the rate limit with new subscription requests, with terminating pushes, and with new connections.
func pushTelemetry(ctx context.Context, t *target) error {
	c, err := t.dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := call(c, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: "all",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "metrics", Value: kmsg.StringPtr("*")}},
	}}}); err != nil {
		return err
	}
	metrics := manyMetrics()
	return insist(ctx, t, 20, func(c net.Conn, result func(int16)) error {
		for i := range 10 {
			response, err := call(c, kmsg.NewPtrGetTelemetrySubscriptionsRequest())
			if err != nil {
				return err
			}
			plan := response.(*kmsg.GetTelemetrySubscriptionsResponse)
			if response, err = call(c, &kmsg.PushTelemetryRequest{ClientInstanceID: plan.ClientInstanceID,
				SubscriptionID: plan.SubscriptionID, Terminating: i%2 == 1, Metrics: metrics}); err != nil {
				return err
			}
			result(response.(*kmsg.PushTelemetryResponse).ErrorCode)
		}
		return nil
	})
}

// manyMetrics returns an OpenTelemetry message of almost 1 MiB, whose data points each have 200 empty attributes.
func manyMetrics() []byte {
	field := func(number byte, content []byte) []byte {
		return append(binary.AppendUvarint([]byte{number<<3 | 2}, uint64(len(content))), content...)
	}
	point := field(1, bytes.Repeat(field(7, nil), 200))
	var metrics []byte
	for i := 0; len(metrics) < 1_000_000; i++ {
		name := field(1, []byte{'a' + byte(i%26), 'a' + byte(i/26%26), 'a' + byte(i/676)})
		metrics = append(metrics, field(2, append(name, field(5, point)...))...)
	}
	return field(1, field(2, metrics))
}

// listedResources creates client metrics subscriptions, and then lists them with requests that repeat the resource type
// a million times.
func listedResources(ctx context.Context, t *target) error {
	subscribe := new(kmsg.IncrementalAlterConfigsRequest)
	for i := range 500 {
		subscribe.Resources = append(subscribe.Resources, kmsg.IncrementalAlterConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: fmt.Sprintf("%0200d", i),
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "metrics", Value: new("*")}}})
	}
	types := slices.Repeat([]int8{int8(kmsg.ConfigResourceTypeClientMetrics)}, 1_000_000)
	return cycle(ctx, t, 10, subscribe, &kmsg.ListConfigResourcesRequest{Version: 1},
		&kmsg.ListConfigResourcesRequest{Version: 1, ResourceTypes: types},
		kmsg.NewPtrGetTelemetrySubscriptionsRequest())
}
