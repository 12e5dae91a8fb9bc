package sharestate

import (
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Copy gives the share partitions of a restored topic the states of the deleted topic's. The copies get the given state epoch.
// They say nothing about the offsets from ends on, which is by partition and may be nil.
// It is safe to repeat until a leader has used them. It calls done once, from any goroutine, with results that are errors
// unless all are complete.
func (c *Client) Copy(from []kafka.SharePartition, to kafka.TopicID, ends []int64, epoch int32, done func([]Result)) {
	targets := make([]kafka.SharePartition, len(from))
	for i, p := range from {
		targets[i] = kafka.SharePartition{Group: p.Group, Topic: to, Partition: p.Partition}
	}
	c.DoAll(Read, from, func(int) State { return State{LeaderEpoch: -1} }, func(old []Result) {
		for i := range old {
			if old[i].Code == kafka.InvalidRequest { // there is no state
				old[i] = Result{State: State{Start: -1}}
			}
			if n := int(from[i].Partition); n < len(ends) {
				old[i].State = old[i].before(ends[n])
			}
		}
		if failed(old) {
			done(old)
			return
		}
		start := func(i int) State { return State{StateEpoch: epoch, Start: old[i].Start} }
		c.DoAll(Initialize, targets, start, func(initialized []Result) {
			if failed(initialized) {
				done(initialized)
				return
			}
			c.DoAll(Write, targets, func(i int) State { return old[i].copied(epoch) }, done)
		})
	})
}

func failed(results []Result) bool {
	for _, r := range results {
		if r.Code != kafka.None {
			return true
		}
	}
	return false
}

// before returns the part of a state that is about the offsets before end.
func (s State) before(end int64) State {
	s.Start = min(s.Start, end)
	s.Batches = slices.DeleteFunc(slices.Clone(s.Batches), func(b Batch) bool { return b.First >= end })
	for i := range s.Batches {
		s.Batches[i].Last = min(s.Batches[i].Last, end-1)
	}
	return s
}

// copied returns the change that adds a state's batches to a new state. It counts the records that are done, because the
// response to a Read lacks that number.
func (s State) copied(epoch int32) State {
	change := State{StateEpoch: epoch, Start: s.Start, Batches: s.Batches}
	if s.Start == -1 {
		change.Complete = -1
	}
	for _, b := range s.Batches {
		if b.State.Done() {
			change.Complete += int32(b.Last - b.First + 1)
		}
	}
	return change
}
