package txn

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// markers writes the markers of transactions that have ended: it sends WriteTxnMarkers requests to the partition
// leaders, and retries until every marker is written. It sends one request at a time to each node. Markers that are
// queued while a request is in flight go into the next one.
type markers struct {
	cluster route.Cluster
	trash   Trash // may be nil
	logger  *slog.Logger
	loop    loop.Loop

	// The fields below are only used on the loop.

	queue route.Queue[marker]
	later []marker // markers waiting to be retried
}

// ending is a transaction whose outcome, commit or abort, can no longer change.
type ending struct {
	id               string
	producer         kafka.Producer
	commit           bool
	version          int16
	coordinatorEpoch int32
	cancelled        *atomic.Bool // set once this node no longer coordinates the transaction
	written          func()       // called once, after the marker is written to all partitions
	// confirm checks whether this node still coordinates the transaction. It calls the done callback with nil if so,
	// and with an error if the check takes too long. If another node has become the coordinator, done might never be
	// called.
	confirm func(done func(error))

	missing int // partitions still waiting for the marker; only used on the loop
}

// marker ends a transaction in one partition.
type marker struct {
	*ending
	partition kafka.TopicPartition
}

const (
	// maxMarkers limits the number of partitions in a request.
	maxMarkers = 1000
	// markerRetryDelay is how long to wait before resending markers that could not be written.
	markerRetryDelay = 100 * time.Millisecond
)

func newMarkers(rt loop.Runtime, cluster route.Cluster, trash Trash, logger *slog.Logger) *markers {
	m := &markers{cluster: cluster, trash: trash, logger: logger, loop: rt.Loop("transaction markers")}
	m.queue = route.Queue[marker]{Cluster: cluster, Loop: m.loop, Next: nextMarkers, Answered: m.received}
	return m
}

// send writes a transaction's marker to the given partitions. It calls e.written once all of the writes are done.
func (m *markers) send(e *ending, partitions []kafka.TopicPartition) {
	m.loop.Do(func() {
		e.missing = len(partitions)
		if e.missing == 0 {
			e.written()
		}
		for _, tp := range partitions {
			m.route(marker{e, tp})
		}
	})
}

// route queues a marker for the leader of its partition. A partition that no longer exists needs no marker.
func (m *markers) route(one marker) {
	if one.cancelled.Load() {
		return
	}
	if !exists(m.cluster, one.partition) {
		one.done()
		return
	}
	leader := m.cluster.Leader(one.partition)
	if leader == kafka.NoNode {
		m.retry(one)
		return
	}
	m.queue.Add(leader, one)
}

func (m *markers) retry(one marker) {
	m.later = append(m.later, one)
	if len(m.later) == 1 {
		m.loop.After(markerRetryDelay, func() {
			all := m.later
			m.later = nil
			for _, one := range all {
				m.route(one)
			}
		})
	}
}

func nextMarkers(waiting []marker) (request kmsg.Request, sent, rest []marker) {
	n := min(len(waiting), maxMarkers)
	return markerRequest(waiting[:n]), waiting[:n], waiting[n:]
}

func (m *markers) received(sent []marker, response kmsg.Response) {
	codes := markerResults(response, m.trash)
	for _, one := range sent {
		code, ok := codes[markerKey{one.producer.ID, one.partition}]
		if !ok {
			code = kafka.NetworkException
		}
		m.answered(one, code)
	}
}

// answered handles the result for one partition.
func (m *markers) answered(one marker, code kafka.ErrorCode) {
	switch code {
	case kafka.None, kafka.UnsupportedForMessageFormat, kafka.UnsupportedVersion:
		one.done()
	case kafka.InvalidProducerEpoch, kafka.TransactionCoordinatorFenced:
		// Usually this means that another node has become the coordinator and will send the remaining markers. If not,
		// the partition will never accept this marker, because it has seen a later producer epoch or coordinator epoch.
		// The partition can see such an epoch if __transaction_state has lost records, or if another client has written
		// using the producer's id.
		one.confirm(func(err error) {
			m.loop.Do(func() {
				if err != nil {
					m.retry(one)
					return
				}
				m.logger.Warn("partition refused the marker of a transaction; if consumers stop there, run: gregor txn hanging --abort",
					"transactional_id", one.id, "partition", one.partition.String(), "error", code)
				one.done()
			})
		})
	default: // such as NOT_LEADER_OR_FOLLOWER and NOT_ENOUGH_REPLICAS
		m.retry(one)
	}
}

func (one marker) done() {
	if one.missing--; one.missing == 0 {
		one.written()
	}
}

// markerRequest returns a request with the given markers. It groups adjacent markers of the same transaction.
func markerRequest(all []marker) *kmsg.WriteTxnMarkersRequest {
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.Version = 2
	var last *ending
	for _, one := range all {
		if one.ending != last {
			last = one.ending
			m := kmsg.NewWriteTxnMarkersRequestMarker()
			m.ProducerID, m.ProducerEpoch, m.Committed = last.producer.ID, last.producer.Epoch, last.commit
			m.CoordinatorEpoch, m.TransactionVersion = last.coordinatorEpoch, int8(last.version)
			req.Markers = append(req.Markers, m)
		}
		topics := &req.Markers[len(req.Markers)-1].Topics
		if n := len(*topics); n == 0 || (*topics)[n-1].Topic != one.partition.Topic {
			topic := kmsg.NewWriteTxnMarkersRequestMarkerTopic()
			topic.Topic = one.partition.Topic
			*topics = append(*topics, topic)
		}
		topic := &(*topics)[len(*topics)-1]
		topic.Partitions = append(topic.Partitions, one.partition.Partition)
	}
	return req
}

type markerKey struct {
	producerID int64
	partition  kafka.TopicPartition
}

// markerResults returns the per-partition results in a response. The response is nil if the node could not be reached.
func markerResults(response kmsg.Response, trash Trash) map[markerKey]kafka.ErrorCode {
	codes := map[markerKey]kafka.ErrorCode{}
	resp, ok := response.(*kmsg.WriteTxnMarkersResponse)
	if !ok {
		return codes
	}
	for _, m := range resp.Markers {
		for _, topic := range m.Topics {
			if markedAnother(trash, &topic) {
				continue // the markers are sent again, until both nodes have the same metadata
			}
			for _, p := range topic.Partitions {
				codes[markerKey{m.ProducerID, kafka.TopicPartition{Topic: topic.Topic, Partition: p.Partition}}] = kafka.ErrorCode(p.ErrorCode)
			}
		}
	}
	return codes
}
