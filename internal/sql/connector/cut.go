package connector

// The cut is the point at which a new generation takes over: the offsets that the previous one has committed in its streams, and one
// watermark. Each task follows both groups' commits. The tables of lookups are not cut, since a lookup takes the current row anyway.
//
// Equal input need not give equal watermarks: idle time, the WHERE and the allowed lateness all move them. A lower one would repeat windows,
// and a higher one would omit some. So whichever step is behind advances to the highest, once it has all its input.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

const cutInterval = 50 * time.Millisecond

// cut is safe for concurrent use.
type cut struct {
	*rebuild
	latest  atomic.Pointer[cutView]
	drained atomic.Pointer[cutView] // the last one up to whose offsets both generations have processed all
}

// cutView is the result of one look. It does not change.
type cutView struct {
	offsets    map[admin.TopicPartition]int64
	since      time.Time // when they last moved
	watermark  int64
	old, young map[admin.TopicPartition]continuous.Commit
}

// inputEnd tells a generation where to stop; see streamhook.Settings.
type inputEnd struct {
	offset    func(topic string, partition int32) int64
	leastTime func(operator string) int64 // nil before the switch
}

func newCut(r *rebuild) *cut {
	c := &cut{rebuild: r}
	c.latest.Store(&cutView{since: time.Now(), watermark: -1})
	return c
}

func (c *cut) follow(ctx context.Context) error {
	return withCluster(c.host, func(cluster *tables.Cluster) (err error) {
		for pauses := backoff.New(cutInterval, cutInterval); err == nil; {
			if err = cmp.Or(c.look(ctx, cluster), c.noteDrained(ctx, cluster)); err == nil {
				c.noteWait("cut", "")
				err = pauses.Wait(ctx)
			}
		}
		return err
	})
}

// noteDrained waits during the switch, unless the offsets have stayed as they were.
func (c *cut) noteDrained(ctx context.Context, cluster *tables.Cluster) error {
	v := c.latest.Load()
	if c.phase != host.PhaseSwitch || v.watermark < 0 || c.isDrained(v) {
		return nil
	}
	err := c.drain(ctx, cluster, c.drainsPrevious() && !c.hasOldFailed())
	if err == nil {
		c.drained.Store(v)
	} else if errors.Is(err, errCannotDrain) { // the first task judges that
		return nil
	}
	return err
}

func (c *cut) isDrained(v *cutView) bool {
	drained := c.drained.Load()
	return drained != nil && drained.since.Equal(v.since)
}

func (c *cut) drainsPrevious() bool {
	return !c.next.Output.IsUpdating && len(c.earlier.Meanings()) > 0 && c.omitted != drains
}

func (c *cut) look(ctx context.Context, cluster *tables.Cluster) (err error) {
	v := &cutView{offsets: map[admin.TopicPartition]int64{}, watermark: -1}
	if v.old, err = continuous.CommitsOf(ctx, cluster, c.previous[wire.QueryApplicationOption]); err != nil {
		return err
	}
	if c.phase == host.PhaseSwitch && c.omitted != alignsWatermarks {
		if v.young, err = continuous.CommitsOf(ctx, cluster, c.config[wire.QueryApplicationOption]); err != nil {
			return err
		}
		if v.watermark = c.next.HighestWatermark(v.young); c.sharesTime() {
			v.watermark = max(v.watermark, c.earlier.HighestWatermark(v.old))
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	last := c.latest.Load()
	maps.Copy(v.offsets, last.offsets)
	for partition, commit := range v.old {
		if isStreamOf(c.earlier, partition.Topic) {
			v.offsets[partition] = max(v.offsets[partition], commit.Offset)
		}
	}
	if v.since = last.since; !maps.Equal(v.offsets, last.offsets) {
		v.since = time.Now()
	}
	c.latest.Store(v)
	return nil
}

func (c *cut) sharesTime() bool { return c.next.SharesTimeWith(c.earlier) }

// isStreamOf reports whether a topic is an input, and not only the table of a lookup.
func isStreamOf(p *continuous.Plan, topic string) bool {
	return slices.ContainsFunc(p.Sources, func(s *plan.Source) bool { return s.Table.Name == topic && !p.IsLookedUp(s) })
}

// ofPrevious lets the previous generation read no more.
func (c *cut) ofPrevious() *inputEnd {
	end := &inputEnd{leastTime: c.leastTime(c.earlier), offset: func(topic string, _ int32) int64 {
		if isStreamOf(c.earlier, topic) {
			return 0
		}
		return math.MaxInt64
	}}
	if !c.sharesTime() {
		end.leastTime = func(string) int64 { return -1 }
	}
	return end
}

// ofNext has no end before the switch for a topic that only the new generation reads.
func (c *cut) ofNext() *inputEnd {
	return &inputEnd{leastTime: c.leastTime(c.next), offset: func(topic string, partition int32) int64 {
		isFree := c.phase == host.PhaseBuild && (!isStreamOf(c.earlier, topic) || c.omitted == holdsOffsets)
		if isFree || !isStreamOf(c.next, topic) {
			return math.MaxInt64
		}
		return c.latest.Load().offsets[admin.TopicPartition{Topic: topic, Partition: partition}]
	}}
}

func (c *cut) leastTime(p *continuous.Plan) func(operator string) int64 {
	if c.phase != host.PhaseSwitch {
		return nil
	}
	clocks := p.Clocks()
	return func(operator string) int64 {
		v, i := c.latest.Load(), slices.IndexFunc(clocks, func(clock continuous.StepClock) bool { return clock.Name == operator })
		if !c.isDrained(v) || i < 0 || v.watermark < 0 {
			return -1
		}
		return v.watermark + clocks[i].Lateness
	}
}

// errCannotDrain ends the wait for a previous generation that has failed.
var errCannotDrain = errors.New("the previous version has failed")

// await returns once both generations are at the cut, and nothing is between their steps.
func (c *cut) await(ctx context.Context, cluster *tables.Cluster) error {
	drainsPrevious := c.drainsPrevious()
	var settled *cutView // at the end of the last round, if all steps had reached its watermark
	for pauses := backoff.New(cutInterval/5, cutInterval); ; {
		err := c.look(ctx, cluster)
		if err == nil {
			err = c.drain(ctx, cluster, drainsPrevious)
		}
		if errors.Is(err, errCannotDrain) && c.config[wire.QueryForceOption] != "" {
			drainsPrevious = false
			continue
		} else if errors.Is(err, errCannotDrain) {
			return c.undrainedError()
		}
		if err := cmp.Or(err, c.look(ctx, cluster)); err != nil {
			return err
		}
		v := c.latest.Load()
		if settled != nil && settled.watermark == v.watermark && settled.since.Equal(v.since) {
			return nil
		}
		isOldDone := !drainsPrevious || !c.sharesTime() || c.earlier.HasFinished(v.old, v.watermark)
		if settled = nil; isOldDone && c.next.HasFinished(v.young, v.watermark) {
			settled = v
		} else if !isOldDone && c.hasOldFailed() && c.config[wire.QueryForceOption] == "" {
			return c.undrainedError()
		} else if !isOldDone && c.hasOldFailed() {
			drainsPrevious = false
		}
		if err := pauses.Wait(ctx); err != nil {
			return err
		}
	}
}

func (c *cut) hasOldFailed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.oldFailure != nil
}

func (c *cut) undrainedError() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return stop{fmt.Errorf("the previous version cannot finish the records that it has read (%v), so the output would lack their results; %s",
		c.oldFailure, continuous.ForceRemedy)}
}

func (c *cut) drain(ctx context.Context, cluster *tables.Cluster, previous bool) error {
	tracker := c.tracker(cluster)
	if previous {
		tracker.Until = c.ofPrevious().offset
		if err := tracker.Await(ctx, writerOf(c.previous)); err != nil {
			return err
		}
	}
	tracker.Until = c.ofNext().offset
	return tracker.Await(ctx, writerOf(c.config))
}
