// Package indexer keeps the key indexes of a node up to date, and their tables within one memory budget.
//
// A leader adds each batch to its index as it appends it, under the partition's lock. The indexer does all other work
// in the background: it indexes what followers have copied and what leaders have left out, writes tables to files, and
// merges files. It sleeps while no topic has an index. See the design of package keys.
package indexer

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/keys"
)

const (
	tick = 100 * time.Millisecond
	// restTicks is how often all tables are written, so that a restart has little to scan, and idle files are closed.
	restTicks = 300
	// mergeBackoff is how long an index is not merged after a failure.
	mergeBackoff = 10 * time.Second
	// maxLag is the number of offsets that an index may be behind before that is a problem.
	maxLag      = 1_000_000
	maxProblems = 10
)

// Options configures an Indexer.
type Options struct {
	Runtime loop.Runtime
	Logger  *slog.Logger
	Budget  int64 // key.index.memory.bytes
	// Registered reports whether the node's metadata is current. Older metadata may lack tiered objects and configs.
	Registered func() bool
	Stopped    func() bool
}

// Indexer maintains the indexes of all replicas on a node.
type Indexer struct {
	node         Options
	loop, merges loop.Loop
	memory       atomic.Int64 // of all tables
	warned       atomic.Int64 // the minute of the last warning about a partitioner
	queued       atomic.Bool  // a pass is waiting on loop
	merging      atomic.Bool

	// These belong to loop.
	ticking bool
	ticks   int

	mu       sync.Mutex
	replicas []*Replica // those with an index; appended to or replaced, never modified
}

// New returns an indexer without replicas.
func New(o Options) *Indexer {
	return &Indexer{node: o, loop: o.Runtime.Loop("key indexes"), merges: o.Runtime.Loop("key merges")}
}

// Stats describes a node's key indexes.
type Stats struct{ Memory, Disk, Lag int64 }

// Status returns the size of the indexes, and the leaders whose indexes are far behind or cannot be maintained.
func (ix *Indexer) Status() (stats Stats, problems []string) {
	for _, r := range ix.all() {
		x := r.Index()
		if x == nil {
			continue
		}
		memory, disk := x.Sizes()
		lag := r.lag(x)
		stats.Memory += memory
		stats.Disk += disk
		stats.Lag += lag
		err := r.failure()
		if err == nil && lag > maxLag {
			err = keys.ErrBehind
		}
		if err != nil && len(problems) < maxProblems && r.partition.Leads() {
			problems = append(problems, fmt.Sprintf("%s: %v", r.partition, err))
		}
	}
	return stats, problems
}

// WarnOfPartitioner logs, at most once a minute, that a producer sends keys to the wrong partition. Most clients drop
// the message of that refusal.
func (ix *Indexer) WarnOfPartitioner(topic string) {
	minute := ix.node.Runtime.Now().Unix() / 60
	if ix.warned.Swap(minute) != minute {
		ix.node.Logger.Warn("refusing keys that a producer sends to the wrong partition", "topic", topic, "fix", keys.ErrPartitioner)
	}
}

// Wake asks for a pass over all indexes.
func (ix *Indexer) Wake() {
	if !ix.queued.Swap(true) {
		ix.loop.Do(ix.pass)
	}
}

// HasRoom reports whether the tables may grow.
func (ix *Indexer) HasRoom() bool {
	used := ix.memory.Load()
	if used > ix.node.Budget/2 {
		ix.Wake()
	}
	return used < ix.node.Budget
}

// Exhausts reports whether the budget is used up, and an index has at least an even share of it.
func (ix *Indexer) Exhausts(x *keys.Index) bool {
	return !ix.HasRoom() && ix.hasShare(x, ix.node.Budget)
}

// hasShare reports whether an index's table has at least an even share of a number of bytes.
func (ix *Indexer) hasShare(x *keys.Index, total int64) bool {
	own, _ := x.Sizes()
	return own*int64(len(ix.all())) >= total
}

func (ix *Indexer) all() []*Replica {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	return slices.Clip(ix.replicas)
}

func (ix *Indexer) add(r *Replica) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.replicas = append(ix.replicas, r)
}

func (ix *Indexer) remove(r *Replica) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.replicas = slices.DeleteFunc(slices.Clone(ix.replicas), func(other *Replica) bool { return other == r })
}

func (ix *Indexer) pass() {
	ix.queued.Store(false)
	all := ix.all()
	if ix.node.Stopped() || len(all) == 0 {
		return
	}
	rest := ix.ticks >= restTicks
	if rest {
		ix.ticks = 0
	}
	for _, r := range all {
		r.partition.Reattach()
		if x := r.Index(); x != nil && ix.node.Registered() {
			r.note(&r.updateError, r.update(x, rest))
		}
	}
	if !ix.ticking {
		ix.ticking = true
		ix.loop.After(tick, func() {
			ix.ticking = false
			ix.ticks++
			ix.Wake()
		})
	}
	if ix.node.Registered() && !ix.merging.Swap(true) {
		ix.merges.Do(ix.merge)
	}
}

func (ix *Indexer) merge() {
	defer ix.merging.Store(false)
	for _, r := range ix.all() {
		x := r.Index()
		if x == nil || ix.node.Stopped() || x.Log.Directory().Full() {
			continue
		}
		if ix.node.Runtime.Now().Before(r.nextMerge) {
			continue
		}
		err := x.Merge(r.partition.LogStart(), x.Log.Rewriter().CleanedTo())
		r.note(&r.mergeError, err)
		if err != nil {
			r.nextMerge = ix.node.Runtime.Now().Add(mergeBackoff)
		}
	}
}
