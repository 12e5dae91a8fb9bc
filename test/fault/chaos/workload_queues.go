package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// Two share groups process queueTopic. Only orderedGroup keeps the records of each key in order.
	queueTopic                = "chaos-queue"
	plainGroup, orderedGroup  = "chaos-workers", "chaos-ordered-workers"
	letterTopic               = "dlq.chaos"
	queuePartitions           = 2
	queueKeys, deliveryLimit  = 32, 5
	workersPerGroup, jobPause = 3, 20 * time.Millisecond
)

// configureQueues sets the configs of the share groups.
func configureQueues(ctx context.Context, client *kgo.Client) error {
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	for _, group := range []string{plainGroup, orderedGroup, timedGroup} {
		resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
			ResourceName: group}
		for name, value := range map[string]any{
			"share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": 15_000,
			"share.delivery.count.limit": deliveryLimit, "share.key.ordering.enable": group == orderedGroup,
			"errors.deadletterqueue.topic.name": letterTopic, "share.redelivery.delay.max.ms": 4000,
		} {
			resource.Configs = append(resource.Configs,
				kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: new(fmt.Sprint(value))})
		}
		request.Resources = append(request.Resources, resource)
	}
	response, err := request.RequestWith(ctx, client)
	for i := 0; err == nil && i < len(response.Resources); i++ {
		err = kerr.ErrorForCode(response.Resources[i].ErrorCode)
	}
	return err
}

// runQueues starts a producer of jobs, and the workers of both share groups. Each worker is replaced after 10 to 40 s.
func (w *workload) runQueues(producing, consuming context.Context, seed uint64) {
	w.producing.Go(func() {
		if err := w.produceJobs(producing); err != nil {
			w.errors.add("job producer", err)
		}
	})
	for n := range 2 * workersPerGroup {
		w.consuming.Go(func() {
			random, group := rand.New(rand.NewPCG(seed, uint64(30+n))), []string{plainGroup, orderedGroup}[n%2]
			for i := 0; consuming.Err() == nil; i++ {
				ctx, cancel := context.WithTimeout(consuming, time.Duration(10+random.IntN(30))*time.Second)
				if err := w.work(ctx, group, fmt.Sprintf("worker-%d.%d", n, i), random); err != nil {
					w.errors.add("worker", err)
				}
				cancel()
			}
		})
	}
}

// produceJobs writes jobs until ctx is done. It ignores the results, because other workloads already check that
// acknowledged records reach the log.
func (w *workload) produceJobs(ctx context.Context) error {
	client, err := w.newClient("job-producer", kgo.AlwaysRetryEOF(), kgo.ProduceRequestTimeout(5*time.Second))
	if err != nil {
		return err
	}
	defer client.Close()
	for n := 0; ctx.Err() == nil; n++ {
		client.TryProduce(ctx, &kgo.Record{Topic: queueTopic, Key: fmt.Append(nil, n%queueKeys)}, nil)
		time.Sleep(jobPause)
	}
	return nil
}

// work processes jobs until ctx is done. It accepts most of them, and releases or rejects some. It waits for the
// outcome of each poll's acknowledgements, so that the history says which of them the cluster has confirmed.
func (w *workload) work(ctx context.Context, group, name string, random *rand.Rand) error {
	var failures int // guarded by the history's lock
	client, err := w.newClient(name, kgo.ShareGroup(group), kgo.ConsumeTopics(queueTopic), kgo.ShareMaxRecords(20),
		kgo.ShareMaxRecordsStrict(), kgo.FetchMaxWait(500*time.Millisecond),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if err := results.Error(); err != nil {
				w.history.locked(func() { failures++ })
				w.errors.add("worker", err)
			}
		}))
	if err != nil {
		return err
	}
	defer client.Close()
	for ctx.Err() == nil {
		asked := w.history.now()
		records := client.PollFetches(ctx).Records()
		deliveries := make([]*delivery, len(records))
		for i, r := range records {
			deliveries[i] = &delivery{Group: group, Worker: name, Job: job{r.Partition, r.Offset}, Key: string(r.Key),
				Count: r.DeliveryCount(), Asked: asked, At: w.history.now(), Answer: answerFor(r, random)}
		}
		w.history.locked(func() { w.history.Deliveries, failures = append(w.history.Deliveries, deliveries...), 0 })
		for i, r := range records {
			r.Ack(deliveries[i].Answer)
		}
		flushing, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		err := client.FlushAcks(flushing)
		if cancel(); err != nil {
			return err
		}
		w.history.locked(func() {
			for _, d := range deliveries {
				if failures == 0 {
					d.Confirmed = w.history.now()
				}
			}
		})
	}
	return nil
}

// answerFor chooses a worker's acknowledgement. One job in 200 always fails, and so reaches the delivery limit.
func answerFor(r *kgo.Record, random *rand.Rand) kgo.AckStatus {
	switch n := random.IntN(100); {
	case r.Offset%200 == 7 || n < 10:
		return kgo.AckRelease
	case n < 12:
		return kgo.AckReject
	}
	return kgo.AckAccept
}

// readQueues adds the dead letters and the queue topic's end offsets to the history. It waits until both groups have
// finished all jobs, and all reminders (the delayed or expiring records in timedTopic) have reached their readers.
func (w *workload) readQueues(ctx context.Context) error {
	client, err := w.newClient("letter-reader", fromStart(letterTopic, 1), kgo.FetchMaxWait(500*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		ends, err := kadm.NewClient(client).ListEndOffsets(ctx, queueTopic)
		if err = errors.Join(err, ends.Error()); err != nil {
			return fmt.Errorf("list the end offsets of %s: %w", queueTopic, err)
		}
		polling, cancel := context.WithTimeout(ctx, time.Second)
		letters := client.PollFetches(polling).Records()
		cancel()
		var open []string
		w.history.locked(func() {
			ends.Each(func(o kadm.ListedOffset) { w.history.QueueEnds[o.Partition] = o.Offset })
			for _, r := range letters {
				w.history.Letters = append(w.history.Letters, parseLetter(r))
			}
			open = append(w.history.unfinishedJobs(), w.history.missingReminders()...)
		})
		if len(open) == 0 {
			return nil
		} else if ctx.Err() != nil {
			return fmt.Errorf("%d jobs or reminders are not finished, such as: %s", len(open), open[0])
		}
	}
}

func parseLetter(r *kgo.Record) (l groupJob) {
	for _, h := range r.Headers {
		switch h.Key { // if a header does not parse, the job appears to have no dead letter
		case "__dlq.errors.group":
			l.Group = string(h.Value)
		case "__dlq.errors.partition":
			_, _ = fmt.Sscan(string(h.Value), &l.Partition)
		case "__dlq.errors.offset":
			_, _ = fmt.Sscan(string(h.Value), &l.Offset)
		}
	}
	return l
}
