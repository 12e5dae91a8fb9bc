package connector

// This file connects package blocks to the streams library. A block is the one value of a row without an origin.

import (
	"fmt"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// heartbeat is how long a partition of a window may lack the time of a task that has records.
const heartbeat = time.Second

// routesTo returns a key for each partition.
func routesTo(partitions int) [][]byte {
	routes := make([][]byte, partitions)
	for n, missing := 0, partitions; missing > 0; n++ {
		key := fmt.Append(nil, n)
		if partition := kafka.PartitionOf(key, partitions); routes[partition] == nil {
			routes[partition], missing = key, missing-1
		}
	}
	return routes
}

// routeTo sends blocks through an exit.
func (f *flow) routeTo(exit string, routes [][]byte, times *rowTimes) blocks.Route {
	route, block := blocks.Route{Limits: f.limits, Partitions: len(routes), Progress: times.progress}, newRow(1)
	if idle := f.idleTimeout(); idle > 0 && f.closedUntil == nil && !f.FollowsClock() {
		route.Heartbeat = min(heartbeat, idle/4)
	}
	route.Send = func(partition int, bytes []byte, ms int64) error {
		block[0] = bytesValue(bytes)
		return f.c.ForwardTo(exit, record{Key: routes[partition], Value: block, Timestamp: time.UnixMilli(ms)})
	}
	return route
}

// blockOf returns a copy, or nil for a record that is no block. Its receiver finds that corrupt.
func blockOf(r record) []byte {
	if len(r.Value) != 1+originLength {
		return nil
	}
	return valueBytes(r.Value[0])
}

func (q *query) storeOfBytes(step string) streams.KVStore[[]byte, []byte] {
	return streams.NewKVStore(step, q.bytesOf(step), q.bytesOf(step))
}

func (q *query) bytesOf(step string) serde.Serde[[]byte] {
	return serde.WithFormat(borrowed, q.serdes[step].format)
}

// rowTimes is the time that a task tells a step. Only the step's own rows move it, so a WHERE protects its windows from other records.
type rowTimes struct {
	f           *flow
	readsTopics bool
	latest      int64
	leader      blocks.Progress // the latest row that was not ahead of the cluster's clock
}

func (f *flow) newRowTimes(readsTopics bool) *rowTimes {
	return &rowTimes{f: f, readsTopics: readsTopics, latest: -1, leader: blocks.Progress{Time: -1, Leader: blocks.Place{Source: blocks.NoSource}}}
}

// take is called as the current row leaves its segment, and returns its place.
func (t *rowTimes) take() blocks.Place {
	f, from := t.f, placeOfRow(t.f.row)
	t.latest, f.hasLeft = max(t.latest, f.time), true
	if f.time > t.leader.Time && f.time <= f.task.StreamTime() {
		t.leader = blocks.Progress{Time: f.time, Leader: from}
	}
	if f.Settings.DeadLetterTopic != "" {
		origin := f.origin().origin()
		from.Key, from.Value = origin[originKey], origin[originValue]
	}
	return from
}

func (t *rowTimes) progress() blocks.Progress {
	if t.f.closedUntil != nil {
		return blocks.Progress{Time: t.f.closedUntil(), Leader: blocks.Place{Source: blocks.NoSource}}
	}
	ms := min(t.latest, t.f.task.StreamTime()) // the task's time never passes the clock
	if ms >= 0 && !t.readsTopics {
		ms++ // a result has the last millisecond of a window, whose end has passed
	}
	return blocks.Progress{Time: ms, Leader: t.leader.Leader}
}

// errExpired is that of a record whose window has left the output.
var errExpired = fmt.Errorf("%w: the output no longer keeps its window", streams.ErrLate)

func (f *flow) reportLate(l *blocks.Late) {
	cause := streams.ErrLate
	if l.HasExpired {
		cause = errExpired
	}
	late := &streamhook.LateError{Err: &rowError{cause, rowOfPlace(l.From), l.Rows, time.UnixMilli(l.Time)}}
	if from := l.Leader.Leader; from.Source != blocks.NoSource && l.Leader.Time > 0 && from.Source < int64(len(f.Sources)) {
		topic := f.Sources[from.Source].Table.Name
		late.Leader = streamhook.Leader{Time: l.Leader.Time, Topic: topic, Partition: int32(from.Partition), Offset: from.Offset}
	}
	f.task.Late(late)
}
