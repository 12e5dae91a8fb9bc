// Package timemerge holds the fetched records of global topics, and passes them on in the order of their timestamps.
package timemerge

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/buffers"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/internal/order"
)

// If a topic has grown, a key's old row is in one partition and its new row in another. Applied as they are fetched, either
// could come last. So while an instance fills its global stores, it merges the partitions by timestamp. Each partition keeps
// its own order.

// maxMergeBytes is the size of all waiting records at which the partitions that have enough of them pause.
const maxMergeBytes = 32 << 20

// Merge holds the fetched records of global topics until it is their turn.
type Merge struct {
	client  *kgo.Client
	buffers *buffers.Share // may be nil
	runs    []*mergeRun
}

// New returns a merge that pauses the partitions of a client. share may be nil.
func New(client *kgo.Client, share *buffers.Share) *Merge {
	return &Merge{client: client, buffers: share}
}

// mergeRun has the waiting records of one partition.
type mergeRun struct {
	engine.Partition
	waiting []*kgo.Record
	bytes   int
	paused  bool
}

func mergeSize(r *kgo.Record) int { return order.RecordOverhead + len(r.Key) + len(r.Value) }

func (m *Merge) runOf(p engine.Partition) *mergeRun {
	i := slices.IndexFunc(m.runs, func(run *mergeRun) bool { return run.Partition == p })
	if i < 0 {
		i, m.runs = len(m.runs), append(m.runs, &mergeRun{Partition: p})
	}
	return m.runs[i]
}

// Add holds the records of a fetch.
func (m *Merge) Add(f kgo.FetchTopicPartition) {
	run := m.runOf(engine.Partition{Topic: f.Topic, Number: f.Partition})
	if m.buffers != nil {
		buffers.Detach(f.Records)
	}
	for _, r := range f.Records {
		if !r.Attrs.IsControl() {
			run.waiting = append(run.waiting, r)
			run.bytes += mergeSize(r)
		}
	}
}

// Release passes on the records that no unread record can precede. With nothing left to read, these are all.
func (m *Merge) Release(left brokers.Unread, process func(*kgo.Record) error) error {
	defer m.pauseLongRuns()
	for p := range left {
		if len(m.runOf(p).waiting) == 0 {
			return nil
		}
	}
	for {
		run := m.earliest()
		if run == nil {
			return nil
		}
		r := run.waiting[0]
		run.waiting[0] = nil
		run.waiting, run.bytes = run.waiting[1:], run.bytes-mergeSize(r)
		if err := process(r); err != nil {
			return err
		}
		if len(run.waiting) > 0 {
			continue
		}
		if _, hasMore := left[run.Partition]; hasMore {
			return nil
		}
	}
}

// earliest returns the run whose first record is the oldest, or nil. In a tie, the longest run goes first, so that none
// has to pause.
func (m *Merge) earliest() (first *mergeRun) {
	for _, run := range m.runs {
		if len(run.waiting) == 0 {
			continue
		}
		order := -1
		if first != nil {
			order = run.waiting[0].Timestamp.Compare(first.waiting[0].Timestamp)
		}
		if order < 0 || order == 0 && run.bytes > first.bytes {
			first = run
		}
	}
	return first
}

func (m *Merge) pauseLongRuns() {
	limit := maxMergeBytes
	if m.buffers != nil { // no task runs yet
		limit = int(min(m.buffers.Limit().Queues(), maxMergeBytes))
	}
	for _, run := range m.runs {
		pause := run.bytes > limit/len(m.runs)
		if pause == run.paused {
			continue
		}
		partitions := map[string][]int32{run.Topic: {run.Number}}
		if run.paused = pause; pause {
			m.client.PauseFetchPartitions(partitions)
		} else {
			m.client.ResumeFetchPartitions(partitions)
		}
	}
}
