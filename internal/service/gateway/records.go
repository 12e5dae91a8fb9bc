package gateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/httpapi"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// headerPrefix marks the HTTP headers that become record headers.
const headerPrefix = "Kafka-Header-"

// produced describes where a record was written.
type produced struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Timestamp int64  `json:"timestamp"`
}

// produce writes the request body as a record's value.
func (c *call) produce() error {
	if err := c.checkParameters("key", "partition"); err != nil {
		return err
	}
	query := c.r.URL.Query()
	record := &kgo.Record{Topic: c.r.PathValue("topic"), Partition: -1}
	if query.Has("key") {
		record.Key = []byte(query.Get("key"))
	}
	if text := query.Get("partition"); text != "" {
		partitions, err := browse.ParsePartitions(text)
		if err == nil && len(partitions) != 1 {
			err = fmt.Errorf("invalid partition %q: use one number", text)
		}
		if err != nil {
			return invalid(err)
		}
		record.Partition = partitions[0]
	}
	for name, values := range c.r.Header { // any order
		if name, ok := strings.CutPrefix(name, headerPrefix); ok {
			for _, value := range values {
				record.Headers = append(record.Headers, kgo.RecordHeader{Key: strings.ToLower(name), Value: []byte(value)})
			}
		}
	}
	slices.SortStableFunc(record.Headers, func(a, b kgo.RecordHeader) int { return strings.Compare(a.Key, b.Key) })
	body, release, err := c.gateway.requests.Read(c.w, c.r)
	if err != nil {
		return err
	}
	defer release()
	record.Value = append([]byte{}, body...) // an empty body is an empty value, not a null one
	if httpapi.IsConditional(c.r) {
		err = c.appendIf(record)
	} else {
		err = c.writer(record.Topic).write(record)()
	}
	if err != nil {
		return err
	}
	c.reply(http.StatusOK, produced{record.Topic, record.Partition, record.Offset, record.Timestamp.UnixMilli()})
	return nil
}

// writer writes records to a topic.
type writer struct {
	*call
	topic string
	// found and missing are the result of the last topic lookup.
	found    admin.Topic
	missing  error
	lookedUp time.Time
	// creates is set if the writer has a missing topic created. refused is the reason why brokers do not create it.
	creates bool
	refused error
	// obstacle is the likely reason why the topic rejects records: its key index, its timed delivery, or dead letters
	// that it cannot write.
	obstacle     error
	findRefusal  sync.Once
	refusal      error // why the topic takes no writes
	findObstacle sync.Once
}

// lookupInterval is the minimum time between topic lookups. Without it, a client that writes many records to a
// nonexistent partition would cause a lookup for each record.
const lookupInterval = time.Second

func (c *call) writer(topic string) *writer { return &writer{call: c, topic: topic} }

// write starts writing a record. If its partition is -1, the key determines the partition. The returned function waits
// until the cluster has acknowledged the record, or returns an error. Once the attempt to send the record has finished,
// write clears its key, value and headers.
func (w *writer) write(record *kgo.Record) (wait func() error) {
	if httpapi.IsConditional(w.r) {
		return func() error { return httpapi.NewError(http.StatusBadRequest, httpapi.NoConditions) }
	}
	err := w.create()
	if err == nil {
		err = w.checkPartition(record.Partition)
	}
	if err != nil {
		return func() error { return err }
	}
	written := make(chan error, 1)
	ctx, cancel := context.WithTimeout(w.r.Context(), timeout) // kgo's own timeout counts from the record's timestamp
	w.own.kafka.Produce(ctx, kit.Stamp(record), func(_ *kgo.Record, err error) {
		cancel()
		record.Key, record.Value, record.Headers = nil, nil, nil // frees memory, because the client may read the response much later
		written <- err
	})
	return func() error { return w.cleanUp(<-written) }
}

// checkPartition returns an error if the partition does not exist. Without this check, the gateway's Kafka client would
// wait for the partition to be created.
func (w *writer) checkPartition(partition int32) error {
	if partition < int32(len(w.found.Partitions)) {
		return nil
	}
	if time.Since(w.lookedUp) >= lookupInterval {
		w.found, w.missing = w.call.topic()
		w.lookedUp = time.Now()
	}
	if w.missing == nil && partition >= int32(len(w.found.Partitions)) {
		return httpapi.NewError(40402, browse.NoPartition(w.found, partition).Error())
	}
	return w.missing
}

// cleanUp prepares the Kafka client for later requests after an error, and returns the error.
func (w *writer) cleanUp(err error) error {
	switch {
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		w.gateway.discard(w.own)
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.TopicAuthorizationFailed):
		// Otherwise, the Kafka client would ask for this topic in all its later metadata requests.
		w.own.kafka.PurgeTopicsFromProducing(w.topic)
	case errors.Is(err, kerr.PolicyViolation):
		w.findRefusal.Do(func() { w.refusal = w.brokers.ExplainRefusal(w.r.Context(), err, w.topic) })
		return w.refusal
	case errors.Is(err, kerr.InvalidRecord): // the Kafka client drops the broker's explanation
		w.findObstacle.Do(func() {
			rules := w.gateway.Rules(w.topic)
			if rules.Indexed {
				w.obstacle = errors.New(admin.KeyIndexRules)
			} else if w.obstacle = w.brokers.DeadLetterObstacle(w.r.Context(), w.topic); w.obstacle == nil && rules.Timed {
				w.obstacle = errors.New(admin.TimedRules)
			}
		})
		if e := explain(err); w.obstacle != nil {
			return httpapi.NewError(e.Code, e.Message+"; "+w.obstacle.Error())
		}
	}
	return err
}
