package streams

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/timemerge"
)

// globals fills the global stores of an instance, on a goroutine of its own. All tasks read these stores. A nil *globals
// stands for a topology without any.
type globals struct {
	app     *instance
	reader  *follow.Follower
	merge   *timemerge.Merge
	stalls  brokers.Stalls
	out     taskOutput // for dead letters
	task    *streamTask
	stop    context.CancelFunc
	running sync.WaitGroup
	err     atomic.Pointer[error]
	counts  atomic.Pointer[TaskMetrics]
}

// startGlobals reads the global table topics up to their current end offsets, and keeps reading them in the background.
func (a *App) startGlobals(ctx context.Context) (g *globals, err error) {
	if len(a.layout.Load().globals) == 0 {
		return nil, nil
	}
	cursors, left, err := globalRanges(ctx, a.brokers, a.layout.Load())
	if err != nil {
		return nil, fmt.Errorf("streams: read global tables: %w", err)
	}
	a.placements.Forget(a.layout.Load().globals)
	g = &globals{app: &a.instance, stalls: brokers.Stalls{}}
	if g.task, err = a.openGlobalTask(&g.out); err != nil {
		return nil, err
	}
	options := append(a.config.producerOptions(), a.brokers.Isolation(), kgo.FetchMaxWait(brokers.FetchMaxWait))
	g.reader, err = follow.Open(follow.Options{Dial: a.brokers.NewStoreReader, Client: append(options, a.config.ClientOptions...)}, cursors...)
	if err != nil {
		return nil, errors.Join(err, g.task.Close())
	}
	g.out.start(g.reader.Client())
	g.merge = timemerge.New(g.reader.Client(), a.buffers)
	g.counts.Store(&TaskMetrics{})
	ctx, g.stop = context.WithCancel(ctx)
	err = g.task.start(time.Now())
	for err == nil && len(left) > 0 {
		err = g.read(ctx, brokers.StallTime, left)
	}
	if err != nil {
		g.close()
		return nil, err
	}
	g.running.Go(func() { g.follow(ctx) })
	return g, nil
}

// globalRanges returns the starts of the global topics, and the records that they have now.
func globalRanges(ctx context.Context, b *brokers.Client, layout *topicLayout) (cursors []follow.Cursor, left brokers.Unread, err error) {
	left = brokers.Unread{}
	for _, topic := range layout.globals {
		c := follow.Cursor{Topic: topic, Next: map[int32]int64{}}
		var partitions []partition
		for n := range layout.partitions[topic] {
			c.Next[n] = 0
			partitions = append(partitions, partition{Topic: topic, Number: n})
		}
		s, err := b.Describe(ctx, c)
		if err != nil {
			return nil, nil, err
		}
		c.Update(s) // the table begins where the log does
		cursors = append(cursors, c)
		err = b.Retry(ctx, func() error {
			ends := b.ListEnds(ctx, partitions)
			if len(ends) < len(partitions) {
				return fmt.Errorf("topic %s: %w", topic, kerr.LeaderNotAvailable)
			}
			for p, end := range ends {
				left.Add(p, c.Next[p.Number], end)
			}
			return nil
		})
		if err != nil {
			return nil, nil, err
		}
	}
	return cursors, left, nil
}

// openGlobalTask opens empty global stores. Their processors may have changed since the last run.
func (a *App) openGlobalTask(out *taskOutput) (*streamTask, error) {
	config := a.taskConfig(0)
	config.cache = &cacheBudget{}
	if a.config.StateDir != "" {
		config.StateDir = filepath.Join(a.stateDirs.Root(), "global-stores")
		if err := os.RemoveAll(config.StateDir); err != nil {
			return nil, err
		}
	}
	return a.topology.openTask(config, out, a.topology.globalSubtopologies()...)
}

func (g *globals) follow(ctx context.Context) {
	for ctx.Err() == nil {
		if g.app.paused.Load() {
			time.Sleep(roundTime)
		} else if err := g.read(ctx, roundTime, nil); err != nil && ctx.Err() == nil {
			g.err.Store(&err)
			return
		}
	}
}

// read waits for one fetch, processes its records, and removes them from the unread ranges.
func (g *globals) read(ctx context.Context, wait time.Duration, left brokers.Unread) error {
	polling, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	events, fetches := g.reader.Poll(polling, 0)
	if err := errors.Join(ctx.Err(), brokers.FirstFatalError(fetches), g.handle(events), g.task.Tick(time.Now())); err != nil {
		return err
	}
	fetches.EachPartition(func(f kgo.FetchTopicPartition) {
		if len(f.Records) > 0 {
			g.app.placements.Observe(f.Topic, f.Records)
			g.merge.Add(f)
			left.Advance(f.Records[len(f.Records)-1])
		}
	})
	for p, offset := range g.stalls.SkipHollow(ctx, g.app.brokers, g.reader.Client(), left) {
		to := left[p].To
		delete(left, p)
		left.Add(p, offset, to)
	}
	if err := g.merge.Release(left, func(r *kgo.Record) error { return g.task.Process(message(r)) }); err != nil {
		return err
	}
	g.counts.Store(&TaskMetrics{Dropped: g.task.dropped, Nodes: g.task.nodeMetrics()})
	if err := g.out.err.Load(); err != nil {
		return fmt.Errorf("streams: global stores: %w", err)
	}
	return nil
}

// handle returns errRejoin if the stores no longer match their topics, and have to be filled again.
func (g *globals) handle(events []follow.Event) error {
	for _, e := range events {
		switch e.Kind {
		case follow.Grown:
		case follow.Deleted:
			g.app.brokers.RequestTopicCheck()
		case follow.Unreadable:
			g.app.logger.Warn("an input cannot be read", "error", e)
		case follow.Vanished:
			if err := g.app.reportGaps(e); err != nil {
				return err
			}
		default:
			if err := g.app.reportRepairedGap(e); err != nil {
				return err
			}
			return fmt.Errorf("%w: %w", errRejoin, e)
		}
	}
	return nil
}

func (g *globals) failure() error {
	if g == nil || g.err.Load() == nil {
		return nil
	}
	return *g.err.Load()
}

func (g *globals) close() {
	if g == nil {
		return
	}
	g.stop()
	g.running.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), lastWriteTimeout)
	defer cancel()
	if err := errors.Join(g.reader.Client().Flush(ctx), g.task.Close()); err != nil {
		g.app.logger.Warn("cannot close the global stores", "error", err)
	}
	g.reader.Client().Close()
}
