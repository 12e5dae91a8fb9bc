package signal

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/admin"
)

const (
	// topicField is the only field of the source partition that stores a topicPosition. Its value is the topic's name.
	topicField = host.PrivateField + "signal.topic"
	// checkInterval is how often the reader looks whether the topic was created, replaced, or given more partitions.
	checkInterval = time.Second
	// maxReceived limits the records that the reader takes at a time.
	maxReceived = 500
	// trashTimeout is how long the reader waits for the trash before it warns and asks again.
	trashTimeout = 15 * time.Second
)

func topicPartition(topic string) map[string]any { return map[string]any{topicField: topic} }

// topicPosition is where to go on in a topic.
type topicPosition struct {
	TopicID string          `json:"topic_id"`
	Offsets map[int32]int64 `json:"offsets"`
	// Earlier is the position in the topic that had the name before, which may come back from the trash.
	Earlier *topicPosition `json:"earlier,omitempty"`
}

// received is what the reader has read at once.
type received struct {
	signals  []signal
	position []connect.SourceRecord // stores the position after them
	err      error                  // ends the reader
}

// topicReader reads signals from the worker's cluster, on a goroutine of its own.
type topicReader struct {
	topic, key, group string
	host              host.Host
	logger            *slog.Logger
	position          topicPosition

	results chan received
	stop    context.CancelFunc
	done    chan struct{}
}

func startTopicReader(ctx context.Context, topic string, config connect.Config, stored map[string]any, logger *slog.Logger) *topicReader {
	r := &topicReader{
		topic: topic, key: config["topic.prefix"], group: config["signal.kafka.groupId"], host: host.Of(ctx), logger: logger,
		results: make(chan received), done: make(chan struct{}),
	}
	text, _ := json.Marshal(stored)
	_ = json.Unmarshal(text, &r.position) // only this reader writes it
	ctx, r.stop = context.WithCancel(ctx)
	go func() {
		defer close(r.done)
		if err := host.Guard(func() error { return r.run(ctx) }); err != nil {
			r.send(ctx, received{err: fmt.Errorf("read signals from the topic %s: %w", topic, err)})
		}
	}()
	return r
}

// poll returns what has arrived, without waiting.
func (r *topicReader) poll() received {
	select {
	case result := <-r.results:
		return result
	default:
		return received{}
	}
}

func (r *topicReader) close() {
	r.stop()
	<-r.done
}

func (r *topicReader) send(ctx context.Context, result received) {
	select {
	case r.results <- result:
	case <-ctx.Done():
	}
}

// run reads until an error that waiting does not resolve.
func (r *topicReader) run(ctx context.Context) error {
	logged := ""
	for ctx.Err() == nil {
		err := r.consume(ctx)
		switch {
		case errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.InvalidTopicException):
			return err
		case err == nil || ctx.Err() != nil:
			logged = ""
		case err.Error() != logged:
			logged = err.Error()
			r.logger.Warn("waiting for the signal topic", "topic", r.topic, "error", err)
		}
		select {
		case <-time.After(checkInterval):
		case <-ctx.Done():
		}
	}
	return nil
}

// topicShape identifies a topic, and says how many partitions it has.
type topicShape struct {
	id         string
	partitions int
}

// describe asks a broker, because the client's cache can be older than the topic.
func (r *topicReader) describe(ctx context.Context, client *kgo.Client) (topicShape, error) {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &r.topic}}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return topicShape{}, err
	}
	if len(response.Topics) != 1 {
		return topicShape{}, kerr.UnknownTopicOrPartition
	}
	t := response.Topics[0]
	return topicShape{kadm.TopicID(t.TopicID).String(), len(t.Partitions)}, kerr.ErrorForCode(t.ErrorCode)
}

// consume reads until the topic changes its shape. Records count only if it has the same shape before and after they arrive.
func (r *topicReader) consume(ctx context.Context) error {
	client, err := r.host.Client(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.FetchMaxWait(checkInterval))
	if err != nil {
		return err
	}
	defer client.Close()
	shape, err := r.describe(ctx, client)
	if err != nil {
		return err
	}
	next, signals, err := r.seek(ctx, client, shape)
	if err != nil {
		return err
	}
	for {
		limited, cancel := context.WithTimeout(ctx, checkInterval)
		fetches := client.PollRecords(limited, maxReceived)
		cancel()
		if now, err := r.describe(ctx, client); err != nil || now != shape {
			return err
		}
		if err := fetches.Err(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		for record := range fetches.RecordsAll() {
			next.Offsets[record.Partition] = record.Offset + 1
			signals = append(signals, r.parse(record)...)
		}
		if fetches.NumRecords() > 0 || len(signals) > 0 || next.TopicID != r.position.TopicID {
			r.position = next
			r.send(ctx, received{signals: signals, position: []connect.SourceRecord{host.Stored(topicField, r.topic, next)}})
			signals = nil
		}
	}
}

// seek starts the client at the position. If records there have been deleted, it returns an invalid signal that says so.
func (r *topicReader) seek(ctx context.Context, client *kgo.Client, shape topicShape) (next topicPosition, lost []signal, _ error) {
	cluster := kadm.NewClient(client)
	starts, startErr := cluster.ListStartOffsets(ctx, r.topic)
	ends, endErr := cluster.ListEndOffsets(ctx, r.topic)
	if err := errors.Join(startErr, endErr, starts.Error(), ends.Error()); err != nil {
		return next, nil, err
	}
	inherited, err := r.inheritedOffsets(ctx, cluster)
	if err != nil {
		return next, nil, err
	}
	valid, err := r.positionIn(ctx, client, shape)
	if err != nil {
		return next, nil, err
	}
	next, from := topicPosition{TopicID: shape.id, Offsets: map[int32]int64{}, Earlier: valid.Earlier}, map[int32]kgo.Offset{}
	for partition := range int32(shape.partitions) {
		start, _ := starts.Lookup(r.topic, partition)
		end, _ := ends.Lookup(r.topic, partition)
		committed, _ := inherited.Lookup(r.topic, partition)
		offset, isStored := valid.Offsets[partition]
		if !isStored {
			offset = max(start.Offset, committed.At)
		}
		if offset < start.Offset {
			gap := fmt.Errorf("records of %s were deleted before the connector read them; send its signals again", r.topic)
			lost = []signal{{invalid: gap}}
		}
		next.Offsets[partition] = min(max(offset, start.Offset), end.Offset)
		from[partition] = kgo.NewOffset().At(next.Offsets[partition])
	}
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{r.topic: from})
	return next, lost, nil
}

// inheritedOffsets returns how far Debezium has read, if the reader has no position yet. Without the group, or the permission
// for it, all signals count as new.
func (r *topicReader) inheritedOffsets(ctx context.Context, cluster *kadm.Client) (kadm.OffsetResponses, error) {
	if r.position.TopicID != "" {
		return nil, nil
	}
	offsets, err := cluster.FetchOffsets(ctx, r.group)
	var refusal *kerr.Error
	if isFinal := errors.As(err, &refusal) && !refusal.Retriable; err == nil || isFinal {
		return offsets, nil
	}
	return nil, fmt.Errorf("fetch the offsets of group %s: %w", r.group, err)
}

// parse returns the signal in a record, unless that is for another connector.
func (r *topicReader) parse(record *kgo.Record) []signal {
	switch key := string(record.Key); {
	case record.Attrs.IsControl() || record.Value == nil:
		return nil
	case key == "" || key == `"`+r.key+`"`:
		r.logger.Warn("ignoring a signal whose key is not topic.prefix", "topic", r.topic, "offset", record.Offset, "key", key)
		return nil
	case key != r.key:
		return nil
	}
	var s signal
	if err := json.Unmarshal(record.Value, &s); err != nil {
		s.invalid = fmt.Errorf(`the record at offset %d of %s is not JSON with a "type" and "data": %w`, record.Offset, r.topic, err)
	}
	return []signal{s}
}

// positionIn returns what the reader has already read of a topic. The signals of a restored topic must not run again.
func (r *topicReader) positionIn(ctx context.Context, client *kgo.Client, shape topicShape) (topicPosition, error) {
	asInKafka := strings.NewReplacer("+", "-", "/", "_", "=", "").Replace // positions have ids in standard Base64
	trash := admin.New(client, trashTimeout).Trash
	lineage, err := trash.Lineage(ctx, r.topic, asInKafka(r.position.TopicID), asInKafka(shape.id))
	if lineage.Interrupted {
		r.logger.Warn("the signal topic was restored; repeat the signals that were sent since its deletion", "topic", r.topic)
	}
	if lineage.Identity != admin.TopicReplaced {
		return r.position, err
	}
	last := &topicPosition{TopicID: r.position.TopicID, Offsets: r.position.Offsets}
	if earlier := r.position.Earlier; earlier != nil && lineage.FromTrash {
		lineage, err = trash.Lineage(ctx, r.topic, asInKafka(earlier.TopicID), asInKafka(shape.id))
		if lineage.Identity != admin.TopicReplaced {
			return topicPosition{Offsets: earlier.Offsets, Earlier: last}, err
		}
	}
	if lineage.FromTrash {
		r.logger.Warn("an old signal topic was restored, so its signals run again; stop the snapshots that you do not need", "topic", r.topic)
	}
	return topicPosition{Earlier: last}, nil
}
