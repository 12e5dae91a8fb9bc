package connector

// This file connects package groups to the streams library. A block is the one value of a row without an origin.

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/groups"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// heartbeat is how long a partition of a window may lack the time of a task that has records.
const heartbeat = time.Second

// groupOf returns the segment that has the results of a group.
func (q *query) groupOf(g *continuous.Group) *segment {
	if g.Window.IsSession() {
		return q.sessionsOf(g)
	}
	partitions := q.partitions
	if g.IsInPlace {
		partitions = 1
	}
	routes := routesTo(partitions)
	sent := q.collect(g.Input(), true, func(f *flow, exit string) (take, error) { return f.combine(g, exit, routes), nil })
	blocks := sent[0]
	if !g.IsInPlace {
		blocks = q.repartition(sent, g.Step, g.Step)
	}
	bytes := serde.WithFormat(borrowed, q.serdes[g.Step].format)
	store := streams.NewKVStore(g.Step, bytes, bytes)
	s := newSegment(q, blocks, g.Step+"-table", func(s *segment, f *flow) (func(record) error, error) {
		return startTable(s, f, g, store.Open(f.c.ProcessorContext))
	}, streams.WithStores(store))
	s.operator = streamhook.Operator{Buffers: !g.Closes && !g.EmitsEachRow, HasClock: g.Window != nil, Grace: g.Lateness}
	if g.Closes {
		s.operator.Window = g.Window.Size
	}
	return s
}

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

func (f *flow) combine(g *continuous.Group, exit string, routes [][]byte) take {
	hasLetters, block := f.Settings.DeadLetterTopic != "", newRow(1)
	times := &rowTimes{f: f, group: g, latest: -1, leader: groups.Progress{Time: -1, Leader: groups.Place{Source: groups.NoSource}}}
	config := groups.SenderConfig{Limits: f.limits, Partitions: len(routes), SendsRows: hasLetters || g.EmitsEachRow, Progress: times.progress}
	if idle := f.idleTimeout(); idle > 0 && f.closedUntil == nil && !f.FollowsClock() {
		config.Heartbeat = min(heartbeat, idle/4)
	}
	config.Send = func(partition int, bytes []byte, ms int64) error {
		block[0] = bytesValue(bytes)
		return f.c.ForwardTo(exit, record{Key: routes[partition], Value: block, Timestamp: time.UnixMilli(ms)})
	}
	sender := groups.NewSender(g, config)
	sender.Buffer = f.task.Buffer(sender.Flush)
	return func() error {
		from := placeOfRow(f.row)
		times.note(&from)
		if hasLetters {
			origin := f.origin().origin()
			from.Key, from.Value = origin[originKey], origin[originValue]
		}
		f.hasLeft = true
		return sender.Add(f.env, f.time, &from)
	}
}

// rowTimes is the time that a task tells a group. Only the group's own rows move it, so a WHERE protects its windows from other records.
type rowTimes struct {
	f      *flow
	group  *continuous.Group
	latest int64
	leader groups.Progress // the latest row that was not ahead of the cluster's clock
}

// note takes the current row.
func (t *rowTimes) note(from *groups.Place) {
	ms := t.f.time
	t.latest = max(t.latest, ms)
	if ms > t.leader.Time && ms <= t.f.task.StreamTime() {
		t.leader = groups.Progress{Time: ms, Leader: *from}
	}
}

func (t *rowTimes) progress() groups.Progress {
	if t.f.closedUntil != nil {
		return groups.Progress{Time: t.f.closedUntil(), Leader: groups.Place{Source: groups.NoSource}}
	}
	ms := min(t.latest, t.f.task.StreamTime()) // the task's time never passes the clock
	if ms >= 0 && !t.group.ReadsTopics {
		ms++ // a result has the last millisecond of a window, whose end has passed
	}
	return groups.Progress{Time: ms, Leader: t.leader.Leader}
}

// tableOutput passes on the results of a group in one task.
type tableOutput struct {
	*flow
	group *continuous.Group
	next  take
}

func startTable(s *segment, f *flow, g *continuous.Group, store groups.Store) (func(record) error, error) {
	out := &tableOutput{flow: f, group: g}
	table, err := groups.NewTable(g, groups.TableConfig{Limits: f.limits, Store: store, Output: out, TakesLate: f.FollowsClock() && g.OwnsWindow})
	if err != nil {
		return nil, err
	}
	table.Buffer = f.task.Buffer(func() error { return retriable(table.Flush()) })
	if g.Closes {
		f.closedUntil = table.Time
	}
	if g.Window != nil {
		advance := func(watermark int64) error { return retriable(table.Advance(watermark)) }
		table.Observe = f.task.Clock(streamhook.Clock{Name: g.Step, Advance: advance, EarliestHeld: table.EarliestHeld})
		showWaiting := f.watchWaiting(g)
		f.task.OnTurn(func(isOver func() bool) error {
			defer func() { showWaiting(table.Waiting()) }()
			return retriable(table.Work(isOver))
		})
	}
	out.next, err = s.stages[0](f)
	return func(r record) error {
		if len(r.Value) != 1+originLength {
			return errCorruptRow
		}
		return retriable(table.Receive(valueBytes(r.Value[0])))
	}, err
}

// retriable lets a task start again, with the configuration that another one has already.
func retriable(err error) error {
	if errors.Is(err, groups.ErrNewerLayout) {
		return fmt.Errorf("%w: %w", serde.ErrUnavailable, err)
	}
	return err
}

// watchWaiting returns the function that tells the status of a task's earliest open window.
func (f *flow) watchWaiting(g *continuous.Group) func(end int64) {
	if g != f.waitingGroup() {
		return func(int64) {}
	}
	open := f.tally.windowsOf(f.c.TaskID())
	f.c.onClose = func() { f.tally.forgetWindows(f.c.TaskID()) }
	return open.waitFor
}

// waitingGroup returns the first group with final results, or nil. The others wait for that.
func (q *query) waitingGroup() *continuous.Group {
	if i := slices.IndexFunc(q.Groups, func(g *continuous.Group) bool { return g.Closes }); i >= 0 {
		return q.Groups[i]
	}
	return nil
}

// Emit implements groups.Output.
func (o *tableOutput) Emit(r *groups.Result) (isWritten bool) {
	o.begin(r.Time)
	clear(o.row.origin())
	o.wasWritten = r.WasWritten
	err := o.group.SetRow(o.row, r.Key, r.Bounds, r.States)
	if err == nil {
		err = o.next()
	}
	if err != nil {
		o.Fail(err)
		return r.WasWritten
	}
	return !o.row.isGone()
}

// Fail implements groups.Output.
func (o *tableOutput) Fail(err error) { o.task.Fail(groupError{err}) }

// Late implements groups.Output.
func (o *tableOutput) Late(l *groups.Late) {
	if l.IsPartly {
		o.tally.partlyLate.add(l.Rows, o.group.Step)
		return
	}
	late := &streamhook.LateError{Err: &rowError{streams.ErrLate, rowOfPlace(l.From), l.Rows, time.UnixMilli(l.Time)}}
	if from := l.Leader.Leader; from.Source != groups.NoSource && l.Leader.Time > 0 && from.Source < int64(len(o.Sources)) {
		late.Leader = streamhook.Leader{Time: l.Leader.Time, Topic: o.Sources[from.Source].Table.Name, Partition: int32(from.Partition), Offset: from.Offset}
	}
	o.task.Late(late)
}
