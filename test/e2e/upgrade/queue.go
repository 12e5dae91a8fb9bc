package main

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/harness"
)

const (
	jobTopic, shareGroup = "jobs", "workers"
	workers              = 2
	// Workers release each retriedEvery-th job once, and reject each rejectedEvery-th. Meanwhile, the nodes differ in what they do then.
	retriedEvery, rejectedEvery = 20, 101
)

// queue is a share group with default configs. It must finish each job, and keep dead letters once it is upgraded.
type queue struct {
	client               *kgo.Client
	stopJobs, stopWork   context.CancelFunc
	producing, consuming sync.WaitGroup

	mu       sync.Mutex
	sent     int
	finished map[int]bool
	failure  error
}

func startQueue(ctx context.Context, addresses []string) (*queue, error) {
	client, err := kgo.NewClient(kgo.AlwaysRetryEOF(), kgo.SeedBrokers(addresses...), kgo.DefaultProduceTopic(jobTopic),
		kgo.MetadataMinAge(20*time.Millisecond))
	if err != nil {
		return nil, err
	}
	admin, start := kadm.NewClient(client), kadm.Offsets{}
	if _, err := admin.CreateTopic(ctx, nodeCount, nodeCount, nil, jobTopic); err != nil {
		return nil, err
	}
	for partition := range int32(nodeCount) {
		start.AddOffset(jobTopic, partition, 0, -1)
	}
	err = harness.Await(ctx, time.Minute, func() error {
		answers, err := admin.AlterShareGroupOffsets(ctx, shareGroup, start)
		for partition := int32(0); err == nil && partition < nodeCount; partition++ {
			err = answers[jobTopic][partition]
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("create the share group: %w", err)
	}
	q := &queue{client: client, finished: map[int]bool{}}
	var producing, consuming context.Context
	producing, q.stopJobs = context.WithCancel(ctx)
	consuming, q.stopWork = context.WithCancel(ctx)
	q.producing.Go(func() { q.produce(producing) })
	for range workers {
		worker, err := kgo.NewClient(kgo.SeedBrokers(addresses...), kgo.ShareGroup(shareGroup), kgo.ConsumeTopics(jobTopic))
		if err != nil {
			return nil, err
		}
		q.consuming.Go(func() { q.work(consuming, worker) })
	}
	return q, nil
}

func (q *queue) produce(ctx context.Context) {
	for number := 1; ctx.Err() == nil; number++ {
		text := strconv.Itoa(number)
		q.client.Produce(context.Background(), kgo.KeyStringRecord(text, text), func(_ *kgo.Record, err error) {
			q.mu.Lock()
			defer q.mu.Unlock()
			if q.sent++; err != nil {
				q.failure = fmt.Errorf("job %d: %w", number, err)
			}
		})
		time.Sleep(interval)
	}
}

// work ignores the errors of fetches, because a share session ends with its node.
func (q *queue) work(ctx context.Context, client *kgo.Client) {
	defer client.Close()
	for ctx.Err() == nil {
		for job := range client.PollFetches(ctx).RecordsAll() {
			number, _ := strconv.Atoi(string(job.Value)) // the job of awaitLetter is 0
			switch {
			case number%rejectedEvery == 0:
				job.Ack(kgo.AckReject)
			case number%retriedEvery == 0 && job.DeliveryCount() == 1:
				job.Ack(kgo.AckRelease)
				continue
			default:
				job.Ack(kgo.AckAccept)
			}
			q.mu.Lock()
			q.finished[number] = true
			q.mu.Unlock()
		}
	}
}

func (q *queue) progress() string {
	q.mu.Lock()
	defer q.mu.Unlock()
	return fmt.Sprintf("%d of %d jobs finished", len(q.finished), q.sent)
}

// finish waits until the group has finished all jobs.
func (q *queue) finish(ctx context.Context) error {
	defer q.client.Close()
	defer q.consuming.Wait()
	defer q.stopWork()
	q.stopJobs()
	q.producing.Wait()
	if err := q.client.Flush(ctx); err != nil {
		return err
	}
	q.mu.Lock()
	jobs, failure := q.sent, q.failure
	q.mu.Unlock()
	if failure != nil {
		return failure
	}
	return harness.Await(ctx, 2*time.Minute, func() error { return q.checkFinished(ctx, jobs) })
}

func (q *queue) checkFinished(ctx context.Context, jobs int) error {
	q.mu.Lock()
	finished := len(q.finished)
	q.mu.Unlock()
	if finished < jobs {
		return fmt.Errorf("the share group has finished %d of %d jobs", finished, jobs)
	}
	groups, err := kadm.NewClient(q.client).DescribeShareGroupOffsets(ctx, shareGroup)
	if err != nil {
		return err
	}
	done := int64(0)
	for _, p := range groups[shareGroup].Offsets[jobTopic] { // any order
		done += p.StartOffset
	}
	if done != int64(jobs) {
		return fmt.Errorf("the share group's start offsets cover %d of %d jobs", done, jobs)
	}
	return nil
}

// awaitLetter adds a job that the group rejects, and waits for its dead letter. Version 0.9 keeps none by default.
func (q *queue) awaitLetter(ctx context.Context) error {
	job, err := q.client.ProduceSync(ctx, kgo.StringRecord("0")).First()
	if err != nil {
		return err
	}
	q.mu.Lock()
	q.sent++
	q.mu.Unlock()
	q.client.AddConsumeTopics(kafka.OwnLetterTopic(shareGroup))
	for ctx.Err() == nil {
		for letter := range q.client.PollFetches(ctx).RecordsAll() {
			headers := map[string]string{}
			for _, h := range letter.Headers {
				headers[h.Key] = string(h.Value)
			}
			if headers[kafka.DeadLetterPartition] == fmt.Sprint(job.Partition) && headers[kafka.DeadLetterOffset] == fmt.Sprint(job.Offset) {
				return nil
			}
		}
	}
	return fmt.Errorf("the rejected job has no dead letter: %w", ctx.Err())
}
