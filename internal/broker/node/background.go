package node

import (
	"math"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/cleaner"
	"github.com/gregorhq/gregor/internal/broker/isr"
	"github.com/gregorhq/gregor/internal/broker/usage"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// backgroundTasks runs the node's periodic tasks, such as retention and compaction, each on its own loop.
type backgroundTasks struct {
	node  *Node
	tasks []*task
}

type task struct {
	loop    loop.Loop
	every   time.Duration
	run     func()
	stopped bool
	cancel  func()
}

// probeInterval is how often a node with several log directories checks that they are still there.
const probeInterval = 500 * time.Millisecond

// The task that removes deleted files runs every log.segment.delete.delay.ms, within these bounds. Space on a full disk
// is freed only when this task runs.
const (
	minRemovalInterval = 100 * time.Millisecond
	maxRemovalInterval = 5 * time.Second
)

// bookmarkInterval is the least time between two bookmarks of a log.
const bookmarkInterval = 3 * time.Second

// maxDuration is the longest duration that ms returns.
const maxDuration = 365 * 24 * time.Hour

// ms converts a config value in milliseconds to a duration of at most maxDuration.
func ms(n int64) time.Duration {
	if n > int64(maxDuration/time.Millisecond) {
		return maxDuration
	}
	return time.Duration(n) * time.Millisecond
}

func newBackgroundTasks(n *Node, l config.Layers) *backgroundTasks {
	b := &backgroundTasks{node: n}
	b.add("retention", ms(l.Int("log.retention.check.interval.ms")), n.Replicas.Retain)
	b.add("producers", ms(l.Int("producer.id.expiration.check.interval.ms")), n.Replicas.ExpireProducers)
	b.add("ignored settings", ignoredInterval, func() { n.ignored.list() })
	b.add("removal", min(max(ms(l.Int("log.segment.delete.delay.ms")), minRemovalInterval), maxRemovalInterval), n.Replicas.RemoveDeleted)
	b.add("checkpoint", ms(l.Int("log.flush.offset.checkpoint.interval.ms")), func() {
		n.Replicas.Checkpoint()
		n.loss.save()
	})
	b.add("bookmarks", bookmarkInterval, n.Replicas.WriteBookmarks)
	b.add("topic use", usage.TickInterval, n.topicUse.tick)
	b.add("topic use file", usage.TickInterval, n.topicUse.saveIfDue)
	b.add("followers", isr.CheckInterval, func() {
		if n.Clustered() {
			n.Replicas.CheckReplicas()
		}
	})
	if len(n.o.MoreDirs) > 0 {
		b.add("probe", probeInterval, n.directories.Probe)
	}
	if l.Bool("log.cleaner.enable") {
		b.add("compaction", ms(l.Int("log.cleaner.backoff.ms")), func() {
			machine := cleaner.Machine{Cores: n.o.Cores, MemoryBudget: n.o.Memory.Total()}
			n.Replicas.Clean(cleaner.SettingsFrom(n.layers.of(n.Image(), ""), machine))
		})
	}
	if every := l.Int("log.flush.interval.ms"); every > 0 && every < math.MaxInt64 {
		b.add("flush", ms(every), n.Replicas.Flush)
	}
	return b
}

func (b *backgroundTasks) add(name string, every time.Duration, run func()) {
	b.tasks = append(b.tasks, &task{loop: b.node.o.Runtime.Loop(name), every: max(every, time.Millisecond), run: run})
}

func (b *backgroundTasks) start() {
	b.node.Agreement.Start()
	for _, t := range b.tasks {
		t.loop.Do(t.schedule)
	}
}

func (t *task) schedule() {
	if t.stopped {
		return
	}
	t.cancel = t.loop.After(t.every, func() {
		if !t.stopped {
			t.run()
			t.schedule()
		}
	})
}

func (b *backgroundTasks) stop() {
	b.node.Agreement.Stop()
	for _, t := range b.tasks {
		t.loop.Do(func() {
			t.stopped = true
			if t.cancel != nil {
				t.cancel()
			}
		})
	}
}

// forgetIdleProducers does nothing while the node starts, when all producers have just been loaded.
func (n *Node) forgetIdleProducers() {
	if n.serving.Load() {
		n.Replicas.ForgetIdleProducers()
	}
}
