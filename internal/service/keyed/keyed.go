// Package keyed is the client for topics with key.index.enable. It reads the records of one key, and appends to a key
// on the condition that the key has not changed. A key's version is the offset of its last record.
package keyed

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

// None is the version of a key without records.
const None = -1

const (
	// defaultTimeout limits a call whose context has no deadline.
	defaultTimeout = 30 * time.Second
	maxBackoff     = 200 * time.Millisecond
	// newTopicDelay is how long a broker may take to learn of a topic that another broker has just created.
	newTopicDelay = 500 * time.Millisecond
)

// Client is safe for concurrent use, and needs no closing. Keep it as long as its kgo.Client: it remembers leaders and
// producer ids, and concurrent appends share its batches.
type Client struct {
	kafka  *kgo.Client
	routes sync.Map // by topic name: *route
	queues sync.Map // by kafka.TopicPartition: *queue
}

// New returns a Client that sends its requests through client.
func New(client *kgo.Client) *Client { return &Client{kafka: client} }

// route says where a topic's partitions are. It is never changed.
type route struct {
	id      [16]byte
	leaders []int32
}

// route returns what is known of a topic. It asks the cluster the first time, and if refresh is set.
func (c *Client) route(ctx context.Context, topic string, refresh bool) (*route, error) {
	old, known := c.routes.Load(topic)
	if known && !refresh {
		return old.(*route), nil
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics, req.AllowAutoTopicCreation = []kmsg.MetadataRequestTopic{{Topic: &topic}}, false
	resp, err := req.RequestWith(ctx, c.kafka)
	switch {
	case err != nil && known:
		return nil, unanswered(err)
	case err != nil: // more likely a wrong address than a restart
		return nil, err
	case len(resp.Topics) != 1:
		return nil, fmt.Errorf("the broker described %d topics instead of one", len(resp.Topics))
	}
	t := resp.Topics[0]
	switch {
	case t.ErrorCode == kerr.UnknownTopicOrPartition.Code:
		return nil, missingTopic(topic)
	case t.ErrorCode != 0:
		return nil, refusal(t.ErrorCode, "")
	case len(t.Partitions) == 0:
		return nil, kerr.LeaderNotAvailable
	}
	r := &route{t.TopicID, make([]int32, len(t.Partitions))}
	for _, p := range t.Partitions {
		if p.Partition >= 0 && int(p.Partition) < len(r.leaders) {
			r.leaders[p.Partition] = p.Leader
		}
	}
	c.routes.Store(topic, r)
	return r, nil
}

// leader is a partition's leader. Its id is negative if there is none.
type leader struct {
	kafka *kgo.Client
	id    int32
}

func (c *Client) leaderOf(r *route, partition int32) leader {
	return leader{c.kafka, r.leaders[partition]}
}

// Request sends a request once.
func (l leader) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if l.id < 0 {
		return nil, kerr.LeaderNotAvailable
	}
	resp, err := l.kafka.Broker(int(l.id)).Request(ctx, req)
	return resp, unanswered(err)
}

// retry calls try until it succeeds, it fails for good, or ctx ends. Each new attempt gets a fresh route.
func (c *Client) retry(ctx context.Context, topic string, try func(*route) error) error {
	var cause error
	var missing time.Duration
	pauses := backoff.New(time.Millisecond, maxBackoff)
	for {
		pause := pauses.Next()
		r, err := c.route(ctx, topic, cause != nil)
		if err == nil {
			err = try(r)
		}
		if _, is := err.(missingTopic); is {
			missing += pause
		}
		if _, is := err.(noAnswer); !is && !kerr.IsRetriable(err) || missing > newTopicDelay {
			return err
		}
		if ctx.Err() == nil {
			cause = err
		}
		select {
		case <-ctx.Done():
			return gaveUp(ctx, cause)
		case <-c.kafka.Context().Done():
			return kgo.ErrClientClosed
		case <-time.After(pause):
		}
	}
}

// gaveUp returns the error of a context that has ended, with that of the last attempt, if any.
func gaveUp(ctx context.Context, cause error) error {
	if cause == nil || errors.Is(cause, context.Canceled) {
		return ctx.Err()
	}
	return fmt.Errorf("%w: %w", ctx.Err(), cause)
}

func withDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if transfer.IsLimited(ctx) {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, defaultTimeout)
}
