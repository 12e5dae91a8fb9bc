package main

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"time"
)

// violation is a broken guarantee. Kind uses the name from Jepsen's Kafka workload, if Jepsen has a name for that kind
// of violation.
type violation struct{ Kind, Text string }

// checker looks for violations in a finished history.
type checker struct {
	*history
	found     []violation
	sent      map[value]*send
	positions map[value][]position // where each value is in the final log
}

type position struct {
	partition int32
	offset    int64
}

// check returns all violations in a finished history.
func check(h *history) []violation {
	c := &checker{history: h, sent: map[value]*send{}, positions: map[value][]position{}}
	for _, text := range h.Unexpected {
		c.report("unexpected", "%s", text)
	}
	for _, s := range h.Sends {
		c.sent[s.Value] = s
	}
	for _, partition := range sortedKeys(c.Log) {
		for _, e := range c.Log[partition] {
			c.positions[e.Value] = append(c.positions[e.Value], position{partition, e.Offset})
		}
	}
	c.checkWrites()
	c.checkWaits()
	c.checkOrder()
	c.checkOffsets()
	c.checkPolls()
	c.checkUnseen()
	c.checkGroups()
	c.checkTransactions()
	c.checkQueues()
	c.checkTimed()
	return c.found
}

func (c *checker) report(kind, format string, args ...any) {
	c.found = append(c.found, violation{kind, fmt.Sprintf(format, args...)})
}

// checkWrites checks that the log contains each record that was acknowledged or read, contains no record twice, and
// contains only records that were sent.
func (c *checker) checkWrites() {
	for _, s := range c.Sends {
		positions := c.positions[s.Value]
		if s.Outcome == acked && len(positions) == 0 {
			c.report("lost-write", "%v was acknowledged with offset %d at %v, but is not in the log", s.Value, s.Offset, s.End)
		}
		if len(positions) > 1 {
			c.report("duplicate", "%v is in the log at %v", s.Value, positions)
		}
	}
	reported := map[value]bool{}
	for _, consumer := range c.Consumers {
		for _, r := range consumer.Reads {
			acknowledged := c.sent[r.Value] != nil && c.sent[r.Value].Outcome == acked // if so, the loop above has reported it
			if len(c.positions[r.Value]) == 0 && !reported[r.Value] && !acknowledged {
				reported[r.Value] = true
				c.report("lost-write", "%s read %v from offset %d at %v, but it is not in the log", consumer.Name, r.Value, r.Offset, r.At)
			}
		}
	}
	for _, partition := range sortedKeys(c.Log) {
		for _, e := range c.Log[partition] {
			if c.sent[e.Value] == nil || e.Value.Partition != partition {
				c.report("phantom", "%v is at offset %d of partition %d, but was never sent there", e.Value, e.Offset, partition)
			}
		}
	}
}

// longestWait is how long a record may wait for its outcome. Each fault is far shorter. A minute later, librdkafka would give the
// record up and start a new epoch, after which its retries in other partitions can be duplicates.
const longestWait = 4 * time.Minute

// checkWaits finds a producer that is stuck while others go on, which no partition's pause would show.
func (c *checker) checkWaits() {
	for _, s := range c.Sends {
		if s.wait() > longestWait {
			c.report("stuck-record", "%v waited from %v to %v", s.Value, s.Start, s.End)
		}
	}
}

// checkOrder checks that each producer's records appear in the order it sent them.
func (c *checker) checkOrder() {
	for _, partition := range sortedKeys(c.Log) {
		last := map[int32]entry{} // by producer
		for _, e := range c.Log[partition] {
			previous, seen := last[e.Value.Producer]
			if seen && e.Value.N < previous.Value.N {
				c.report("nonmonotonic-send", "%v at offset %d of partition %d follows %v at offset %d",
					e.Value, e.Offset, partition, previous.Value, previous.Offset)
			}
			last[e.Value.Producer] = e
		}
	}
}

// checkOffsets checks that the final log, the producers and the consumers agree on the record at each offset.
func (c *checker) checkOffsets() {
	type observation struct {
		value  value
		source string
	}
	first := map[position]observation{}
	observe := func(at position, v value, source string) {
		previous, seen := first[at]
		if !seen {
			first[at] = observation{v, source}
		} else if previous.value != v {
			c.report("inconsistent-offsets", "offset %d of partition %d is %v according to %s, but %v according to %s",
				at.offset, at.partition, previous.value, previous.source, v, source)
		}
	}
	for _, partition := range sortedKeys(c.Log) {
		for _, e := range c.Log[partition] {
			observe(position{partition, e.Offset}, e.Value, "the log")
		}
	}
	for _, s := range c.Sends {
		if s.Outcome == acked && s.Offset >= 0 {
			observe(position{s.Value.Partition, s.Offset}, s.Value, "its producer")
		}
	}
	for _, consumer := range c.Consumers {
		for _, r := range consumer.Reads {
			observe(position{r.Partition, r.Offset}, r.Value, consumer.Name)
		}
	}
}

// hasRecordBetween reports whether the final log has a record strictly between two offsets.
func (c *checker) hasRecordBetween(partition int32, after, before int64) bool {
	entries := c.Log[partition]
	i := sort.Search(len(entries), func(i int) bool { return entries[i].Offset > after })
	return i < len(entries) && entries[i].Offset < before
}

// checkPolls checks that a consumer reads a partition in order and skips no records while it owns the partition.
func (c *checker) checkPolls() {
	for _, consumer := range c.Consumers {
		last := map[int32]int64{}
		for partition := range c.Log {
			last[partition] = -1
		}
		for _, r := range consumer.Reads {
			previous := last[r.Partition]
			last[r.Partition] = r.Offset
			if r.First {
				continue // checkStart checks where a member starts reading
			}
			if r.Offset <= previous {
				c.report("nonmonotonic-poll", "%s read offset %d of partition %d after offset %d, %v into the test",
					consumer.Name, r.Offset, r.Partition, previous, r.At)
			} else if c.hasRecordBetween(r.Partition, previous, r.Offset) {
				c.report("poll-skip", "%s read offset %d of partition %d directly after offset %d, %v into the test",
					consumer.Name, r.Offset, r.Partition, previous, r.At)
			}
		}
	}
}

// checkUnseen checks that each consumer without a group has read all records, and that each record was read by at least
// one member of each group.
func (c *checker) checkUnseen() {
	seen := map[string]map[position]bool{}
	for _, consumer := range c.Consumers {
		name := cmp.Or(consumer.Group, consumer.Name)
		if seen[name] == nil {
			seen[name] = map[position]bool{}
		}
		for _, r := range consumer.Reads {
			seen[name][position{r.Partition, r.Offset}] = true
		}
	}
	for _, partition := range sortedKeys(c.Log) {
		for _, e := range c.Log[partition] {
			for _, name := range sortedKeys(seen) {
				if !seen[name][position{partition, e.Offset}] {
					c.report("unseen", "%s never read %v at offset %d of partition %d", name, e.Value, e.Offset, partition)
				}
			}
		}
	}
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K {
	var all []K
	for key := range m {
		all = append(all, key)
	}
	slices.Sort(all)
	return all
}
