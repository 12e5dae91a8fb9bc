package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/test/bench/payload"
)

// shareGroup measures the throughput of a share group whose workers read one partition. If flush is set, a worker waits
// until the broker has stored each acknowledgement.
func (b builder) shareGroup(name string, records float64, flush bool) workload {
	const workers, size = 10, 1024
	n, how := b.scaled(records), "and the client sends the acknowledgements with its next request"
	title := fmt.Sprintf("%d workers share one partition", workers)
	if flush {
		title += ", and wait for each acknowledgement"
		how = "and waits for the broker's confirmation"
	}
	return workload{name: name, title: title, columns: []string{"records_per_s", "cpu_us_per_record"},
		what: fmt.Sprintf("franz-go, %d members of a share group read %d records of %d bytes from one partition. Each "+
			"accepts its records one by one, %s.", workers, n, size, how),
		prepare: func(r *cluster) error { return fillQueue(r, n, size) },
		run: func(r *cluster, _ time.Duration) (figures, error) {
			return work(r, r.newName("workers"), workers, n, flush)
		}}
}

// fillQueue writes records in batches of 16 KiB, which is the default of Java's producer.
func fillQueue(r *cluster, n, size int) error {
	r.input = r.newName("queue")
	if err := r.createTopic(r.input, topicSpec{partitions: 1}); err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(r.addr()), kgo.DefaultProduceTopic(r.input),
		kgo.ProducerBatchMaxBytes(16<<10), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer client.Close()
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Value: payload.Random(size)}
	}
	return client.ProduceSync(context.Background(), records...).FirstErr()
}

// work has a new share group consume and accept n records. The measurement starts only when every worker has received a
// record, because with Apache Kafka a member does not get its partitions until a later heartbeat.
func work(r *cluster, group string, workers, n int, flush bool) (figures, error) {
	if err := startAtEarliest(r, group); err != nil {
		return nil, err
	}
	ctx, stop := context.WithTimeout(context.Background(), 5*time.Minute)
	defer stop()
	var done, arrived atomic.Int64
	var f figures
	var began time.Time
	var cpu float64
	var all sync.WaitGroup
	ready, errs := make(chan struct{}), make([]error, workers)
	for i := range workers {
		all.Go(func() {
			client, err := kgo.NewClient(kgo.SeedBrokers(r.addr()), kgo.ShareGroup(group), kgo.ConsumeTopics(r.input),
				kgo.ShareMaxRecords(60), kgo.FetchMaxWait(100*time.Millisecond))
			if errs[i] = err; err != nil {
				stop()
				return
			}
			defer client.Close()
			for first := true; ctx.Err() == nil; {
				for _, record := range client.PollFetches(ctx).Records() {
					if first {
						if first = false; arrived.Add(1) == int64(workers) {
							began, cpu = time.Now(), r.cpu()
							close(ready)
						}
						select {
						case <-ready:
						case <-ctx.Done():
							return
						}
					}
					if record.Ack(kgo.AckAccept); flush {
						_ = client.FlushAcks(ctx) // fails only if ctx is done
					}
					if done.Add(1) == int64(n) {
						f = figures{"records_per_s": float64(n) / time.Since(began).Seconds(),
							"cpu_us_per_record": (r.cpu() - cpu) / float64(n) * 1e6}
						stop()
					}
				}
			}
		})
	}
	all.Wait()
	if f == nil {
		return nil, errors.Join(append(errs, fmt.Errorf("%d workers accepted %d of %d records", arrived.Load(), done.Load(), n))...)
	}
	return f, nil
}

func startAtEarliest(r *cluster, group string) error {
	response := kmsg.NewPtrIncrementalAlterConfigsResponse()
	err := call(r.addr(), &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}}, response)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(response.Resources[0].ErrorCode)
}
