package admin

// This file has the deletions that pass the trash by. Brokers without a trash ignore their tag.

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// DeleteTopicPermanently is like DeleteTopic, but the trash keeps nothing.
func (c *Client) DeleteTopicPermanently(ctx context.Context, topic string) error {
	request := kmsg.NewPtrDeleteTopicsRequest()
	request.TimeoutMillis = int32(c.timeout.Milliseconds())
	request.TopicNames, request.Topics = []string{topic}, []kmsg.DeleteTopicsRequestTopic{{Topic: &topic}}
	wire.SetTag(&request.UnknownTags, wire.PermanentTag, true)
	response, err := request.RequestWith(ctx, c.kafka)
	if err == nil && len(response.Topics) != 1 {
		err = errors.New("the broker's response does not contain the topic")
	}
	if err == nil {
		err = codeError(response.Topics[0].ErrorCode, response.Topics[0].ErrorMessage)
	}
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return c.topicNotFound(ctx, topic)
	}
	if err != nil {
		return fmt.Errorf("delete topic %q: %w", topic, err)
	}
	return nil
}

// trimAttempts is how often TrimPermanently looks for a partition's leader.
const trimAttempts = 10

// TrimPermanently is like Trim, but the trash keeps nothing. It finds the leaders itself, because the Kafka client's own
// routing would split the request by leader, and drop the tag.
func (c *Client) TrimPermanently(ctx context.Context, plan []Trim) ([]Trim, error) {
	done, open := slices.Clone(plan), map[TopicPartition]*Trim{}
	var names []string
	for i, t := range done {
		if t.After > t.Before {
			open[TopicPartition{Topic: t.Topic, Partition: t.Partition}] = &done[i]
			done[i].Error, names = "its leader did not respond", append(names, t.Topic)
		}
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	for attempt := 0; len(open) > 0 && attempt < trimAttempts; attempt++ {
		if attempt > 0 && pause(ctx) != nil {
			break
		}
		topics, err := c.FreshTopics(ctx, names...)
		if err != nil && attempt == 0 {
			return nil, fmt.Errorf("delete records: %w", err)
		}
		for leader, request := range c.permanentTrims(topics, open) { // any order
			if response, err := request.RequestWith(ctx, c.kafka.Broker(int(leader))); err == nil {
				settleTrims(response, open)
			}
		}
	}
	c.explainForbidden(ctx, done)
	return done, nil
}

// permanentTrims returns the request for each leader.
func (c *Client) permanentTrims(topics []Topic, open map[TopicPartition]*Trim) map[int32]*kmsg.DeleteRecordsRequest {
	requests := map[int32]*kmsg.DeleteRecordsRequest{}
	for _, t := range topics {
		for _, p := range t.Partitions {
			trim := open[TopicPartition{Topic: t.Name, Partition: p.Partition}]
			if trim == nil || p.Leader < 0 {
				continue
			}
			request := requests[p.Leader]
			if request == nil {
				request = &kmsg.DeleteRecordsRequest{TimeoutMillis: int32(c.timeout.Milliseconds())}
				wire.SetTag(&request.UnknownTags, wire.PermanentTag, true)
				requests[p.Leader] = request
			}
			if n := len(request.Topics); n == 0 || request.Topics[n-1].Topic != t.Name {
				request.Topics = append(request.Topics, kmsg.DeleteRecordsRequestTopic{Topic: t.Name})
			}
			topic := &request.Topics[len(request.Topics)-1]
			topic.Partitions = append(topic.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: p.Partition, Offset: trim.After})
		}
	}
	return requests
}

// settleTrims notes the outcomes in a response. The trims that are worth another attempt stay open.
func settleTrims(response *kmsg.DeleteRecordsResponse, open map[TopicPartition]*Trim) {
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			partition, err := TopicPartition{Topic: t.Topic, Partition: p.Partition}, codeError(p.ErrorCode, nil)
			trim := open[partition]
			switch {
			case trim == nil:
			case err == nil:
				trim.After, trim.Error = p.LowWatermark, ""
			default:
				trim.fail(err)
			}
			if !kerr.IsRetriable(err) {
				delete(open, partition)
			}
		}
	}
}
