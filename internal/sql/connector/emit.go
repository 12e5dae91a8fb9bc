package connector

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// silence implements EMIT FIRST. A record without a value is a result of an earlier generation.
// The step keeps the times of each key's results, and drops a result that is nearer to one of them than the
// interval. Looking both ways gives one result for a burst, in whichever order its records arrive.
func (q *query) silence(all []*stream) *stream {
	const name = continuous.SilenceStep
	results := all[0]
	if !q.IsSilencedInPlace() {
		results = q.repartition(all, name, name)
	}
	if q.KeepsSilence {
		return q.keptSilence(results)
	}
	retention := 2*q.Silence + q.Lateness
	tree.Walk(q.Root, func(n tree.Node) {
		if w, isWindow := n.(*tree.Window); isWindow {
			retention += w.Size
		}
	})
	if j := q.Interval; j != nil {
		retention += max(j.Before, j.After, 0)
	}
	store := streams.NewWindowStore(name, q.serdes[name].keys, serde.Int32).WithRetention(retention)
	reach := q.Silence - time.Millisecond
	return step(results, name+"-silence", func(c *stepContext) (func(record) error, error) {
		emitted := store.Open(c.ProcessorContext)
		return func(r record) error {
			from := time.UnixMilli(max(r.Timestamp.Add(-reach).UnixMilli(), 0))
			if isCarried := r.Value == nil; isCarried {
				emitted.Put(r.Key, r.Timestamp, 1)
				return nil
			}
			for range emitted.Fetch(r.Key, from, r.Timestamp.Add(reach)) {
				return nil
			}
			streamhook.RequireRows(emitted, from) // otherwise, it may repeat a result that the store has forgotten
			emitted.Put(r.Key, r.Timestamp, 1)
			return c.Forward(r)
		}, nil
	}, streams.WithStores(store))
}

// silenceSpace is the first byte of the entries of keptSilence.
const silenceSpace = 0

// keptSilence is for a query without a WATERMARK. It cuts time into windows of the interval, in each of which a key has one result at most.
func (q *query) keptSilence(results *stream) *stream {
	const name, space = continuous.SilenceStep, silenceSpace
	store, interval := q.storeOfBytes(name), q.Silence.Milliseconds()
	return step(results, name+"-silence", func(c *stepContext) (func(record) error, error) {
		f, emitted := &flow{query: q, c: c, task: streamhook.TaskOf(c.ProcessorContext)}, store.Open(c.ProcessorContext)
		kept := blocks.NewKeptWindows(emitted, space, q.limits, f.keptFor)
		f.task.OnTurn(kept.Work)
		keyOf := func(end int64, key []byte) []byte { return append(blocks.WindowKey(nil, space, end), key...) }
		return func(r record) error {
			defer kept.Flush()
			ms := r.Timestamp.UnixMilli()
			end, isKnown := ms-ms%interval+interval, true
			if isCarried := r.Value == nil; isCarried {
				stored, _ := emitted.Get(keyOf(end, r.Key))
				if other, _ := binary.Varint(stored); kept.Admit(end) && ms > other {
					emitted.Put(keyOf(end, r.Key), binary.AppendVarint(nil, ms))
				}
				return nil
			}
			for _, near := range []int64{end, end - interval, end + interval} {
				stored, exists := emitted.Get(keyOf(near, r.Key))
				if other, _ := binary.Varint(stored); exists && max(other-ms, ms-other) < interval {
					return nil
				}
				isKnown = isKnown && (near == 0 || kept.Has(near))
			}
			if !isKnown || !kept.Admit(end) {
				f.reportLate(&blocks.Late{Rows: 1, Time: ms, From: placeOfRow(r.Value), HasExpired: true})
				return nil
			}
			emitted.Put(keyOf(end, r.Key), binary.AppendVarint(nil, ms))
			return c.Forward(r)
		}, nil
	}, streams.WithStores(store))
}

// keepLatest orders the results for the rows of a table. Lookups send them through different tasks, and a key can have records in
// several partitions. It also spares the output the tombstones of keys that it has never had.
func (q *query) keepLatest(results *stream) *stream {
	const name = continuous.RowsStep
	s := q.serdes[name]
	store := streams.NewKVStore(name, s.keys, s.rows)
	if q.IdentifiesRows() {
		results = step(results, name+"-key", q.identifyRows)
	}
	return step(q.repartition([]*stream{results}, name, name), name+"-order", func(c *stepContext) (func(record) error, error) {
		latest, types := store.Open(c.ProcessorContext), q.newResultTypes()
		deletions := q.sweepMarks(c, latest)
		return func(r record) error {
			last, lastTime, isKnown := latest.GetWithTimestamp(r.Key)
			key := r.Key
			if q.IdentifiesRows() {
				key = q.keyBytes(r.Value, last)
			}
			if isKnown && last.origin()[originPartition].Int() != r.Value.origin()[originPartition].Int() {
				deletions.NoteSpread()
			}
			if isKnown && !q.replaces(r, last, lastTime) {
				return nil
			}
			hasRow, mark := !r.Value[0].IsNull(), r.Value.derived(1)
			mark[0] = value.NewBoolean(hasRow)
			clear(mark.origin()[originKey:])
			if q.IdentifiesRows() {
				mark.origin()[originKey] = bytesValue(key)
			}
			if q.keepsCommits() {
				if mark = slices.Insert(mark, 1, commitOf(r, last)); !mark[1].IsNull() {
					r.Timestamp = time.UnixMilli(mark[1].Int())
				}
			}
			latest.Put(r.Key, mark) // with the timestamp of its record
			if !hasRow {
				deletions.Note(markOf(mark, r.Timestamp.UnixMilli()))
			}
			switch {
			case hasRow:
				r.Headers = types.addTo(r.Headers, key, r.Value)
				return forward(c, r, key, r.Value)
			case isKnown && last[0].IsTrue():
				r.Headers = types.addTo(r.Headers, key, nil)
				return forward(c, r, key, nil)
			}
			return nil
		}, nil
	}, streams.WithStores(store))
}

// keepsCommits reports whether the results for change events have the times of their commits, which AS OF on the output needs. Results and
// marks then have a second value: that time, or NULL for other records.
func (q *query) keepsCommits() bool {
	return q.FollowsTable() && q.Version.Has(planversion.CopiedCommits)
}

// commitOf returns that time for a result. It is not before that of the key's last result, whose mark may be nil.
func commitOf(r record, last row) value.Value {
	switch own := r.Value[1]; {
	case last == nil || last[1].IsNull():
		return own
	case !own.IsNull():
		return value.NewBigint(max(own.Int(), last[1].Int()))
	case last[0].IsTrue():
		return value.NewBigint(max(r.Timestamp.UnixMilli(), last[1].Int()))
	}
	return last[1] // the tombstone after an event has only the time of its capture
}

// replaces orders the records of one partition by their offsets, and others by their timestamps.
func (q *query) replaces(r record, last row, lastTime time.Time) bool {
	own, other := r.Value.origin(), last.origin()
	partition, otherPartition := own[originPartition].Int(), other[originPartition].Int()
	switch {
	case partition == otherPartition:
		// Only lookups can reorder them, and a topic that was created again has lower offsets and new timestamps.
		return len(q.Lookups) == 0 || own[originOffset].Int() > other[originOffset].Int() || r.Timestamp.Sub(lastTime) > time.Minute
	case r.Timestamp.Equal(lastTime):
		q.tally.ties.add(1, q.Sources[0].Table.Name)
		return partition > otherPartition
	}
	return r.Timestamp.After(lastTime)
}
