package cleaner

import (
	"fmt"
	"time"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// A log is behind once it has been due for its max.compaction.lag.ms, within these bounds.
const (
	minPatience = 10 * time.Minute
	maxPatience = time.Hour
)

// Runs counts compactions by their result.
type Runs struct{ Complete, BufferFull, Failed int64 }

// Status describes the logs that are due, and the work since the node started.
type Status struct {
	Partitions int64
	DirtyBytes int64
	Delay      time.Duration // the longest time for which one of them has been due
	Runs       Runs
	Bytes      int64 // read and written
}

// Status waits for no disk.
func (c *Cleaner) Status() Status {
	s, now := Status{Bytes: c.throttle.total()}, c.node.Runtime.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	s.Runs = c.runs
	for _, j := range c.jobs {
		if j.state != finished {
			s.Partitions++
			s.DirtyBytes += j.dirtyBytes
			s.Delay = max(s.Delay, now.Sub(j.since))
		}
	}
	return s
}

// Problems reports the log that has been behind for the longest, if there is one. It waits for no disk.
func (c *Cleaner) Problems() []wire.HostProblem {
	status, throttled, now := c.Status(), c.throttle.limiting(), c.node.Runtime.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, j := range c.jobs {
		delay := now.Sub(j.since)
		if j.state == finished || delay < j.patience() {
			continue
		}
		if cause, remedy := c.explain(j, throttled); cause != "" {
			return []wire.HostProblem{{
				Kind:   "compaction_behind",
				State:  "is behind with compaction",
				Detail: "by " + bytesize.Format(status.DirtyBytes),
				Cause:  fmt.Sprintf("Partition %s has been due for %d min. %s", j.Log.Partition(), delay/time.Minute, cause),
				Remedy: remedy,
			}}
		}
	}
	return nil
}

func (j *job) patience() time.Duration {
	ms := min(j.Log.Options().MaxCompactionLagMs, maxPatience.Milliseconds())
	return max(time.Duration(ms)*time.Millisecond, minPatience)
}

// explain says what holds a job up. A run that is long only because its log is large has no cause. The caller must hold mu.
func (c *Cleaner) explain(j *job, throttled bool) (cause, remedy string) {
	set := func(key string, value int64) string {
		return fmt.Sprintf(`"gregor config set --broker %d %s=%d".`, c.node.Node, key, value)
	}
	switch {
	case c.shares.Threads == 0:
		return threadsKey + " is 0.", "Turn compaction on with " + set(threadsKey, 1)
	case j.err != nil:
		return fmt.Sprintf("Its last compaction failed: %v.", j.err),
			"Check the node's log, and that the disk has space for one more segment. The node tries again by itself."
	case throttled:
		return rateKey + " slows compaction down.", "Raise that limit, or lift it with " + set(rateKey, 0)
	case j.mapFull:
		return "Its new keys do not fit in a thread's part of " + bufferKey + ", so the node rewrites it many times.",
			"If the machine has the memory, use " + set(bufferKey, max(2*c.shares.BufferBytes, minDefaultBuffer))
	case j.state == queued && !j.isInternal():
		return "All threads are busy with other partitions.", "Add threads with " + set(threadsKey, 2*int64(c.shares.Threads))
	}
	return "", ""
}
