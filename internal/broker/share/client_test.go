package share_test

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
)

// These tests use a real client. The scripted scenarios, which need a simulated clock, are in package node.

func newClient(t *testing.T, seeds []string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(seeds...))...)
	must(t, err)
	t.Cleanup(c.Close)
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startQueue starts three brokers, and fills topic t with numbered records that have ten different keys.
func startQueue(t *testing.T, records int, ordered bool) (seeds []string, admin *kadm.Client) {
	seeds = gregortest.StartCluster(t, 3, gregortest.With("share.coordinator.state.topic.num.partitions", "3")).Seeds()
	c := newClient(t, seeds, kgo.DefaultProduceTopic("t"), kgo.ProducerBatchMaxBytes(1024))
	admin = kadm.NewClient(c)
	_, err := admin.CreateTopic(t.Context(), 2, 3, nil, "t")
	must(t, err)
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: kmsg.StringPtr("earliest")},
			{Name: "share.key.ordering.enable", Value: kmsg.StringPtr(fmt.Sprint(ordered))}}}}}
	_, err = req.RequestWith(t.Context(), c)
	must(t, err)
	var all []*kgo.Record
	for i := range records {
		all = append(all, kgo.KeyStringRecord(strconv.Itoa(i%10), strconv.Itoa(i)))
	}
	must(t, c.ProduceSync(t.Context(), all...).FirstErr())
	return seeds, admin
}

// consume runs four members until they have accepted the given number of records. Calls to handle do not overlap.
func consume(t *testing.T, seeds []string, records int, handle func(n int, r *kgo.Record) kgo.AckStatus) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var mu sync.Mutex
	var members sync.WaitGroup
	for range 4 {
		c := newClient(t, seeds, kgo.ShareGroup("g"), kgo.ConsumeTopics("t"), kgo.ShareMaxRecords(20),
			kgo.ShareMaxRecordsStrict(),
			kgo.FetchMaxWait(50*time.Millisecond))
		members.Go(func() {
			defer c.Close()
			for ctx.Err() == nil {
				c.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
					mu.Lock()
					defer mu.Unlock()
					n, _ := strconv.Atoi(string(r.Value))
					status := handle(n, r)
					if r.Ack(status); status == kgo.AckAccept {
						records--
					}
					if records == 0 {
						cancel()
					}
				})
			}
		})
	}
	if members.Wait(); records != 0 {
		t.Fatalf("%d records are missing", records)
	}
}

func TestFranzGoReceivesEachRecordUntilItIsAccepted(t *testing.T) {
	t.Parallel()
	const records = 2000
	seeds, admin := startQueue(t, records, false)
	deliveries := make([]int32, records)
	consume(t, seeds, records, func(n int, r *kgo.Record) kgo.AckStatus {
		if deliveries[n]++; r.DeliveryCount() != deliveries[n] || deliveries[n] > int32(n%3)+1 {
			t.Errorf("delivery %d of record %d has count %d", deliveries[n], n, r.DeliveryCount())
		}
		if deliveries[n] <= int32(n%3) {
			return kgo.AckRelease
		}
		return kgo.AckAccept
	})
	groups, err := admin.DescribeShareGroupOffsets(t.Context(), "g")
	must(t, err)
	done := int64(0)
	for _, p := range groups["g"].Offsets["t"] { // any order
		done += p.StartOffset - p.Lag
	}
	if done != records {
		t.Errorf("the group's offsets are %+v", groups["g"])
	}
}

func TestFranzGoReceivesKeysInOrder(t *testing.T) {
	t.Parallel()
	const records = 200
	seeds, _ := startQueue(t, records, true)
	var accepted [10]int
	consume(t, seeds, records, func(n int, r *kgo.Record) kgo.AckStatus {
		if n/10 != accepted[n%10] {
			t.Errorf("record %d is delivered after %d records with its key", n, accepted[n%10])
		}
		if n%7 == 0 && r.DeliveryCount() == 1 {
			return kgo.AckRelease
		}
		accepted[n%10]++
		return kgo.AckAccept
	})
}
