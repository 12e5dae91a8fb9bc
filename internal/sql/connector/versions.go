package connector

// This file connects lookups.Versions to the streams library. The records of a temporal join wait in their repartition topic, until the
// table has all that its writers had when they arrived. So they need no store, and one wait covers a whole backlog.

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/lookups"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
)

// versionsSuffix ends the name of the repartition of a temporal join's table.
const versionsSuffix = "-versions"

// temporalLookup returns the segment of a lookup with AS OF and an event time.
func (q *query) temporalLookup(records, rows *stream, i int) *segment {
	l, name := q.Lookups[i], continuous.LookupStep(i)
	versions := q.versionsOf(rows, i)
	streamhook.Describe(versions, streamhook.Operator{LoadsFirst: true})
	lefts := streams.MapValues(records, func(r row) pair { return pair{left: r} }, streams.WithName(name+"-record"))
	store := q.storeOfBytes(name)
	s := newSegment(q, withChanges(lefts, versions, name), name+"-match", func(s *segment, f *flow) (func(pairRecord) error, error) {
		history := &lookups.Versions{Store: store.Open(f.c.ProcessorContext)}
		observe := f.task.Clock(streamhook.Clock{Name: name, Advance: func(watermark int64) error {
			history.Watermark = watermark
			return nil
		}})
		if !q.Settings.IgnoresUpstream {
			f.task.AwaitTables(q.tables[i].newGate(q.now))
		}
		match, err := q.matchLookup(s, f, i)
		return func(r pairRecord) error {
			ms := r.Timestamp.UnixMilli()
			observe(ms)
			if r.Value.left == nil {
				history.Put(r.Key, ms, encodeVersion(r.Value.right))
				return nil
			}
			found, err := history.At(r.Key, ms)
			if errors.Is(err, lookups.ErrForgotten) {
				return q.forgottenError(l, time.Duration(history.Watermark-ms)*time.Millisecond)
			}
			if found != nil {
				if r.Value.right, err = decodeRow(found); err != nil {
					return err
				}
			}
			return match(r)
		}, err
	}, streams.WithStores(store))
	s.operator = streamhook.Operator{HasClock: true, Grace: l.History}
	return s
}

func encodeVersion(r row) []byte {
	if r == nil {
		return nil
	}
	return value.AppendAll(nil, r)
}

// versionsOf brings the versions of a key to one task.
func (q *query) versionsOf(rows *stream, i int) *stream {
	name := continuous.LookupStep(i)
	if q.Lookups[i].Source.FollowsCommits {
		rows = q.orderCommits(rows, name)
	}
	return q.repartition([]*stream{rows}, name, name+versionsSuffix)
}

// forgottenError takes how far a record is before the history. A replacement keeps the state, which lacks the version.
func (q *query) forgottenError(l *continuous.Lookup, beyond time.Duration) error {
	return fmt.Errorf("the record needs a version that is older than the %v of history that AS OF keeps of %s; to keep more, %s then %s",
		l.History, l.Source.Table.Name, q.startOver(strings.TrimSuffix(continuous.AllowLateness(l.Source, 2*(l.History+beyond)), ";")+";"),
		q.rebuildRemedy(q.timing.name))
}
