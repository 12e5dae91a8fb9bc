package connector

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// borrowed copies nothing when it decodes. Its users only read the bytes.
var borrowed = serde.New(func(dst, b []byte) ([]byte, error) { return append(dst, b...), nil }, func(b []byte) ([]byte, error) { return b, nil })

type rawRecord = streams.Record[[]byte, []byte]

// scanOf returns the segment that reads a source's topic. All uses of a topic share one.
func (q *query) scanOf(source *plan.Source) *segment {
	for _, s := range q.segments {
		if len(s.sources) > 0 && s.sources[0].Table == source.Table {
			return s
		}
	}
	name := "read-" + strconv.Itoa(slices.Index(q.Inputs(), source.Table.Name)+1)
	records := streams.StreamFrom(q.builder, streams.NewTopic(source.Table.Name, borrowed, borrowed), streams.WithName(name+"-source"))
	watch := q.newKeyWatch(source)
	var options []streams.Option
	openKeys := func(*flow) blocks.Store { return nil }
	if source.Table.SkipsSnapshots() || source.Table.NeedsKeyChecker() {
		store := q.storeOfBytes(q.InsertsStep(source.Table))
		options = append(options, streams.WithStores(store))
		openKeys = func(f *flow) blocks.Store { return store.Open(f.c.ProcessorContext) }
	}
	start := func(s *segment, f *flow) (func(rawRecord) error, error) { return startScan(s, f, watch, openKeys(f)) }
	s := newSegment(q, records, name, start, options...)
	s.operator.SetsTime = true
	return s
}

// scanner decodes the records of a topic for some of its uses.
type scanner struct {
	*reader
	f       *flow
	times   *continuous.TimeReader // nil if a record's timestamp is its time
	sources []*plan.Source
	takes   []take
}

// startScan decodes a stream once for all its uses. Those of a table each have their own key, and so their own scanner.
func startScan(s *segment, f *flow, watch *keyWatch, keys blocks.Store) (func(rawRecord) error, error) {
	var scanners []*scanner
	for i, source := range s.sources {
		if i == 0 || source.Table.Read == tables.CurrentRows {
			scanners = append(scanners, &scanner{f: f})
		}
		next, err := s.stages[i](f)
		if err != nil {
			return nil, err
		}
		last := scanners[len(scanners)-1]
		last.sources, last.takes = append(last.sources, source), append(last.takes, next)
	}
	for i, one := range scanners {
		merged := plan.MergeSources(one.sources)
		one.reader = f.newReader(one.sources[0], merged, f.row)
		one.keyWatch, one.isFirst, f.reading = watch, i == 0, &one.reading
		one.rememberKeys(keys)
		if merged.Time != nil {
			one.times = f.NewTimeReader(one.timed(), f.schemas)
		}
		f.task.OnTurn(one.release)
	}
	return func(from rawRecord) error {
		hasFailed := false
		for _, one := range scanners {
			one.scan(&from, 0, &hasFailed)
			for element := 1; one.decoder.HasElement(element); element++ {
				one.scan(&from, element, &hasFailed)
			}
		}
		return nil
	}, nil
}

// release lets go of the last record. It is a part of its batch, which an idle task would otherwise keep in memory.
func (s *scanner) release(func() bool) error {
	s.record, s.key, s.f.headers = tables.Record{}, nil, nil
	s.decoder.Release()
	return nil
}

// timed returns the first source with an event time.
func (s *scanner) timed() *plan.Source {
	return s.sources[slices.IndexFunc(s.sources, func(source *plan.Source) bool { return source.Time != nil })]
}

// scan gives a row of a record to all uses, also if one fails.
func (s *scanner) scan(from *rawRecord, element int, hasFailed *bool) {
	f := s.f
	s.element = element
	f.begin(from.Timestamp.UnixMilli())
	hasRow, err := s.decode(f.c, f.env, from.Key, from.Value, f.time, from.Headers)
	if err == nil {
		err = s.setTime(hasRow)
	}
	if err == nil && hasRow {
		err = s.setRow(from)
	}
	for i := 0; i < len(s.takes) && err == nil && hasRow; i++ {
		if failure := s.give(i); failure != nil {
			f.failOnce(failure, hasFailed)
		}
	}
	if err == nil && hasRow && s.source.Table.UsesBefore && s.decoder.HasBefore() {
		err = s.giveBefore()
	}
	if err != nil {
		f.failOnce(err, hasFailed)
	}
}

// giveBefore follows the new row of an update with the deletion of its old one. A lookup needs that only if the primary key has changed.
func (s *scanner) giveBefore() (err error) {
	f, newKey := s.f, s.key
	f.begin(f.time)
	s.setOrigin()
	if _, err := s.decoder.DecodeBefore(s.ctx, &s.record, s.row); err != nil {
		return err
	}
	if err := s.source.Compute(f.env); err != nil {
		return err
	}
	s.event = tables.Deletion
	if s.source.WholeRow == nil {
		if s.key, err = s.keys.Read(s.ctx, &s.record, s.event, f.env); err != nil || bytes.Equal(s.key, newKey) {
			return err
		}
	}
	f.row.setGone()
	return s.give(0)
}

// failOnce passes a record's first error to the handlers, so that it has one dead letter. An error that needs a new attempt always goes there.
func (f *flow) failOnce(err error, hasFailed *bool) {
	if err = unavailable(err); !*hasFailed || errors.Is(err, serde.ErrUnavailable) {
		*hasFailed = true
		f.task.Fail(err)
	}
}

// setTime lets only valid times move the task's. A deletion without one has the time of the records before it.
func (s *scanner) setTime(hasRow bool) (err error) {
	f, hasTime := s.f, s.times == nil
	if hasTime && f.time < 0 {
		return &tables.Misfit{Problem: "the record has no timestamp"}
	}
	if s.times != nil && hasRow {
		if f.time, hasTime, err = s.times.Of(&s.record, s.event, f.env, f.clock()); err != nil {
			return err
		}
	}
	if !hasTime {
		f.time = max(f.task.StreamTime(), 0)
	} else if s.isFirst {
		f.task.SetTime(f.time)
	}
	return nil
}

// setRow gives the row of a table its key, since a deletion has nothing else.
func (s *scanner) setRow(from *rawRecord) error {
	f := s.f
	f.reading, f.scanned, f.headers = &s.reading, &s.record, nil
	if f.Output.KeepsKey && !f.IsLookedUp(s.sources[0]) {
		f.headers = f.resultHeaders(from.Headers)
	}
	if s.event == tables.Deletion {
		f.row.setGone()
	}
	if !f.FollowsTable() || s.sources[0] != f.Sources[0] {
		return nil
	}
	if f.committedAt = (value.Value{}); f.keepsCommits() && s.source.Table.IsEnvelope && from.Value != nil {
		f.committedAt = value.NewBigint(s.decoder.CommitMillis(&s.record))
	}
	f.keepRecord(f.row, &s.reading)
	f.reading = nil
	return f.setRowKey(f.row, &s.reading)
}

func (s *scanner) give(i int) error {
	f, source := s.f, s.sources[i]
	f.hasLeft = false
	f.watchLead(source, f.time, f.clock())
	if err := s.takes[i](); err != nil || !f.hasLeft {
		return err
	}
	source.Types.Add(s.decoder)
	return s.keepResults(source, f.time, f.clock())
}

// placeOfRow returns the position of the record that a row comes from.
func placeOfRow(r row) blocks.Place {
	origin := r.origin()
	if origin[originSource].IsNull() {
		return blocks.Place{Source: blocks.NoSource}
	}
	return blocks.Place{Source: origin[originSource].Int(), Partition: origin[originPartition].Int(), Offset: origin[originOffset].Int()}
}

// rowOfPlace is the inverse of placeOfRow.
func rowOfPlace(p blocks.Place) row {
	r := newRow(0)
	if origin := r.origin(); p.Source != blocks.NoSource {
		origin[originSource], origin[originPartition] = value.NewBigint(p.Source), value.NewBigint(p.Partition)
		origin[originOffset], origin[originKey], origin[originValue] = value.NewBigint(p.Offset), p.Key, p.Value
	}
	return r
}

// rowError is that of one of the rows in a record.
type rowError struct {
	error
	origin row
	rows   int64
	time   time.Time
}

func (e *rowError) Unwrap() error { return e.error }
