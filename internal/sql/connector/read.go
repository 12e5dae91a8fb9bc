package connector

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	batch "github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

type inputRecord = streams.Record[[]byte, *input]

// reading is a record that has been decoded. Its row has the slots of all sources, and is only valid for this record.
type reading struct {
	record tables.Record
	event  tables.Event
	row    row
	env    *expr.Env
	key    []byte // of a table's row, if the query knows it by columns
	spare  spareRow
}

// taker returns what a source passes on for a record, if anything.
type taker func(in *reading) (key []byte, r row, passes bool, err error)

// read adds the step that decodes a source.
func (q *query) read(source int, take taker) *stream {
	s, name := q.Sources[source], "read-"+strconv.Itoa(source+1)
	topic := streams.NewTopic(s.Table.Name, serde.Bytes, inputs)
	if s.Time != nil {
		topic = topic.WithTimestampExtractor(q.eventTime(s))
	}
	records := streams.StreamFrom(q.builder, topic, streams.WithName(name+"-source"))
	watch := q.newKeyWatch(s)
	return step(records, name, func(c *stepContext) (func(inputRecord) error, error) {
		r := q.newReader(source)
		r.keyWatch = watch
		return func(from inputRecord) error {
			if hasRow, err := r.decode(c, from); err != nil || !hasRow {
				return unavailable(err)
			}
			q.watchLead(source, from.Timestamp)
			key, taken, passes, err := take(&r.reading)
			if err != nil || !passes {
				return err
			}
			if err := r.keepResults(from.Timestamp.UnixMilli()); err != nil {
				return err
			}
			s.Types.Add(r.decoder)
			if source > 0 || !q.Output.KeepsKey {
				from.Headers = nil
			}
			return forward(c, from, key, taken)
		}, nil
	})
}

// unavailable keeps the handlers from skipping a record while the registry does not answer.
func unavailable(err error) error {
	if _, isRegistry := errors.AsType[*tables.RegistryError](err); isRegistry {
		return fmt.Errorf("%w: %w", serde.ErrUnavailable, err)
	}
	return err
}

// eventTime returns the timestamp extractor of a source. A record without a valid time must not move time, and fails when it is read.
func (q *query) eventTime(s *plan.Source) func(inputRecord, time.Time) (time.Time, error) {
	readers := sync.Pool{New: func() any { return q.NewTimeReader(s, q.schemas) }}
	return func(r inputRecord, partitionTime time.Time) (time.Time, error) {
		reader := readers.Get().(*continuous.TimeReader)
		defer readers.Put(reader)
		raw := tables.Record{Timestamp: r.Timestamp.UnixMilli(), Key: r.Key, Headers: headersOf(r.Headers)}
		if r.Value != nil {
			raw.Value = r.Value.bytes
		}
		ms, hasTime, err := reader.Read(q.ctx, &raw, q.now())
		if errors.Is(unavailable(err), serde.ErrUnavailable) || err != nil && r.Value == nil {
			return time.Time{}, unavailable(err)
		}
		if r.Value != nil {
			r.Value.hasOwnTime, r.Value.timestamp, r.Value.timeFlaw = true, raw.Timestamp, err
		}
		if !hasTime {
			ms = max(partitionTime.UnixMilli(), 0)
		}
		return time.UnixMilli(ms), nil
	}
}

func headersOf(headers []streams.Header) (all []batch.Header) {
	for _, h := range headers {
		all = append(all, batch.Header(h))
	}
	return all
}

// reader decodes the records of one source in one task.
type reader struct {
	*query
	reading
	source      int
	decoder     *tables.Decoder
	keys        *continuous.KeyReader // may be nil
	keyWatch    *keyWatch             // may be nil
	identity    []byte
	usesHeaders bool
	isFirst     bool // of the sources that read its topic
	count       int64
	ages        checkedAges
}

func (q *query) newReader(source int) *reader {
	s := q.Sources[source]
	r := &reader{query: q, source: source, decoder: tables.NewDecoder(s.Table, s.Uses, s.HasStar, q.schemas, q.Settings.Zone), isFirst: true}
	r.row, r.usesHeaders = newRow(q.Slots), r.decoder.UsesHeaders()
	if key := q.KeyOf(s); key != nil {
		r.keys = key.NewReader(q.Slots, q.schemas, q.Settings.Zone)
		r.keys.Rows = r.decoder
	}
	for _, other := range q.Sources[:source] {
		r.isFirst = r.isFirst && other.Table != s.Table
	}
	return r
}

func (r *reader) decode(c *stepContext, from inputRecord) (hasRow bool, err error) {
	s := r.Sources[r.source]
	if r.isFirst {
		r.tally.read.Add(1)
	}
	at, _ := c.RecordMetadata() // a source's records always have it
	r.record = tables.Record{Partition: at.Partition, Offset: at.Offset, Timestamp: from.Timestamp.UnixMilli(), Key: from.Key}
	var timeFlaw error
	if in := from.Value; in != nil {
		if r.record.Value, timeFlaw = in.bytes, in.timeFlaw; in.hasOwnTime {
			r.record.Timestamp = in.timestamp
		}
	}
	if r.usesHeaders {
		r.record.Headers = headersOf(from.Headers)
	}
	r.reading.env = r.query.env(c, r.row)
	if r.event, err = r.decoder.Decode(r.ctx, &r.record, r.row); err != nil || r.event == tables.Nothing {
		return false, err
	}
	if r.event == tables.Deletion && s.Table.Read != tables.CurrentRows {
		r.tally.tombstones.Add(1)
		return false, nil
	}
	if hasFields := r.event == tables.Row || r.record.Key == nil; hasFields {
		err = s.Compute(r.reading.env)
	}
	if r.keys != nil && err == nil {
		r.key, err = r.keys.Read(r.ctx, &r.record, r.event, r.reading.env)
	}
	if err == nil {
		err = timeFlaw
	}
	if s.Snapshots != nil && s.Snapshots.Repeats(r.decoder, &r.record) {
		r.tally.snapshots.add(1, s.Table.Name)
	}
	r.setOrigin()
	r.watchKey(s)
	r.watchFields(s)
	return err == nil, err
}

func (r *reader) setOrigin() {
	origin := r.row.origin()
	clear(origin)
	origin[originSource] = value.NewBigint(int64(r.source))
	origin[originPartition] = value.NewBigint(int64(r.record.Partition))
	origin[originOffset] = value.NewBigint(r.record.Offset)
}

// keepRecord puts what later steps need of the record into a row's origin.
func (q *query) keepRecord(r row, in *reading) {
	hasLetters := q.Settings.DeadLetterTopic != ""
	if hasLetters || q.Output.KeepsKey {
		r.origin()[originKey] = bytesValue(in.record.Key)
	}
	if hasLetters || q.PassesValues() {
		r.origin()[originValue] = bytesValue(in.record.Value)
	}
}

// watchFields looks at the first records, and then at one in many.
func (r *reader) watchFields(s *plan.Source) {
	const interval = 100
	if r.count++; r.count < interval || r.count%interval == 0 || r.decoder.HasNews() {
		r.decoder.CompareVersions(r.ctx, &r.record, r.row)
		r.tally.noteFields(s.Table, r.decoder)
	}
}

// firstRows passes on the rows of the first source that meet the early conditions.
func (q *query) firstRows(in *reading) (key []byte, r row, passes bool, err error) {
	if in.event == tables.Row {
		if passes, err = q.Early.Holds(in.env); err != nil {
			return nil, nil, false, err
		}
	}
	if !passes && !q.FollowsTable() {
		return nil, nil, false, nil
	}
	r = in.spare.derive(in.row, q.Slots)
	q.keepRecord(r, in)
	if passes {
		copy(r, in.row.values())
	} else {
		r.setGone()
	}
	switch {
	case q.RowKey != nil:
		key, err = q.Output.KeyOf(in.env)
		r.origin()[originKey] = bytesValue(key)
	case q.FollowsTable() && in.record.Key == nil:
		err = &tables.Misfit{Problem: "the record has no key, so it is unknown which row it replaces", Remedy: "declare a PRIMARY KEY"}
	}
	return nil, r, true, err
}
