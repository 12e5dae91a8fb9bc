package link

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// sender is Source.Call, or the same for this cluster.
type sender func(kafka.NodeID, kmsg.Request, func(kmsg.Response, error))

func call[R kmsg.Response](t *task, send sender, to kafka.NodeID, request kmsg.Request) (R, error) {
	response, err := loop.Await(t.Task, func(done func(kmsg.Response, error)) { send(to, request, done) })
	r, _ := response.(R)
	return r, err
}

const lacksPermission = "the link's user lacks the permission"

// refusal explains an error code of the source, and returns nil for none. need is the permission that the request needs.
func refusal(code int16, need string) error {
	switch e := kafka.ErrorCode(code); e {
	case kafka.None:
		return nil
	case kafka.TopicAuthorizationFailed, kafka.GroupAuthorizationFailed, kafka.ClusterAuthorizationFailed:
		return kafka.Errorf(e, "%s %s on the source", lacksPermission, need)
	default:
		return fmt.Errorf("the source answers %w", e)
	}
}

// layout is the source's metadata.
type layout struct {
	cluster string
	brokers []kafka.NodeID
	topics  map[string]*kmsg.MetadataResponseTopic // with sorted partitions
}

var errOldSource = errors.New("the source's protocol is older than Kafka 2.8, like that of Azure Event Hubs: " +
	"copy its topics with the mirror connector")

// describe returns the named topics, or all if there are no names.
func describe(t *task, s Source, rights bool, names ...string) (layout, error) {
	return describeAt(t, s, kafka.NoNode, rights, names)
}

func describeAt(t *task, s Source, broker kafka.NodeID, rights bool, names []string) (layout, error) {
	request := &kmsg.MetadataRequest{Version: 11, IncludeTopicAuthorizedOperations: rights}
	for _, name := range names {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	r, err := call[*kmsg.MetadataResponse](t, s.Call, broker, request)
	if err != nil {
		return layout{}, err
	}
	if r.Version < 10 || r.ClusterID == nil {
		return layout{}, errOldSource
	}
	l := layout{cluster: *r.ClusterID, topics: map[string]*kmsg.MetadataResponseTopic{}}
	for _, b := range r.Brokers {
		l.brokers = append(l.brokers, kafka.NodeID(b.NodeID))
	}
	for _, topic := range r.Topics {
		slices.SortFunc(topic.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
		if topic.Topic != nil {
			l.topics[*topic.Topic] = &topic
		}
	}
	return l, nil
}

// errDiffers marks what makes a topic fail.
type errDiffers struct{ error }

func differs(format string, args ...any) error { return errDiffers{fmt.Errorf(format, args...)} }

func isDifference(err error) bool { return errors.As(err, new(errDiffers)) }

// find returns the source of a linked topic.
func (l layout) find(link metadata.Link, topic *metadata.LinkedTopic) (*kmsg.MetadataResponseTopic, error) {
	switch found := l.topics[topic.Name]; {
	case l.cluster != link.Cluster:
		return nil, differs("another cluster, %s, answers at the source's address", l.cluster)
	case found == nil || found.ErrorCode == kafka.UnknownTopicOrPartition.Code():
		return nil, errors.New(`the source has deleted the topic, or no longer shows it to the link's user: delete the copy, or keep it with "gregor link failover --topic"`)
	case found.ErrorCode != 0:
		return nil, refusal(found.ErrorCode, "Describe")
	case found.TopicID != topic.SourceID:
		return nil, differs("the topic was deleted and created again on the source")
	default:
		return found, nil
	}
}

// place is a partition of the source, and its leader.
type place struct {
	kafka.TopicPartition
	id     kafka.TopicID
	leader kafka.NodeID
	epoch  int32
}

func placeOf(t *kmsg.MetadataResponseTopic, partition int32) place {
	p := place{kafka.TopicPartition{Topic: *t.Topic, Partition: partition}, t.TopicID, kafka.NoNode, -1}
	if int(partition) < len(t.Partitions) {
		p.leader, p.epoch = kafka.NodeID(t.Partitions[partition].Leader), t.Partitions[partition].LeaderEpoch
	}
	return p
}

var errNoLeader = errors.New("a partition has no leader on the source")

// unreplicated is an isolation level that asks for a leader's log end, beyond its high watermark.
const unreplicated = -1

// listOffsets returns the offsets that the source gives, and one of the errors of the others.
func listOffsets(t *task, s Source, places []place, timestamp int64, isolation int8) (map[kafka.TopicPartition]int64, error) {
	requests, offsets := map[kafka.NodeID]*kmsg.ListOffsetsRequest{}, make(map[kafka.TopicPartition]int64, len(places))
	for _, p := range places {
		if requests[p.leader] == nil {
			requests[p.leader] = &kmsg.ListOffsetsRequest{Version: 6, ReplicaID: -1, IsolationLevel: isolation}
		}
		r := requests[p.leader]
		if isolation == unreplicated {
			r.ReplicaID, r.IsolationLevel = kafka.DebuggingReplica, 0
		}
		if n := len(r.Topics); n == 0 || r.Topics[n-1].Topic != p.Topic {
			r.Topics = append(r.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.Topic})
		}
		last := &r.Topics[len(r.Topics)-1]
		last.Partitions = append(last.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p.Partition, CurrentLeaderEpoch: p.epoch, Timestamp: timestamp})
	}
	err := each(t, slices.Sorted(maps.Keys(requests)), len(requests), func(t *task, leader kafka.NodeID) error {
		if leader == kafka.NoNode {
			return errNoLeader
		}
		r, err := call[*kmsg.ListOffsetsResponse](t, s.Call, leader, requests[leader])
		if err != nil {
			return err
		}
		for _, topic := range r.Topics {
			for _, p := range topic.Partitions {
				if err = cmp.Or(err, refusal(p.ErrorCode, "Describe")); p.ErrorCode == 0 && p.Offset >= 0 {
					offsets[kafka.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = p.Offset
				}
			}
		}
		return err
	})
	if err != nil {
		return offsets, err
	}
	for _, p := range places {
		if _, given := offsets[p.TopicPartition]; !given {
			return offsets, fmt.Errorf("the source gives no offset for %s", p.TopicPartition)
		}
	}
	return offsets, nil
}

const fetchBytes = 8 << 20

func newFetch() *kmsg.FetchRequest {
	r := kmsg.NewPtrFetchRequest()
	r.Version, r.ReplicaID, r.MaxWaitMillis, r.MinBytes, r.MaxBytes, r.SessionEpoch = 13, -1, 500, 1, fetchBytes, -1
	r.UnknownTags.Set(wire.StoredTag, []byte("true"))
	return r
}

// position is what a fetch asks of one partition.
type position struct {
	place
	offset    int64
	lastEpoch int32
}

func (p position) addTo(r *kmsg.FetchRequest) {
	if n := len(r.Topics); n == 0 || r.Topics[n-1].Topic != p.Topic {
		r.Topics = append(r.Topics, kmsg.FetchRequestTopic{Topic: p.Topic, TopicID: p.id})
	}
	last, part := &r.Topics[len(r.Topics)-1], kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.CurrentLeaderEpoch, part.FetchOffset, part.LastFetchedEpoch, part.PartitionMaxBytes = p.Partition, p.epoch, p.offset, p.lastEpoch, fetchBytes/2
	last.Partitions = append(last.Partitions, part)
}

// batchesOf returns the whole batches of a response. It returns an error only if the first one is unusable.
func batchesOf(r *kmsg.FetchResponseTopicPartition) ([]record.Batch, error) {
	const magicAt = 16
	switch batches, err := replica.CheckedBatches(r.RecordBatches); {
	case r.ErrorCode == kafka.ClusterAuthorizationFailed.Code():
		return nil, refusal(r.ErrorCode, "Describe for the cluster")
	case r.ErrorCode != 0:
		return nil, refusal(r.ErrorCode, "Read")
	case len(r.RecordBatches) > magicAt && r.RecordBatches[magicAt] < record.Magic:
		return nil, differs("the source has records in the format of Kafka 0.10 or older: copy this topic with the mirror connector")
	case len(batches) > 0 || err == nil || errors.Is(err, record.ErrShort):
		return batches, nil
	default:
		return nil, fmt.Errorf("from the source: %w", err)
	}
}
