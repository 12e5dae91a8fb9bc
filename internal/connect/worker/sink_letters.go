package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker/pipeline"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// reject skips a record that cannot be written, and adds it to the dead letters if they have a topic. It returns an
// error if the task has to stop. If only a table has to, it notes the record for sinkPositions.Settle.
func (s *sinkRun) reject(ctx context.Context, r *kgo.Record, err error) error {
	located := host.FailureAt(fmt.Sprintf("record at offset %d of %s, partition %d", r.Offset, r.Topic, r.Partition), err)
	located.Record = &host.Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset}
	if !s.tolerance.tolerate(located, r.Topic, r) {
		if stopsAlone := s.positions.NoteBad(r, withRemedy(located, r)); stopsAlone {
			return nil
		}
		return located
	}
	s.positions.NoteSkipped(r.Topic)
	topic := s.config["errors.deadletterqueue.topic.name"]
	var cause *pipeline.Error
	if topic == "" || !errors.As(err, &cause) {
		return nil
	}
	if !s.topics[topic] {
		settings := newTopic{partitions: 1, replication: int16(s.config.Int("errors.deadletterqueue.topic.replication.factor"))}
		if err := createTopic(ctx, s.reader.Client(), topic, settings); err != nil {
			return err
		}
		if _, err := s.readLimit(ctx, s.reader.Client(), topic); err != nil {
			return err
		}
		s.topics[topic] = true
	}
	letter := deadLetter(r, topic, s.id.Connector, s.id.Task, cause, s.config.Bool("errors.deadletterqueue.context.headers.enable"))
	if err := s.targets.Fit(ctx, s.reader.Client(), letter); err != nil {
		return &kafkaError{err}
	}
	s.letters = append(s.letters, letter)
	return nil
}

// storeLetters writes the dead letters, in batches that fit their topic. A larger letter goes alone, and the topic decides.
func (s *sinkRun) storeLetters(ctx context.Context) error {
	for len(s.letters) > 0 {
		topic := s.letters[0].Topic
		n, room := 1, int(s.limits.Of(topic))-sizeOf(s.letters[0])
		for ; n < len(s.letters) && sizeOf(s.letters[n]) <= room; n++ {
			room -= sizeOf(s.letters[n])
		}
		s.activity.DeadLetters.Add(int64(n))
		refused, err := produce(ctx, s.reader.Client(), s.letters[:n])
		for _, cause := range refused {
			err = cmp.Or(err, cause)
		}
		if err != nil {
			s.activity.LostDeadLetters.Add(int64(cmp.Or(len(refused), n)))
			return fmt.Errorf("write to the dead letter queue %s: %w", topic, err)
		}
		s.letters = s.letters[n:]
	}
	s.letters = nil
	return nil
}

// withRemedy completes the error of a record that stops a table.
func withRemedy(err error, r *kgo.Record) error {
	cause, ok := errors.AsType[*pipeline.Error](err)
	if !ok {
		return err
	}
	part := map[string]string{pipeline.ConvertingKey: "key", pipeline.ConvertingValue: "value"}[cause.Stage]
	_, _, hasID := schema.CutID(map[string][]byte{"key": r.Key, "value": r.Value}[part])
	if hasID && strings.HasSuffix(cause.Class, "JsonConverter") {
		return fmt.Errorf("%w; the %s seems to begin with a schema id, so set %[2]s.converter to AvroConverter, ProtobufConverter or "+
			"JsonSchemaConverter", err, part)
	}
	return fmt.Errorf("%w; to leave such records out, set errors.tolerance=all, and keep them with errors.deadletterqueue.topic.name", err)
}

// deadLetter returns the record for the dead letter queue: a copy of the original. If withContext is set, deadLetter
// adds headers that describe the error.
func deadLetter(r *kgo.Record, topic, connector string, task int, cause *pipeline.Error, withContext bool) *kgo.Record {
	letter := &kgo.Record{Topic: topic, Partition: pipeline.AnyPartition, Key: r.Key, Value: r.Value, Timestamp: time.Now()}
	letter.Headers = slices.Clip(r.Headers)
	if !withContext {
		return letter
	}
	for _, h := range [][2]string{
		{"topic", r.Topic},
		{"partition", strconv.Itoa(int(r.Partition))},
		{"offset", strconv.FormatInt(r.Offset, 10)},
		{"connector.name", connector},
		{"task.id", strconv.Itoa(task)},
		{"stage", cause.Stage},
		{"class.name", cause.Class},
		{"exception.class.name", "org.apache.kafka.connect.errors.DataException"},
		{"exception.message", cause.Error()},
		{"exception.stacktrace", trace(cause)},
	} {
		letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: "__connect.errors." + h[0], Value: []byte(h[1])})
	}
	return letter
}
