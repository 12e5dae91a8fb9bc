package main

import (
	"context"
	"math/rand/v2"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// This file contains the attacks on timed delivery.

const timedTopic, timedPartitions = "timed", 20

func delayedRecords(ctx context.Context, t *target) error {
	if err := t.createTopic(ctx, timedTopic, timedPartitions, config.TimedDelivery, "true"); err != nil {
		return err
	}
	return insist(ctx, t, 4, func(c net.Conn, result func(int16)) error {
		for range 100 { // 12 million records in all: too many for the node to keep their positions in memory
			response, err := call(c, timedBatch(rand.Int32N(timedPartitions), kafka.DeliverAt))
			if err != nil {
				return err
			}
			result(response.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
		}
		<-ctx.Done()
		return nil
	})
}

// timedBatch returns a request with a batch of almost 1 MiB. Each record has the named header, whose value is a random
// time within the next 200 s.
func timedBatch(partition int32, header string) *kmsg.ProduceRequest {
	b, now := record.NewBuilder(record.DefaultBatchOptions()), time.Now().UnixMilli()
	for range 30_000 {
		b.Add(now, nil, nil, record.Header{Key: header, Value: strconv.AppendInt(nil, now+rand.Int64N(200_000), 10)})
	}
	return &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: timedTopic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition,
			Records: b.Build()}}}}}
}

func unreadExpiring(ctx context.Context, t *target) error {
	if err := t.createTopic(ctx, timedTopic, timedPartitions, config.TimedDelivery, "true"); err != nil {
		return err
	}
	c, err := t.dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version, fetch.SessionEpoch, fetch.Topics = 12, -1, []kmsg.FetchRequestTopic{{Topic: timedTopic}}
	for p := range int32(timedPartitions) {
		if _, err := call(c, timedBatch(p, kafka.ExpiresAt)); err != nil {
			return err
		}
		want := kmsg.NewFetchRequestTopicPartition()
		want.Partition, want.PartitionMaxBytes = p, 1<<30
		fetch.Topics[0].Partitions = append(fetch.Topics[0].Partitions, want)
	}
	return t.each(ctx, 200, func(c net.Conn) error {
		for request := frame(fetch); ; {
			if _, err := c.Write(request); err != nil {
				return err
			}
		}
	})
}
