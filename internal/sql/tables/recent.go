package tables

// A sample takes far longer than a lookup, or than a query of a table in memory. So its table serves the same viewer for a few seconds.
// A small sample says too little about the next records, and serves only while its topic has no new ones.

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

const (
	leastRecentSample = 1000
	recentFor         = 10 * time.Second
	// maxRecentWeight limits the columns and fields of all tables together. Each table counts as tableWeight more.
	maxRecentWeight, tableWeight = 1 << 16, 64
	// maxSamples is how many a Recent from NewRecent takes at once.
	maxSamples = 4
)

// Memory is what the statements of a process share.
type Memory interface {
	Take(bytes int64, what string) error
	Give(bytes int64)
}

// Recent keeps sampled tables. Its zero value keeps only those that have an Index and a large sample. It is safe for concurrent use.
type Recent struct {
	memory  Memory        // nil in the zero value
	samples chan struct{} // has an element for each that is being taken

	mu       sync.Mutex
	tables   map[recentKey]recentTable
	sampling map[recentKey]chan struct{} // each is closed at the end of its sample
}

// NewRecent returns one that keeps the tables of all topics, and counts the samples while they are taken.
func NewRecent(memory Memory) *Recent {
	return &Recent{memory: memory, samples: make(chan struct{}, maxSamples), sampling: map[recentKey]chan struct{}{}}
}

func (r *Recent) keepsAll() bool { return r != nil && r.memory != nil }

// recentKey has the viewer, since a table shows what that may see.
type recentKey struct{ viewer, topic, stamp string }

func (c *Cluster) recentKey(ctx context.Context, topic string) recentKey {
	key := recentKey{viewer: c.Viewer, topic: topic}
	if c.Stamp != nil {
		key.stamp = c.Stamp(ctx, topic)
	}
	return key
}

type recentTable struct {
	*Table // nil for none
	until  time.Time
	ranges []admin.Range // only of a small sample
}

func (t recentTable) weight() int { return tableWeight + len(t.Columns) + len(t.notes) + len(t.ranges) }

// find returns a table that the caller must not change. r may be nil.
func (r *Recent) find(key recentKey) recentTable {
	if r == nil {
		return recentTable{}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if known := r.tables[key]; time.Now().Before(known.until) {
		return known
	}
	return recentTable{}
}

func (r *Recent) keep(key recentKey, t *Table, ranges []admin.Range) {
	hasFewRecords := t.Sampled < leastRecentSample
	if r == nil || t.Sampled == 0 || !r.keepsAll() && (t.Index == nil || hasFewRecords) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	kept := recentTable{Table: t.Copy(), until: now.Add(recentFor)}
	if hasFewRecords && t.Offsets < sampleRecords { // otherwise, they are large
		kept.ranges = ranges
	}
	weight := kept.weight()
	maps.DeleteFunc(r.tables, func(other recentKey, known recentTable) bool {
		if other == key || now.After(known.until) {
			return true
		}
		weight += known.weight()
		return false
	})
	if r.tables == nil {
		r.tables = map[recentKey]recentTable{}
	}
	if weight <= maxRecentWeight {
		r.tables[key] = kept
	}
}

// claim lets one statement at a time sample a topic for a viewer, so that the others find its table. The caller must call end.
func (r *Recent) claim(ctx context.Context, key recentKey) (end func(), _ error) {
	for r.keepsAll() {
		r.mu.Lock()
		ended, isClaimed := r.sampling[key]
		if !isClaimed {
			ended = make(chan struct{})
			r.sampling[key] = ended
		}
		r.mu.Unlock()
		if !isClaimed {
			return func() {
				r.mu.Lock()
				defer r.mu.Unlock()
				delete(r.sampling, key)
				close(ended)
			}, nil
		}
		select {
		case <-ended:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return func() {}, nil
}

// admit waits for a place among the samples, and takes the memory for one of so many offsets. Without an error, the caller must call end.
func (r *Recent) admit(ctx context.Context, offsets int64) (end func(), _ error) {
	const leastBytes, bytesPerOffset = 64 << 10, 1 << 10
	if !r.keepsAll() {
		return func() {}, nil
	}
	select {
	case r.samples <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	bytes := leastBytes + min(offsets*bytesPerOffset, sampleBytes)
	if err := r.memory.Take(bytes, "a sample of the records"); err != nil {
		<-r.samples
		return nil, err
	}
	return func() {
		r.memory.Give(bytes)
		<-r.samples
	}, nil
}

// recentTable returns a topic's table, from a new sample if need be.
func (c *Cluster) recentTable(ctx context.Context, topic admin.Topic) (*Table, error) {
	key := c.recentKey(ctx, topic.Name)
	var ranges []admin.Range
	find := func() *Table {
		known := c.Recent.find(key)
		if known.Table == nil || known.TopicID != topic.ID || known.ranges != nil && !slices.Equal(known.ranges, ranges) {
			return nil
		}
		return c.reuse.take(key, known)
	}
	if t := find(); t != nil {
		return t, nil
	}
	ranges, err := c.Ranges(ctx, topic, admin.Position{Kind: admin.Earliest}, true)
	if err != nil {
		return nil, err
	}
	endClaim, err := c.Recent.claim(ctx, key)
	if err != nil {
		return nil, err
	}
	defer endClaim()
	if t := find(); t != nil {
		return t, nil
	}
	endSample, err := c.Recent.admit(ctx, browse.Length(ranges))
	if err != nil {
		return nil, err
	}
	defer endSample()
	return c.sampleTable(ctx, key, topic, ranges)
}

// Reuse notes which recent tables a statement has got. It is not safe for concurrent use.
type Reuse struct {
	recent    *Recent
	checksIDs bool
	tables    map[recentKey]*Table
}

// NoteReuse starts a new Reuse. With checksIDs, the caller compares the TopicID of each table with its topic before it uses the columns,
// so the cluster need not ask for that.
func (c *Cluster) NoteReuse(checksIDs bool) *Reuse {
	c.reuse = &Reuse{recent: c.Recent, checksIDs: checksIDs, tables: map[recentKey]*Table{}}
	return c.reuse
}

// uncheckedTable returns a recent table without any request, or nil.
func (c *Cluster) uncheckedTable(ctx context.Context, topic string) *Table {
	if c.reuse == nil || !c.reuse.checksIDs {
		return nil
	}
	key := c.recentKey(ctx, topic)
	if known := c.Recent.find(key); known.Table != nil && known.ranges == nil {
		return c.reuse.take(key, known)
	}
	return nil
}

// take returns a copy. u may be nil.
func (u *Reuse) take(key recentKey, known recentTable) *Table {
	if u != nil {
		u.tables[key] = known.Table
	}
	return known.Copy()
}

// Forget makes later statements take new samples of those tables. It reports whether there were any.
func (u *Reuse) Forget() bool {
	for key, t := range u.tables { // any order
		u.recent.mu.Lock()
		if u.recent.tables[key].Table == t {
			delete(u.recent.tables, key)
		}
		u.recent.mu.Unlock()
	}
	return len(u.tables) > 0
}
