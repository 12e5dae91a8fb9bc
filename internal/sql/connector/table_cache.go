package connector

// A worker's cache of a lookup's table is a copy of the lookup's own store, read from its changelog. Reading the table's topic instead
// would repeat all that decides its rows: keys with several encodings or partitions, filters, records that do not fit, and gaps.
//
// Nothing follows the changelog in the background. A refresh lists the ends of the stream, and then those of the table. If the latter have
// not moved, that is all. Otherwise, it waits until the query has committed them, and then the ends of the table's repartition topic, and
// reads the changelog to its end. These ends are high watermarks, so an open transaction is awaited too. A query that stops at a gap in the
// table never commits them.
//
// The cache is loaded when a task asks for it, and dropped after any error, when it outgrows its memory, and when no task uses it.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit/direct"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// cacheLimits say when a table is cached.
type cacheLimits struct {
	bytes   int64         // of one table
	records int           // see busyInterval
	calm    time.Duration // the least time between two changes of the table that delay a task's records
	idle    time.Duration // after which a cache without a request is dropped

	firstPause, longestPause time.Duration // before the next attempt
}

var usualCacheLimits = cacheLimits{
	bytes: 32 << 20, records: 1000, calm: 5 * time.Second, idle: time.Minute,
	firstPause: 5 * time.Second, longestPause: 10 * time.Minute,
}

const (
	// These are the pauses between two looks at the query's commits.
	firstCommitPause, longestCommitPause = 10 * time.Millisecond, 80 * time.Millisecond
	changelogFetchBytes                  = 256 << 10
)

var (
	errUncovered  = errors.New("the stream's listed end is before the record")
	errResting    = errors.New("the cache has failed recently")
	errOtherTopic = errors.New("the topic has been created again")
	errOtherRows  = errors.New("the cache has been loaded again")
)

// lease lets the tasks of the stream use a cache's rows. It does not change.
type lease struct {
	rows    *cachedRows
	cluster *tables.Cluster // open for as long as the rows are cached
	begunAt time.Time
	ends    admin.Offsets // of the records that it covers
	changes int64         // counts the refreshes that have found the table changed
	settled int64         // see cachedLookup; only a handover sets it
}

// tableCache is safe for concurrent use.
type tableCache struct {
	*query
	host     host.Host
	limits   cacheLimits
	memory   func(bytes int64) bool // see engine.takeForCache
	lifetime context.Context
	stop     context.CancelFunc
	requests sync.WaitGroup

	mu         sync.Mutex // held during a refresh
	latest     *lease     // nil unless the table is cached
	tableEnds  map[int32]int64
	changelog  follow.Cursor
	idle       *time.Timer
	pause      time.Duration
	restsUntil time.Time
}

func (e *engine) newTableCache(q *query, h host.Host) *tableCache {
	c := &tableCache{query: q, host: h, limits: e.cacheLimits, memory: e.takeForCache}
	c.lifetime, c.stop = context.WithCancel(q.ctx)
	return c
}

// close is called when the query's tasks have ended.
func (c *tableCache) close() {
	c.stop()
	c.requests.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop()
}

func (c *tableCache) drop() {
	if c.latest == nil {
		return
	}
	c.idle.Stop()
	c.latest.rows.drop()
	c.latest.cluster.Client.Close()
	c.latest = nil
}

func (c *tableCache) dropIfIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.latest != nil && time.Since(c.latest.begunAt) >= c.limits.idle {
		c.drop()
	}
}

// start runs a task's request.
func (c *tableCache) start(request func(context.Context) (*lease, error)) *leaseRequest {
	ctx, cancel := context.WithCancel(c.lifetime)
	r := &leaseRequest{answer: make(chan *lease, 1), cancel: cancel}
	c.requests.Go(func() {
		var granted *lease
		err := host.Guard(func() (err error) {
			granted, err = request(ctx)
			return err
		})
		if err != nil {
			c.host.Logger.Debug("a lookup goes on without the cache of its table", "error", err)
			granted = nil
		}
		r.answer <- granted
	})
	return r
}

// refresh returns a lease that was begun after the call. Tasks that ask at the same time share one.
func (c *tableCache) refresh() (*lease, error) {
	askedAt := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.latest != nil && c.latest.begunAt.After(askedAt):
		return c.latest, nil
	case askedAt.Before(c.restsUntil):
		return nil, errResting
	}
	ctx, cancel := context.WithTimeout(c.lifetime, requestTimeout)
	defer cancel()
	if err := c.update(ctx); err != nil {
		c.drop()
		c.pause = backoff.Double(c.pause, c.limits.firstPause, c.limits.longestPause)
		c.restsUntil = time.Now().Add(c.pause)
		return nil, err
	}
	c.pause = 0
	c.idle.Reset(c.limits.idle)
	return c.latest, nil
}

func (c *tableCache) open() error {
	cluster, err := openCluster(c.host)
	if err != nil {
		return err
	}
	c.latest = &lease{rows: newCachedRows(c.limits.bytes, c.memory), cluster: cluster}
	c.tableEnds, c.changelog = nil, follow.Cursor{Topic: c.topicOf("-rows-changelog"), Next: map[int32]int64{}}
	c.idle = time.AfterFunc(c.limits.idle, c.dropIfIdle)
	return nil
}

// update replaces the latest lease.
func (c *tableCache) update(ctx context.Context) (err error) {
	if c.latest == nil {
		if err := c.open(); err != nil {
			return err
		}
	}
	next := *c.latest
	next.begunAt = time.Now()
	if err := next.rows.grow(0); err != nil { // another query may need the memory
		return err
	}
	// A record beyond the last stable offset may yet be committed together with a change of the table.
	if next.ends, err = next.cluster.Admin().StableOffsets(ctx, c.stream()); err != nil {
		return err
	}
	table := c.Lookups[0].Source.Table.Name
	state, err := describe(ctx, next.cluster, table)
	if err != nil {
		return err
	}
	if c.starts[table].id.Differs(state.ID) { // the commits may be those of the old topic
		return errOtherTopic
	}
	ends := endsOf(state)
	if !maps.Equal(ends, c.tableEnds) {
		if err := c.catchUp(ctx, next.cluster, table, ends); err != nil {
			return err
		}
		next.changes++
	}
	c.latest, c.tableEnds = &next, ends
	return nil
}

func (c *tableCache) stream() string { return c.StreamOf(c.Lookups[0]).Table.Name }

// endOf returns the offset before which a lease covers a partition of the stream.
func (c *tableCache) endOf(l *lease, partition int32) int64 {
	return admin.OrUnknown(l.ends.Known(c.stream(), partition))
}

func (c *tableCache) topicOf(suffix string) string {
	return c.application + "-" + continuous.LookupStep(0) + suffix
}

// describe returns the logs of all partitions that a topic has now.
func describe(ctx context.Context, cluster *tables.Cluster, topic string) (follow.State, error) {
	state, err := follow.Describe(ctx, cluster.Client, follow.Cursor{Topic: topic})
	if err == nil && (!state.Exists() || len(state.Logs) < int(state.Partitions)) {
		err = fmt.Errorf("the ends of %s are unknown", topic)
	}
	return state, err
}

func endsOf(state follow.State) map[int32]int64 {
	ends := map[int32]int64{}
	for partition, log := range state.Logs {
		ends[partition] = log.End
	}
	return ends
}

// catchUp applies the table's records before some offsets.
func (c *tableCache) catchUp(ctx context.Context, cluster *tables.Cluster, table string, ends map[int32]int64) error {
	if err := c.awaitOffsets(ctx, cluster, table, ends); err != nil {
		return err
	}
	if err := c.awaitEnds(ctx, cluster, c.topicOf("-table-repartition")); err != nil {
		return err
	}
	return c.readChangelog(ctx, cluster)
}

func (c *tableCache) readChangelog(ctx context.Context, cluster *tables.Cluster) error {
	state, err := describe(ctx, cluster, c.changelog.Topic)
	if err != nil {
		return err
	}
	if c.changelog.ID.Differs(state.ID) {
		return errOtherTopic
	}
	c.changelog.ID = state.ID
	topics, err := cluster.Admin().Topics(ctx, c.changelog.Topic)
	if err != nil {
		return err
	}
	leaders := map[int32]int32{}
	for _, p := range topics[0].Partitions {
		leaders[p.Partition] = p.Leader
	}
	for number, log := range state.Logs {
		if _, hasRead := c.changelog.Next[number]; !hasRead {
			c.changelog.Next[number] = log.Start
		}
		partition := direct.Partition{Topic: c.changelog.Topic, TopicID: state.ID, Number: number, Leader: leaders[number]}
		reader := cluster.Admin().PartitionReader(partition, direct.Committed, changelogFetchBytes)
		if err := c.read(ctx, reader, log.End); err != nil {
			return err
		}
	}
	return nil
}

// read applies the committed records of one of the changelog's partitions, at least up to an offset.
func (c *tableCache) read(ctx context.Context, reader *direct.Reader, end int64) error {
	number := reader.Partition.Number
	for pauses := backoff.New(firstCommitPause, longestCommitPause); c.changelog.Next[number] < end; {
		from := c.changelog.Next[number]
		fetched, err := reader.Fetch(ctx, from)
		if err != nil {
			return err
		}
		records, next, err := fetched.Records()
		for i := 0; i < len(records) && err == nil; i++ {
			err = c.latest.rows.set(records[i].Key, records[i].Value)
		}
		if len(fetched.RecordBatches) == 0 { // compaction has left none before that offset
			next = fetched.LastStableOffset
		}
		if err == nil && next <= from { // a transaction is open
			err = pauses.Wait(ctx)
		}
		if err != nil {
			return err
		}
		c.changelog.Next[number] = max(from, next)
	}
	return nil
}

// handOver returns a lease once a task's records before an offset are done or parked, and no parked record has its row.
func (c *tableCache) handOver(ctx context.Context, partition int32, sent int64) (*lease, error) {
	first, err := c.refresh()
	if err != nil {
		return nil, err
	}
	if err := c.awaitOffsets(ctx, first.cluster, c.stream(), map[int32]int64{partition: sent}); err != nil {
		return nil, err
	}
	if err := c.awaitEnds(ctx, first.cluster, c.topicOf("-repartition")); err != nil {
		return nil, err
	}
	settled, err := c.awaitReleases(ctx, first)
	if err != nil {
		return nil, err
	}
	last, err := c.refresh() // no result may have an older row than the one before it
	if err != nil {
		return nil, err
	}
	if last.rows != first.rows {
		return nil, errOtherRows
	}
	granted := *last
	granted.settled = settled
	return &granted, nil
}

// awaitReleases waits until no record is parked for a row that the cache has now, and returns the number of the newest such row.
func (c *tableCache) awaitReleases(ctx context.Context, l *lease) (settled int64, err error) {
	settled = l.rows.newest()
	if err := c.awaitEnds(ctx, l.cluster, c.topicOf("-table-repartition")); err != nil { // a row can be visible before its commit
		return 0, err
	}
	hasParked := false
	err = c.awaitCommits(ctx, l.cluster, func(p continuous.Position) bool {
		for _, queue := range p.Queues {
			if queue.Releasing > 0 {
				return false
			}
			hasParked = hasParked || queue.Done != queue.Queued
		}
		return true
	})
	if !hasParked {
		settled = math.MaxInt64
	}
	return settled, err
}

// awaitEnds waits until the query has committed the present ends of a topic.
func (c *tableCache) awaitEnds(ctx context.Context, cluster *tables.Cluster, topic string) error {
	state, err := describe(ctx, cluster, topic)
	if err != nil {
		return err
	}
	return c.awaitOffsets(ctx, cluster, topic, endsOf(state))
}

func (c *tableCache) awaitOffsets(ctx context.Context, cluster *tables.Cluster, topic string, offsets map[int32]int64) error {
	return c.awaitCommits(ctx, cluster, func(p continuous.Position) bool {
		for partition, offset := range offsets {
			if p.Offsets[admin.TopicPartition{Topic: topic, Partition: partition}] < offset {
				return false
			}
		}
		return true
	})
}

func (c *tableCache) awaitCommits(ctx context.Context, cluster *tables.Cluster, isReached func(continuous.Position) bool) error {
	config := map[string]string{wire.QueryApplicationOption: c.application, wire.QueryInputsOption: c.stream()}
	for pauses := backoff.New(firstCommitPause, longestCommitPause); ; {
		position, err := continuous.PositionOf(ctx, cluster, config)
		if err != nil || isReached(position) {
			return err
		}
		if err := pauses.Wait(ctx); err != nil {
			return err
		}
	}
}
