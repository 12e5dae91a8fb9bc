package connector

// This is the topology of plan version 1, from data format 8, which continuous.FirstVersion describes. Each record goes alone through
// topics and stores, with all slots of the sources. Stored queries depend on its names and encodings, so they never change.

import (
	"bytes"
	"cmp"
	"errors"
	"iter"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

func (q *query) firstVersion() *stream {
	rows := q.read(0, q.firstRows)
	if q.Interval != nil {
		rows = q.joinStreams(rows)
	}
	for i := range q.Lookups {
		rows = q.lookUp(rows, i)
	}
	if q.Grouping != nil {
		return q.group(rows)
	}
	return step(rows, "select", q.selectRows)
}

// input is a value of an input topic.
type input struct {
	bytes []byte
	// The function that finds the event time sets these, because the record then has that time instead of its own.
	hasOwnTime bool
	timestamp  int64
	timeFlaw   error
}

var inputs = serde.New(
	func(dst []byte, in *input) ([]byte, error) { return append(dst, in.bytes...), nil },
	func(b []byte) (*input, error) { return &input{bytes: bytes.Clone(b)}, nil })

type inputRecord = streams.Record[[]byte, *input]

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
		r := q.newReader(s, s, newRow(q.RowSlots))
		r.keyWatch, r.isFirst = watch, !slices.ContainsFunc(q.Sources[:source], func(other *plan.Source) bool { return other.Table == s.Table })
		return func(from inputRecord) error {
			ms, now := from.Timestamp.UnixMilli(), q.now()
			in := cmp.Or(from.Value, &input{})
			if !in.hasOwnTime {
				in.timestamp = ms
			}
			hasRow, err := r.decode(c, q.env(c, r.row), from.Key, in.bytes, in.timestamp, from.Headers)
			if err != nil || !hasRow {
				return unavailable(err)
			} else if in.timeFlaw != nil {
				return unavailable(in.timeFlaw)
			}
			q.watchLead(s, ms, now)
			key, taken, passes, err := take(&r.reading)
			if err != nil || !passes {
				return err
			}
			if err := r.keepResults(s, ms, now); err != nil {
				return err
			}
			s.Types.Add(r.decoder)
			if source > 0 || !q.Output.KeepsKey {
				from.Headers = nil
			}
			from.Headers = q.resultHeaders(from.Headers)
			return forward(c, from, key, taken)
		}, nil
	})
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
	r = in.spare.derive(in.row, q.RowSlots)
	q.keepRecord(r, in)
	if passes {
		copy(r, in.row.values())
	} else {
		r.setGone()
	}
	if q.FollowsTable() {
		err = q.setRowKey(r, in)
	}
	return nil, r, true, err
}

// ownSlots returns the row of a joined source.
func ownSlots(s *plan.Source, from row) row {
	r := from.derived(len(s.Slots))
	for i, slot := range s.Slots {
		r[i] = from[slot]
	}
	return r
}

func (q *query) joinStreams(rows *stream) *stream {
	const name = continuous.JoinStep
	j, s := q.Interval, q.Sources[1]
	lefts := step(rows, name+"-key", func(c *stepContext) (func(record) error, error) {
		return func(r record) error {
			key, err := joinKey(j.Left, j.OfLeft, q.env(c, r.Value))
			if err != nil || key == nil && !j.IsLeft {
				return err
			}
			return forward(c, r, key, r.Value)
		}, nil
	})
	rights := q.read(1, func(in *reading) ([]byte, row, bool, error) {
		key, err := joinKey(j.Right, j.OfRight, in.env)
		r := ownSlots(s, in.row)
		q.keepRecord(r, in)
		return key, r, key != nil, err
	})
	return step(q.joinWithin([]*stream{lefts}, []*stream{rights}), name+"-match", q.matchStreams)
}

func (q *query) matchStreams(c *stepContext) (func(pairRecord) error, error) {
	return func(r pairRecord) error {
		joined := slices.Clone(r.Value.left) // it can have more partners
		if r.Value.right != nil {
			if err := q.Sources[1].SetRow(joined, r.Value.right.values()); err != nil {
				return err
			}
		}
		if holds, err := q.Interval.Matches(q.env(c, joined)); !holds {
			return err
		}
		return forward(c, r, r.Key, joined)
	}, nil
}

func (q *query) lookUp(rows *stream, i int) *stream {
	l, name := q.Lookups[i], continuous.LookupStep(i)
	keyed := step(rows, name+"-key", func(c *stepContext) (func(record) error, error) {
		return func(r record) error {
			key, err := lookupKey(l, r.Value, q.env(c, r.Value))
			if err != nil {
				return err
			}
			return forward(c, r, key, r.Value)
		}, nil
	})
	table := func() *stream {
		return q.read(slices.Index(q.Sources, l.Source), func(in *reading) ([]byte, row, bool, error) {
			if in.event == tables.Deletion {
				return in.key, nil, true, nil
			}
			return in.key, ownSlots(l.Source, in.row), true, nil
		})
	}
	return step(q.joinTable([]*stream{keyed}, table, i), name+"-match", func(c *stepContext) (func(pairRecord) error, error) {
		match := q.matcher(i)
		return func(r pairRecord) error {
			joined := r.Value.left
			setRow := func(found row) error {
				if found == nil {
					return l.Source.SetRow(joined, nil)
				}
				return l.Source.SetRow(joined, found.values())
			}
			if passes, err := match(&r, joined, q.env(c, joined), setRow); !passes {
				return err
			}
			return forward(c, r, nil, joined)
		}, nil
	})
}

func (q *query) group(rows *stream) *stream {
	const name = continuous.GroupStep
	g, s := wholeGroups{q, q.Groups[0]}, q.serdes[name]
	grouped := g.byKey([]*stream{step(rows, name+"-key", g.groupInputs)})
	named, changes := streams.WithName(name+"-aggregate"), streams.WithName(name+"-changes")
	switch {
	case q.Window == nil:
		store := streams.NewKVStore(name, s.keys, s.groups)
		if q.Output.IsUpdating {
			store = store.WithCaching()
		}
		groups := streams.Aggregate(grouped, g.newGroup, g.addToGroup, store, named).ToStream(changes)
		return step(groups, "select", selectGroups(q, func(key []byte) ([]byte, plan.Bounds) { return key, plan.Bounds{} }))
	case q.Window.IsSession():
		split := func(key streams.Windowed[[]byte]) ([]byte, plan.Bounds) { return key.Key, g.sessionBounds(key) }
		return step(g.sessions(grouped), "select", selectGroups(q, split))
	}
	store, windowed := streams.NewWindowStore(name, s.keys, s.groups), grouped.WindowedBy(q.windows())
	if q.ClosesWindows {
		windowed = windowed.EmitOnWindowClose()
	} else if q.Output.IsUpdating {
		store = store.WithCaching()
	}
	return step(streams.AggregateByWindow(windowed, g.newGroup, g.addToGroup, store, named).ToStream(changes), "select", selectGroups(q, q.splitWindowed))
}

func (g wholeGroups) groupInputs(c *stepContext) (func(record) error, error) {
	var spare spareRow
	return func(r record) error {
		env := g.env(c, r.Value)
		if holds, err := g.Late.Holds(env); !holds {
			return err
		}
		key, inputs, err := g.inputsOf(env, r.Value, &spare)
		if err != nil {
			return err
		}
		return forward(c, r, key, inputs)
	}, nil
}

func (q *query) windows() streams.Windows {
	if w := q.Window; w.Zone == time.UTC {
		return streams.Hopping(w.Size, w.Slide).WithGrace(q.Lateness)
	}
	return zonedWindows{q.Window, q.Lateness}
}

// zonedWindows follow the clocks of a zone.
type zonedWindows struct {
	window *plan.Window
	grace  time.Duration
}

func (z zonedWindows) WindowsFor(t time.Time) iter.Seq2[time.Time, time.Time] {
	return func(yield func(start, end time.Time) bool) {
		for _, bounds := range z.window.Append(nil, t.UnixMilli()) {
			if !yield(time.UnixMilli(bounds.Start), time.UnixMilli(bounds.End)) {
				return
			}
		}
	}
}

func (z zonedWindows) Size() time.Duration {
	const longestShift = 2 * time.Hour
	if z.window.FollowsClocks() {
		return z.window.Size + longestShift
	}
	return z.window.Size
}

func (z zonedWindows) GracePeriod() time.Duration { return z.grace }

// splitWindowed finds a window's end itself, since a store has only its start.
func (q *query) splitWindowed(key streams.Windowed[[]byte]) ([]byte, plan.Bounds) {
	w, start := q.Window, key.Start.UnixMilli()
	if w.FollowsClocks() {
		all := w.Append(nil, start)
		return key.Key, all[len(all)-1]
	}
	return key.Key, plan.Bounds{Start: start, End: start + w.Size.Milliseconds()}
}

// selectRows makes the results of a query without a grouping.
func (q *query) selectRows(c *stepContext) (func(record) error, error) {
	s, err := q.newSelector()
	var windows []plan.Bounds
	return func(r record) error {
		if q.Window == nil {
			return s.selectRow(c, r)
		}
		windows = q.Window.Append(windows[:0], r.Timestamp.UnixMilli())
		for _, bounds := range windows {
			q.Window.Set(r.Value, bounds)
			if err := s.selectRow(c, r); err != nil {
				return err
			}
		}
		return nil
	}, err
}

func (s *selector) selectRow(c *stepContext, r record) (err error) {
	env, passes := s.env(c, r.Value), !r.Value.isGone()
	if passes {
		if passes, err = s.Late.Holds(env); err != nil || !passes && !s.FollowsTable() {
			return err
		}
	}
	key := valueBytes(r.Value.origin()[originKey])
	if !s.Output.KeepsKey && !s.FollowsTable() {
		if key, err = s.Output.KeyOf(env); err != nil {
			return err
		}
	}
	if !passes {
		gone := r.Value.derived(1)
		s.dropValue(gone)
		return forward(c, r, key, gone)
	}
	result, err := s.result(env, r.Value)
	if err != nil {
		return err
	}
	return forward(c, r, key, result)
}

// selectGroups makes the results of a grouping.
func selectGroups[K any](q *query, split func(K) ([]byte, plan.Bounds)) starter[K, *group] {
	return func(c *stepContext) (func(streams.Record[K, *group]) error, error) {
		s, err := q.newSelector()
		open := q.tally.windowsOf(c.TaskID())
		return func(r streams.Record[K, *group]) error {
			groupKey, bounds := split(r.Key)
			open.close(bounds.End)
			key, result, passes, err := s.selectGroup(c, groupKey, bounds, r.Value)
			if err != nil {
				return groupError{err}
			} else if !passes {
				return nil
			}
			return c.Forward(record{Key: key, Value: result, Timestamp: r.Timestamp})
		}, err
	}
}

// selectGroup returns a nil result for a tombstone.
func (s *selector) selectGroup(c *stepContext, groupKey []byte, bounds plan.Bounds, g *group) (key []byte, result row, passes bool, err error) {
	if s.groupRow == nil {
		s.groupRow = make([]value.Value, s.Slots)
	}
	states := cmp.Or(g, wholeGroups{s.query, s.Groups[0]}.newGroup()).states // nil is a session that has been merged into another
	if err := s.Groups[0].SetRow(s.groupRow, groupKey, bounds, states); err != nil {
		return nil, nil, false, err
	}
	env, holds := s.env(c, s.groupRow), false
	if g != nil {
		holds, err = s.Having.Holds(env)
	}
	if needsTombstone := s.Output.IsUpdating && (g == nil || g.hasPassed); err != nil || !holds && !needsTombstone {
		return nil, nil, false, err
	}
	if key, err = s.Output.KeyOf(env); err == nil && holds {
		result, err = s.result(env, nil)
	}
	return key, result, true, err
}
