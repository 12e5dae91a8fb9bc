package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// The floods in this file load the node's reports of refused and dropped records.

// refusedNames asks for topics that cannot be created, with new names and a new client id in each request.
func refusedNames(ctx context.Context, t *target) error {
	var serial atomic.Int64
	err := t.each(ctx, 4, func(c net.Conn) error {
		for {
			n := serial.Add(1)
			request := &kmsg.MetadataRequest{Version: 9, AllowAutoTopicCreation: true}
			for i := range 200 {
				request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: new(fmt.Sprintf("no name %d %0200d", n, i))})
			}
			if _, err := c.Write(wire.AppendRequest(nil, correlation, fmt.Sprintf("flood%xz", n), request)); err != nil {
				return err
			}
			if _, err := receive(c, request); err != nil {
				return err
			}
		}
	})
	if err != nil {
		return err
	}
	return t.hasCounted("gregor_losses_untracked_total")
}

// falseRetries lets one producer after another write a small batch, and send large ones with the same sequence number.
func falseRetries(ctx context.Context, t *target) error {
	if err := t.createTopic(ctx, "retried", 1); err != nil {
		return err
	}
	const firstProducer = 1 << 40 // above the id of the well-behaved client
	var serial atomic.Int64
	err := t.each(ctx, 8, func(c net.Conn) error {
		options := record.DefaultBatchOptions()
		options.Producer, options.Sequence = kafka.Producer{ID: firstProducer + serial.Add(1)}, 0
		for i := range 200 {
			b := record.NewBuilder(options)
			b.Add(time.Now().UnixMilli(), nil, make([]byte, min(i, 1)*100_000))
			if _, err := call(c, produce("retried", b.Build())); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return t.hasCounted(`gregor_duplicates_compared_total{result="different"}`)
}

// hasCounted returns an error unless a metric is above zero, because the flood then missed its target.
func (t *target) hasCounted(series string) error {
	client := http.Client{Timeout: 10 * time.Second}
	response, err := client.Get("http://" + t.http + "/metrics")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	metrics, err := io.ReadAll(response.Body)
	if err == nil && !regexp.MustCompile("\n"+regexp.QuoteMeta(series)+" [1-9]").Match(metrics) {
		return fmt.Errorf("%w: %s is 0", errNoEffect, series)
	}
	return err
}
