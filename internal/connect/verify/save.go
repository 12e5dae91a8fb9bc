package verify

// A repair can be wrong, and so can the user who has asked for it: another program may own the extra rows. So it first copies what it
// will delete or overwrite to a topic. That topic has permissions and a retention of its own, and its name does not begin with
// topic.prefix, so no sink takes it for a table. The comparison has kept only hashes, so both copies are read again.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/kit"
)

const (
	savedRetention = 30 * 24 * time.Hour
	maxTopicName   = 249
	// maxSavedBytes limits a batch of saved rows, and so a single row.
	maxSavedBytes = 32 << 20
	// flushBytes is how much may wait to be written.
	flushBytes = 512 << 10

	// The headers of a saved row have the verification's id, and where the row was.
	savedByHeader, savedFromHeader = "gregor.repair.id", "gregor.repair.from"
)

// replaced is what a repair may delete or overwrite in a copy. Its filter can have more, which only saves a few rows in vain.
type replaced struct {
	filter *keySet            // of a table's keys, or of the places of a topic's records; nil if there are none
	spans  map[int32][2]int64 // by partition: the first and the last offset of those records
}

func placeHash(partition int32, offset int64) uint64 {
	return maphash.Comparable(seed, [2]int64{int64(partition), offset})
}

// noteReplaced notes the entries that a copy has for a key.
func (c *compared) noteReplaced(k key, parts []entry) {
	for _, e := range parts {
		if e.cells == nil {
			continue
		}
		if c.replaced.filter == nil {
			c.replaced = replaced{filter: new(keySet), spans: map[int32][2]int64{}}
		}
		if c.Kind != "topic" {
			c.replaced.filter.add(maphash.String(seed, string(k)))
			return
		}
		c.replaced.filter.add(placeHash(e.partition, e.offset))
		span, isKnown := c.replaced.spans[e.partition]
		if !isKnown {
			span = [2]int64{e.offset, e.offset}
		}
		c.replaced.spans[e.partition] = [2]int64{min(span[0], e.offset), max(span[1], e.offset)}
	}
}

// saver writes to the topic for saved rows.
type saver struct {
	*round
	client  *kgo.Client
	name    string
	waiting []*kgo.Record
	bytes   int
}

// save returns when all that the repair can replace is in the topic for saved rows.
func (r *round) save(ctx context.Context) error {
	if r.NoSave || !slices.ContainsFunc(r.copies(), func(c *compared) bool { return c.replaced.filter != nil }) {
		return nil
	}
	s := &saver{round: r, name: fmt.Sprintf("%.*s", maxTopicName, wire.RepairsPrefix+r.topic.Name)}
	err := s.run(ctx)
	if errors.Is(err, kerr.PolicyViolation) { // the refusal has a better remedy than --no-save
		return fmt.Errorf("the repair has stopped, because it cannot save the rows that it would replace: %w", err)
	}
	if err != nil {
		return fmt.Errorf("the repair has stopped, because it cannot save the rows that it would replace in the topic %s; "+
			"to repair without saving them, use --no-save: %w", s.name, err)
	}
	return nil
}

func (s *saver) run(ctx context.Context) (err error) {
	s.client, err = s.task.Client(kgo.ProducerBatchMaxBytes(maxSavedBytes), kgo.RecordDeliveryTimeout(brokerTimeout))
	if err != nil {
		return err
	}
	defer s.client.Close()
	err = s.task.CreateTopic(ctx, s.client, s.name, map[string]*string{
		"cleanup.policy": new("delete"), "max.message.bytes": new(strconv.Itoa(maxSavedBytes)),
		"retention.ms": new(strconv.FormatInt(savedRetention.Milliseconds(), 10)), "retention.bytes": new("-1"),
	})
	if err != nil {
		return err
	}
	if err := s.saveRecords(ctx); err != nil {
		return err
	}
	if err := s.saveRows(ctx); err != nil {
		return err
	}
	return s.flush(ctx)
}

// saveRecords saves the topic's last record for each key, as it is.
func (s *saver) saveRecords(ctx context.Context) error {
	c := s.topic
	if c.replaced.filter == nil {
		return nil
	}
	topics, err := admin.New(s.brokers, brokerTimeout).FreshTopics(ctx, c.Name)
	if err != nil {
		return err
	}
	source := browse.NewSource(s.brokers, topics[0], brokerTimeout)
	visit := func(stored *browse.Record) error {
		if stored.Transaction == browse.Aborted || !c.replaced.filter.has(placeHash(stored.Partition, stored.Offset)) {
			return nil
		}
		original, err := stored.Kafka(c.Name)
		if err != nil {
			return err
		}
		saved := &kgo.Record{Key: slices.Clone(original.Key), Value: slices.Clone(original.Value)}
		for _, h := range original.Headers {
			saved.Headers = append(saved.Headers, kgo.RecordHeader{Key: strings.Clone(h.Key), Value: slices.Clone(h.Value)})
		}
		return s.add(ctx, saved, fmt.Sprintf("topic %s, partition %d, offset %d", c.Name, stored.Partition, stored.Offset))
	}
	for _, partition := range slices.Sorted(maps.Keys(c.replaced.spans)) {
		span := c.replaced.spans[partition]
		if err := source.Scan(ctx, partition, span[0], span[1]+1, visit); err != nil {
			return err
		}
	}
	return nil
}

// saveRows saves the sink's rows as JSON objects, also with the columns that the sink does not write.
func (s *saver) saveRows(ctx context.Context) error {
	c := s.table
	if c == nil || c.replaced.filter == nil {
		return nil
	}
	return c.rows.ScanWhole(ctx, func(stored debezium.StoredRow, columns []string, values []debezium.StoredValue) error {
		k := c.keyOf(stored)
		if !c.replaced.filter.has(maphash.String(seed, string(k))) {
			return nil
		}
		object := map[string]any{}
		for i, v := range values {
			switch {
			case v.Null:
				object[columns[i]] = nil
			case utf8.ValidString(v.Text):
				object[columns[i]] = v.Text
			default:
				object[columns[i]] = map[string][]byte{"base64": []byte(v.Text)}
			}
		}
		value, err := json.Marshal(object)
		if err != nil {
			return err
		}
		return s.add(ctx, &kgo.Record{Key: []byte(k.String()), Value: value}, fmt.Sprintf("table %s, sink %s", c.Name, s.Sink))
	})
}

func (s *saver) add(ctx context.Context, r *kgo.Record, from string) error {
	r.Topic = s.name
	r.Headers = append(r.Headers, kgo.RecordHeader{Key: savedByHeader, Value: []byte(s.ID)})
	r.Headers = append(r.Headers, kgo.RecordHeader{Key: savedFromHeader, Value: []byte(from)})
	s.waiting, s.bytes = append(s.waiting, r), s.bytes+len(r.Key)+len(r.Value)
	if s.bytes < flushBytes && len(s.waiting) < pieceSize {
		return nil
	}
	return s.flush(ctx)
}

func (s *saver) flush(ctx context.Context) error {
	if len(s.waiting) == 0 {
		return nil
	}
	if err := s.client.ProduceSync(ctx, kit.StampAll(s.waiting)...).FirstErr(); err != nil {
		return err
	}
	s.Saved, s.SavedTo = s.Saved+int64(len(s.waiting)), s.name
	s.waiting, s.bytes = nil, 0
	s.report("repairing, %d rows saved", s.Saved)
	return nil
}
