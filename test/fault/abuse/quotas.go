package main

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// quotaChange returns a request entry that sets a producer_byte_rate on a user or client id.
func quotaChange(entityType string, name *string, rate float64) kmsg.AlterClientQuotasRequestEntry {
	return kmsg.AlterClientQuotasRequestEntry{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: entityType, Name: name}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: rate}},
	}
}

// throttledClients sets a low default quota, and then produces with a new long client id in each request.
func throttledClients(ctx context.Context, t *target) error {
	c, err := t.dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := call(c, &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{
		quotaChange("client-id", new("good"), 1e12), quotaChange("client-id", nil, 1)}}); err != nil {
		return err
	}
	request := &kmsg.ProduceRequest{Version: 9, Acks: 1, Topics: []kmsg.ProduceRequestTopic{{Topic: "missing",
		Partitions: []kmsg.ProduceRequestTopicPartition{{Records: make([]byte, 200_000)}}}}}
	var ids, connections atomic.Int64
	return t.each(ctx, 1000, func(c net.Conn) error {
		// One connection in 100 keeps changing its client id. The others keep theirs, so the node throttles them and
		// stops reading from them, which leaves a request in each of their buffers.
		changes := connections.Add(1)%100 == 0
		for id := ids.Add(1); ; {
			if _, err := c.Write(wire.AppendRequest(nil, correlation, fmt.Sprintf("%030000d", id), request)); err != nil {
				return err
			}
			if _, err := receive(c, request); err != nil {
				return err
			}
			if changes {
				id = ids.Add(1)
			}
		}
	})
}

// manyQuotas sets quotas for as many users as possible, all with long names, while other clients list the quotas.
func manyQuotas(ctx context.Context, t *target) error {
	var users atomic.Int64
	go func() {
		_ = t.each(ctx, 2, func(c net.Conn) error {
			request := kmsg.NewPtrAlterClientQuotasRequest()
			for range 500 {
				request.Entries = append(request.Entries, quotaChange("user", new(fmt.Sprint(users.Add(1), strings.Repeat("/", 240))), 1))
			}
			_, err := call(c, request)
			return err
		})
	}()
	return repeat(t, ctx, 10, kmsg.NewPtrDescribeClientQuotasRequest())
}
