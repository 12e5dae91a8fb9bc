// Command workqueue is a work queue with retries and dead letters, built on a share group. Eight workers send emails
// that are queued in a single partition. See README.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/examples/internal/demo"
)

const (
	group       = "mailers"
	jobs        = "emails"
	deadLetters = "dlq.emails"
	workers     = 8
)

var topics = []demo.Topic{
	{Name: jobs, Partitions: 1},
	{Name: deadLetters, Partitions: 1, Configs: map[string]string{"errors.deadletterqueue.group.enable": "true"}},
}

// groupConfigs are the queue's rules. The broker applies them, so the workers need no code for retries.
var groupConfigs = [][2]string{
	{"share.auto.offset.reset", "earliest"},
	{"share.delivery.count.limit", "3"},
	{"share.redelivery.delay.ms", "200"}, // only Gregor has this config
	{"errors.deadletterqueue.topic.name", deadLetters},
	{"errors.deadletterqueue.copy.record.enable", "true"},
}

func main() {
	demo.Main("A work queue with retries and dead letters.", topics, func(ctx context.Context, s *demo.Demo) error {
		q := &queue{Demo: s}
		return q.run(ctx, func(ctx context.Context, client *kgo.Client) error {
			shown := time.Now()
			return s.Repeat(ctx, func(n int) error {
				if time.Since(shown) >= 2*time.Second {
					shown = time.Now()
					s.Printf("%d queued, %d sent, %d retries, %d dead letters", n, q.sent.Load(), q.retries.Load(),
						q.dead.Load())
				}
				client.Produce(ctx, &kgo.Record{Topic: jobs, Value: []byte(address(n))}, nil)
				return nil
			})
		})
	})
}

// queue counts what the workers have done.
type queue struct {
	*demo.Demo
	sent, retries, dead atomic.Int64
}

// run configures the group, and then runs the producer, the workers and a reader of the dead letters.
func (q *queue) run(ctx context.Context, produce func(context.Context, *kgo.Client) error) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(q.Brokers...), kgo.ConsumeTopics(deadLetters))
	if err != nil {
		return err
	}
	defer client.Close()
	if err := configure(ctx, client); err != nil {
		return fmt.Errorf("configure group %s: %w", group, err)
	}
	all := []func(context.Context) error{
		func(ctx context.Context) error { return produce(ctx, client) },
		func(ctx context.Context) error { return q.showDeadLetters(ctx, client) },
	}
	for range workers {
		all = append(all, q.work)
	}
	return q.RunAll(ctx, all...)
}

// work is one worker. It tells the broker the outcome of each record.
func (q *queue) work(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(q.Brokers...), kgo.ShareGroup(group), kgo.ConsumeTopics(jobs),
		kgo.ShareMaxRecords(10), kgo.ShareMaxRecordsStrict(), kgo.FetchMaxWait(100*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.DeliveryCount() > 1 {
				q.retries.Add(1)
			}
			switch err := send(string(r.Value), r.DeliveryCount()); {
			case err == nil:
				q.sent.Add(1)
				r.Ack(kgo.AckAccept)
			case errors.Is(err, errInvalidAddress):
				r.Ack(kgo.AckReject) // a retry would not help
			default:
				r.Ack(kgo.AckRelease) // retry later, possibly on another worker
			}
		})
	}
}

func (q *queue) showDeadLetters(ctx context.Context, client *kgo.Client) error {
	for {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(r *kgo.Record) {
			headers := map[string][]byte{}
			for _, h := range r.Headers {
				headers[h.Key] = h.Value
			}
			q.Printf("dead letter %s, delivery %s: %s", r.Value, headers["__dlq.errors.delivery.count"],
				headers["__dlq.errors.message"])
			q.dead.Add(1)
		})
	}
}

// configure sets the group's configs, as "gregor config set --group" does.
func configure(ctx context.Context, client *kgo.Client) error {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: group}
	for _, c := range groupConfigs {
		resource.Configs = append(resource.Configs,
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: c[0], Value: &c[1]})
	}
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}

// address returns the recipient of the nth email. Some addresses cause errors.
func address(n int) string {
	switch {
	case n%1000 == 100:
		return fmt.Sprintf("user%d", n)
	case n%1000 == 200:
		return fmt.Sprintf("user%d@down.example", n)
	case n%10 == 5:
		return fmt.Sprintf("user%d@busy.example", n)
	}
	return fmt.Sprintf("user%d@good.example", n)
}

var errInvalidAddress = errors.New("invalid address")

// send simulates the real work. A busy server fails the first attempt and accepts the second.
func send(to string, attempt int32) error {
	time.Sleep(10 * time.Millisecond)
	switch _, server, ok := strings.Cut(to, "@"); {
	case !ok:
		return errInvalidAddress
	case server == "down.example", server == "busy.example" && attempt == 1:
		return fmt.Errorf("%s does not respond", server)
	}
	return nil
}
