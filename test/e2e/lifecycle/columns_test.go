//go:build integration

package lifecycle

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// column is something that can happen to a topic.
type column struct {
	name   string
	happen func(*cell)
	create func(*cell) // replaces the creation of the topic; may be nil
	// overtakes means that the event matters to a reader that is behind. A running reader is held up while it happens.
	overtakes bool
}

// before is the number of records that a holder has seen before the event.
const before = 5

var columns = []column{
	{name: "recreated-shorter", happen: func(c *cell) { recreate(c, 1) }},
	{name: "recreated-longer", happen: func(c *cell) { recreate(c, before+3) }, overtakes: true},
	{name: "restored", happen: restore, overtakes: true},
	{name: "undeleted", happen: undelete, overtakes: true},
	{name: "trimmed", happen: trim, overtakes: true},
	{name: "more-partitions", happen: addPartition},
	{name: "compaction", happen: compact},
	{name: "retention", happen: expire, overtakes: true},
	{name: "erasure", happen: erase},
	{name: "promoted", happen: promote, create: createByLink},
}

func recreate(c *cell, records int) {
	c.Run("gregor topic delete %s", c.topic)
	c.remove(dropped)
	c.recreated = true
	c.create()
	c.write(records)
}

func trim(c *cell) {
	c.write(4)
	c.Run("gregor topic trim %s --before latest", c.topic)
	c.remove(deleted)
}

func addPartition(c *cell) {
	if c.alter("-p 2") {
		c.partitions = 2
		c.awaitMetadata(func(t kmsg.MetadataResponseTopic) bool { return len(t.Partitions) == 2 })
	}
}

// compact leaves offsets without records before and after a reader's position, and a transaction marker.
func compact(c *cell) {
	if !c.alter("-c cleanup.policy=compact -c min.cleanable.dirty.ratio=0") {
		return
	}
	c.write(2)
	var keys []string
	for _, r := range c.records {
		keys = append(keys, r.key)
	}
	c.remove(superseded)
	producer := c.producer(kgo.TransactionalID(c.topic))
	defer producer.Close()
	c.Check(producer.BeginTransaction())
	c.writeWith(producer, 0, keys)
	c.Check(producer.EndTransaction(c.Context(), kgo.TryCommit))
	const sealing = 2 // compaction skips the newest segment
	c.write(sealing)
	c.Eventually("the topic is compacted", func() bool { return len(c.values(c.topic)) == len(keys)+sealing })
}

// expire turns on a retention that all records so far have exceeded.
func expire(c *cell) {
	c.write(4)
	end := c.offset(latest)
	if c.alter(fmt.Sprint("-c retention.ms=", max(c.age.Milliseconds()/2, 1))) && !c.pinned {
		c.Eventually("retention has deleted the records", func() bool { return c.offset(earliest) == end })
		c.remove(deleted)
	}
	if c.age == 0 { // later records must stay
		c.alter("-c retention.ms=-1")
	}
}

// erase leaves an empty batch and a tombstone after a reader's position.
func erase(c *cell) {
	c.write(2)
	last := c.records[len(c.records)-1]
	c.Eventually("the erasure is recorded", func() bool { // it does not finish while a node is down
		out, err := c.Try(fmt.Sprintf("gregor topic erase %s --key %s --yes --timeout 2s", c.topic, last.key))
		return err == nil || strings.Contains(out, "continues by itself")
	})
	last.fate = erased
}

// alter changes the topic, or checks that the cluster refuses as the row says. It reports whether the topic has changed.
func (c *cell) alter(flags string) bool {
	out, err := c.Try("gregor topic alter " + c.topic + " " + flags)
	words, refuses := c.row.refuses[c.column.name]
	if !refuses {
		c.Check(err)
	} else if err == nil || !strings.Contains(strings.ReplaceAll(out, c.topic, ""), words) {
		c.Fatalf("want a refusal with %q, got %q", words, out)
	}
	return !refuses
}
