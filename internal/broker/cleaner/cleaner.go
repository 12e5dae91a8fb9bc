// Package cleaner decides which logs a node compacts, and shares threads, memory and bandwidth among them. Package storage
// does the compaction.
//
// One run on a large table can take hours. So the periodic check only puts the logs that are due into a queue, and
// threads take them from there in turn. The internal topics have a queue, a thread and memory of their own: while they
// grow, each failover of a coordinator takes longer. An idle thread takes neither a goroutine nor memory.
package cleaner

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Options connects a Cleaner with its node.
type Options struct {
	Runtime loop.Runtime
	Node    kafka.NodeID
	Logger  *slog.Logger
	// Confirmed returns the time by which records age, in Unix milliseconds.
	Confirmed func() int64
	Stopped   func() bool
}

// Table is a log of a compacted topic.
type Table struct {
	Log   *storage.Log
	Limit func() int64 // returns the offset up to which it may be compacted
}

// Cleaner compacts the logs of a node. Its methods may be called from any goroutine.
type Cleaner struct {
	node     Options
	throttle throttle

	mu              sync.Mutex // guards the fields below, and those of the jobs
	shares          Shares
	jobs            []*job // the oldest first
	internal, other lane
	runs            Runs
}

// job is a log that is due. It lasts until a run has left nothing dirty, or the log is no longer due.
type job struct {
	Table
	since      time.Time
	dirtyBytes int64
	state      jobState
	mapFull    bool  // in the last run
	err        error // of the last run
}

type jobState int

const (
	resting jobState = iota // until the next check
	queued
	running
	finished
)

// lane is a queue with its threads.
type lane struct {
	queue []*job
	idle  []loop.Loop
	busy  int
}

// New returns a Cleaner that does nothing before the first check.
func New(o Options) *Cleaner { return &Cleaner{node: o, throttle: throttle{runtime: o.Runtime}} }

func (t Table) isInternal() bool {
	topic := t.Log.Partition().Topic
	return kafka.IsInternal(topic) || kafka.IsServiceTopic(topic)
}

// Check applies settings, and begins to compact the tables that are due. As in Kafka, a change of the shares ends the
// runs in progress.
func (c *Cleaner) Check(settings Settings, tables []Table) {
	dirty := map[*storage.Log]int64{}
	for _, t := range tables {
		if backlog := t.Log.Rewriter().Backlog(c.node.Confirmed(), t.Limit()); backlog.Due {
			dirty[t.Log] = backlog.DirtyBytes
		}
	}
	c.throttle.setRate(settings.BytesPerSecond)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.shares = settings.Shares
	c.updateJobs(tables, dirty)
	c.dispatch()
}

// updateJobs gives a job to each log in dirty, and to no other unless it is running. The caller must hold mu.
func (c *Cleaner) updateJobs(tables []Table, dirty map[*storage.Log]int64) {
	isOver := func(j *job) bool { return j.state == finished || j.state != running && dirty[j.Log] == 0 }
	c.jobs = slices.DeleteFunc(c.jobs, isOver)
	c.internal.queue = slices.DeleteFunc(c.internal.queue, isOver)
	c.other.queue = slices.DeleteFunc(c.other.queue, isOver)
	var again []*job
	known := map[*storage.Log]bool{}
	for _, j := range c.jobs {
		j.dirtyBytes, known[j.Log] = dirty[j.Log], true
		if j.state == resting {
			again = append(again, j)
		}
	}
	for _, t := range tables {
		if dirty[t.Log] > 0 && !known[t.Log] {
			j := &job{Table: t, since: c.node.Runtime.Now(), dirtyBytes: dirty[t.Log]}
			c.jobs = append(c.jobs, j)
			c.enqueue(j)
		}
	}
	for _, j := range again { // they have had a turn
		c.enqueue(j)
	}
}

func (c *Cleaner) enqueue(j *job) {
	l := &c.other
	if j.isInternal() {
		l = &c.internal
	}
	j.state = queued
	l.queue = append(l.queue, j)
}

// dispatch gives queued jobs to free threads. The caller must hold mu.
func (c *Cleaner) dispatch() {
	if c.node.Stopped() {
		return
	}
	c.fill(&c.internal, min(c.shares.Threads, 1))
	c.fill(&c.other, c.shares.Threads)
}

func (c *Cleaner) fill(l *lane, threads int) {
	for l.busy < threads && len(l.queue) > 0 {
		if len(l.idle) == 0 {
			l.idle = append(l.idle, c.node.Runtime.Loop("cleaner"))
		}
		j, thread, shares := l.queue[0], l.idle[0], c.shares
		l.queue, l.idle = l.queue[1:], l.idle[1:]
		l.busy++
		j.state = running
		thread.Do(func() {
			stats, err := c.run(j.Table, shares)
			c.mu.Lock()
			defer c.mu.Unlock()
			c.record(j, stats, err)
			l.idle = append(l.idle, thread)
			l.busy--
			c.dispatch()
		})
	}
}

// run compacts a table once, if it is still due.
func (c *Cleaner) run(t Table, shares Shares) (storage.CleanerStats, error) {
	stopped := func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.shares != shares || c.node.Stopped() || !t.Log.Options().Compact
	}
	rewriter, now, upTo := t.Log.Rewriter(), c.node.Confirmed(), t.Limit()
	if stopped() || !rewriter.Backlog(now, upTo).Due {
		return storage.CleanerStats{Interrupted: true}, nil
	}
	limits := storage.CleanerLimits{MapBytes: shares.mapBytes(t.isInternal()), LoadFactor: shares.LoadFactor,
		Throttle: c.throttle.wait, Stopped: stopped}
	stats, err := rewriter.CleanWithin(limits, now, upTo)
	switch partition := t.Log.Partition().String(); {
	case err != nil:
		c.node.Logger.Warn("cannot compact log", "partition", partition, "error", err)
	case !stats.Interrupted:
		c.node.Logger.Info("compacted log", "partition", partition, "segments", stats.Segments, "bytes_before", stats.BytesBefore,
			"bytes_after", stats.BytesAfter, "first_dirty_offset", stats.FirstDirtyOffset, "buffer_full", stats.MapFull)
	}
	return stats, err
}

// record notes the result of a run. The caller must hold mu.
func (c *Cleaner) record(j *job, stats storage.CleanerStats, err error) {
	j.state, j.mapFull, j.err = resting, false, err
	switch {
	case err != nil:
		c.runs.Failed++
	case stats.Interrupted:
	case stats.MapFull:
		j.mapFull = true
		c.runs.BufferFull++
	default:
		j.state = finished
		c.runs.Complete++
	}
}
