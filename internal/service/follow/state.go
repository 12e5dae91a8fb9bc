package follow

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
)

// State is what the brokers say about a topic's name.
type State struct {
	ID         ID
	Partitions int32         // 0 if the topic does not exist
	Logs       map[int32]Log // lacks the partitions whose leaders did not answer

	led []int32 // the partitions that have a leader
}

// Exists reports whether a topic has the name.
func (s State) Exists() bool { return s.Partitions > 0 }

// Log contains the first offset of a partition, and the offset after its last record.
type Log struct{ Start, End int64 }

func (l Log) contains(next int64) bool { return l.Start <= next && next <= l.End }

const (
	// confirmTimeout is how long a broker may take to object that a topic still exists.
	confirmTimeout = 2 * time.Second
	// retryPause is the time between two attempts to describe a topic.
	retryPause = 200 * time.Millisecond
)

var errChanging = errors.New("the topic is being created or deleted")

// Describe returns the state of a cursor's topic. While the brokers disagree about it, Describe waits until ctx is done.
func Describe(ctx context.Context, client *kgo.Client, c Cursor) (State, error) {
	for {
		s, err := describeOnce(ctx, client, c)
		if err == nil {
			return s, nil
		}
		if errors.Is(err, errChanging) || kerr.IsRetriable(err) {
			select {
			case <-time.After(retryPause):
				continue
			case <-ctx.Done():
			}
		}
		return State{}, fmt.Errorf("describe topic %q: %w", c.Topic, err)
	}
}

func describeOnce(ctx context.Context, client *kgo.Client, c Cursor) (State, error) {
	response, err := metadata(ctx, client, c.Topic)
	if err != nil {
		return State{}, err
	}
	s, err := confirmedState(ctx, client, response, c)
	if err != nil || !s.Exists() {
		return s, err
	}
	return withLogs(ctx, client, s, c)
}

// topicList is a Metadata response, indexed by name.
type topicList struct {
	brokers []kmsg.MetadataResponseBroker
	topics  map[string]kmsg.MetadataResponseTopic
}

// metadata asks a broker, and never the client's cache. It creates no topic.
func metadata(ctx context.Context, broker kmsg.Requestor, topics ...string) (topicList, error) {
	request := kmsg.NewPtrMetadataRequest()
	for _, name := range topics {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	response, err := request.RequestWith(ctx, broker)
	if err != nil {
		return topicList{}, err
	}
	list := topicList{brokers: response.Brokers, topics: map[string]kmsg.MetadataResponseTopic{}}
	for _, t := range response.Topics {
		if t.Topic != nil {
			list.topics[*t.Topic] = t
		}
	}
	return list, nil
}

func (l topicList) state(topic string) (State, error) {
	t, listed := l.topics[topic]
	switch {
	case !listed:
		return State{}, errors.New("the broker's response does not contain the topic")
	case t.ErrorCode == kerr.UnknownTopicOrPartition.Code, t.ErrorCode == kerr.LeaderNotAvailable.Code: // or still being restored
		return State{}, nil
	case t.ErrorCode != 0:
		return State{}, kerr.ErrorForCode(t.ErrorCode)
	}
	s := State{ID: t.TopicID, Partitions: int32(len(t.Partitions))}
	for _, p := range t.Partitions {
		if p.Leader >= 0 {
			s.led = append(s.led, p.Partition)
		}
	}
	return s, nil
}

// confirmedState returns the state of a cursor's topic, without its logs. A broker that is behind does not know a new
// topic yet, or still knows its predecessor. So the cursor's topic is gone only if no broker has it.
func confirmedState(ctx context.Context, client *kgo.Client, list topicList, c Cursor) (State, error) {
	s, err := list.state(c.Topic)
	gone := !s.Exists() || c.ID.Differs(s.ID)
	if err != nil || !gone || c.deleted || c.ID == (ID{}) {
		return s, err
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	var objected atomic.Bool
	var asking sync.WaitGroup
	for _, broker := range list.brokers {
		asking.Go(func() {
			own, err := metadata(ctx, client.Broker(int(broker.NodeID)), c.Topic)
			if err != nil {
				return // a broker that is down must not hide the event
			}
			other, err := own.state(c.Topic)
			if err == nil && other.Exists() && !c.ID.Differs(other.ID) {
				objected.Store(true)
			}
		})
	}
	asking.Wait()
	if objected.Load() {
		return State{}, errChanging
	}
	return s, nil
}

// withLogs adds the logs to a state.
func withLogs(ctx context.Context, client *kgo.Client, s State, c Cursor) (State, error) {
	const earliest, latest = -2, -1
	starts := listOffsets(ctx, client, c, s.led, earliest)
	ends := listOffsets(ctx, client, c, s.led, latest)
	s.Logs = map[int32]Log{}
	outside := false
	for partition, start := range starts {
		if end, known := ends[partition]; known {
			s.Logs[partition] = Log{start, end}
			outside = outside || !s.Logs[partition].contains(c.Next[partition])
		}
	}
	if !outside {
		return s, nil
	}
	// ListOffsets has no topic ids, so the offsets may be those of a topic that has just replaced this one.
	list, err := metadata(ctx, client, c.Topic)
	if err != nil {
		return State{}, err
	}
	after, err := list.state(c.Topic)
	if err == nil && after.ID != s.ID {
		err = errChanging
	}
	return s, err
}

// listOffsets returns the offsets of those partitions that the cursor reads, and whose leaders answer.
func listOffsets(ctx context.Context, client *kgo.Client, c Cursor, partitions []int32, timestamp int64) map[int32]int64 {
	topic := kmsg.ListOffsetsRequestTopic{Topic: c.Topic}
	for _, partition := range partitions {
		if _, reads := c.Next[partition]; reads || !c.Fixed {
			one := kmsg.NewListOffsetsRequestTopicPartition()
			one.Partition, one.Timestamp = partition, timestamp
			topic.Partitions = append(topic.Partitions, one)
		}
	}
	if len(topic.Partitions) == 0 {
		return nil
	}
	request := kmsg.NewPtrListOffsetsRequest()
	request.Topics = append(request.Topics, topic)
	offsets := map[int32]int64{}
	for _, shard := range client.RequestSharded(ctx, request) {
		if shard.Err != nil {
			continue
		}
		for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 && p.Offset >= 0 {
					offsets[p.Partition] = p.Offset
				}
			}
		}
	}
	return offsets
}
