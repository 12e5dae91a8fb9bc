package follow

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"
)

// ID is a topic id (KIP-516). It is zero if it is unknown, as with brokers before Kafka 2.8.
type ID [16]byte

// Short returns 63 bits of the id, for tokens. Ids are random, so that is enough to tell two topics apart.
func (id ID) Short() int64 { return int64(binary.BigEndian.Uint64(id[8:]) & math.MaxInt64) }

// FromShort returns an id that does not differ from the one whose Short method returned n.
func FromShort(n int64) (id ID) {
	binary.BigEndian.PutUint64(id[8:], uint64(n))
	return id
}

// Differs reports whether both ids are known, and belong to different topics.
func (id ID) Differs(other ID) bool {
	known := id != ID{} && other != ID{}
	return known && id.Short() != other.Short()
}

// Cursor is a reader's position in one topic. A reader that stores its position stores ID and Next together.
type Cursor struct {
	Topic string
	// ID is the topic that the offsets belong to. If it is zero, the cursor takes the first id that it sees.
	ID ID
	// Next contains the next offset to read in each partition.
	Next map[int32]int64
	// Fixed limits the reader to the partitions in Next. Otherwise, it reads every other partition from offset 0.
	Fixed bool
	// Latest makes the reader continue at the end of a log that was cut back to an unknown offset. Otherwise, it
	// continues at the start, which repeats records but skips none.
	Latest bool

	partitions int32 // how many the topic has; 0 until the cursor has seen the topic
	deleted    bool  // Deleted has been reported
}

// Clone returns a copy that shares no memory with c.
func (c Cursor) Clone() Cursor {
	next := make(map[int32]int64, len(c.Next))
	maps.Copy(next, c.Next)
	c.Next = next
	return c
}

// Update compares the cursor with the state of its topic. It returns what has happened, and moves the cursor to where
// the reader continues.
func (c *Cursor) Update(s State) []Event {
	if !s.Exists() {
		seen := c.partitions > 0 || c.ID != ID{}
		if c.deleted || !seen {
			return nil
		}
		c.deleted = true // the offsets stay, because a topic can be restored with its id
		return []Event{{Kind: Deleted, Topic: c.Topic, Partition: WholeTopic}}
	}
	events := c.updateTopic(s)
	for _, partition := range slices.Sorted(maps.Keys(c.Next)) {
		log, known := s.Logs[partition]
		next := c.Next[partition]
		if !known || log.contains(next) {
			continue
		}
		e := Event{Kind: Vanished, Topic: c.Topic, Partition: partition, From: next, To: log.Start}
		if next > log.End {
			e.Kind = CutBack
			if c.Latest {
				e.To = log.End
			}
		}
		c.Next[partition] = e.To
		events = append(events, e)
	}
	return events
}

// updateTopic compares the topic's id and its number of partitions.
func (c *Cursor) updateTopic(s State) (events []Event) {
	returnedWithoutID := c.deleted && s.ID == ID{}
	switch {
	case c.ID.Differs(s.ID) || returnedWithoutID:
		events = append(events, Event{Kind: Recreated, Topic: c.Topic, Partition: WholeTopic})
		c.partitions = 0
		for partition := range c.Next {
			c.Next[partition] = 0
		}
		if !c.Fixed {
			clear(c.Next)
		}
	case c.partitions > 0 && s.Partitions > c.partitions:
		events = append(events,
			Event{Kind: Grown, Topic: c.Topic, Partition: WholeTopic, From: int64(c.partitions), To: int64(s.Partitions)})
	}
	c.ID = s.ID
	c.deleted = false
	c.partitions = max(c.partitions, s.Partitions) // a broker that is behind may know fewer
	if c.Next == nil {
		c.Next = map[int32]int64{}
	}
	for partition := range c.partitions {
		if _, reads := c.Next[partition]; !reads && !c.Fixed {
			c.Next[partition] = 0
		}
	}
	return events
}
