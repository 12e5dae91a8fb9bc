package redrive

import (
	"errors"
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/service/browse"
)

// Cursor is what a replay has counted, and how far it has come. Its text grants nothing: a step checks all rights again.
type Cursor struct {
	// Counted and Period let each step select what the count has selected.
	Counted time.Time
	Period  browse.Period
	// Matches counts the selected records, and Planned those of them that had no obstacle. Sent counts those that have arrived.
	Matches, Planned, Sent int64
	// Topics has the destinations.
	Topics []string

	missed  int64        // planned records for which a step has found an obstacle
	request uint32       // a checksum of what the user has confirmed
	stretch []stretch    // what is left to send
	groups  []groupShare // likewise; these come last
	current *position    // in the first stretch; nil before it is begun
	written time.Time    // when the position's intent was made
	due     time.Time    // see pace
}

// stretch has the offsets from the first to the last planned record of a partition.
type stretch struct {
	partition int32
	span
	excluded offsets // has each match in the span that is not planned
}

// groupShare has the planned letters of a share group in one partition.
type groupShare struct {
	group     string
	partition int32
	letters   offsets
}

// IsFinished reports whether nothing is left to send.
func (c *Cursor) IsFinished() bool { return len(c.stretch) == 0 && len(c.groups) == 0 }

// Deleted returns how many planned records were gone when it was their turn. It is 0 until the replay has finished.
func (c *Cursor) Deleted() int64 {
	if !c.IsFinished() {
		return 0
	}
	return max(c.Planned-c.Sent-c.missed, 0)
}

// checksum identifies a request, and the topic that it was about.
func (r *Replay) checksum() uint32 {
	return crc32.ChecksumIEEE([]byte(r.Topic.ID + "\x00" + r.Request))
}

const cursorFormat = 1

// ErrCursor means that a cursor is damaged, or was not made for the request.
var ErrCursor = errors.New("the cursor is from another replay, or the topic has been created again")

func (c *Cursor) String() string {
	var e encoder
	for _, n := range []int64{cursorFormat, int64(c.request), c.Counted.UnixMilli(), c.written.UnixMilli(), c.due.UnixMilli(),
		c.Matches, c.Planned, c.Sent, c.missed} {
		e.number(n)
	}
	for _, bound := range []*int64{c.Period.From, c.Period.Until} {
		e.optional(bound)
	}
	e.number(int64(len(c.Topics)))
	for _, name := range c.Topics {
		e.string(name)
	}
	e.number(int64(len(c.stretch)))
	for _, s := range c.stretch {
		e.number(int64(s.partition))
		e.number(s.from)
		e.number(s.to)
		e.set(s.excluded)
	}
	e.number(int64(len(c.groups)))
	for _, g := range c.groups {
		e.string(g.group)
		e.number(int64(g.partition))
		e.set(g.letters)
	}
	if c.current != nil {
		e.number(c.current.next)
		e.position(c.current)
	}
	return e.text()
}

// ParseCursor reads the text of a cursor that an equal replay has made. The error is ErrCursor.
func (r *Replay) ParseCursor(text string) (*Cursor, error) {
	d := newDecoder(text)
	if d.number() != cursorFormat || d.number() != int64(r.checksum()) {
		return nil, ErrCursor
	}
	c := &Cursor{request: r.checksum()}
	c.Counted, c.written, c.due = time.UnixMilli(d.number()), time.UnixMilli(d.number()), time.UnixMilli(d.number())
	c.Matches, c.Planned, c.Sent, c.missed = d.number(), d.number(), d.number(), d.number()
	c.Period = browse.Period{From: d.optional(), Until: d.optional()}
	for range d.upTo(maxTargets) {
		c.Topics = append(c.Topics, d.string())
	}
	lastPartition := len(r.Topic.Partitions) - 1
	for range d.upTo(lastPartition + 1) {
		c.stretch = append(c.stretch, stretch{int32(d.upTo(lastPartition)), span{d.number(), d.number()}, d.set()})
	}
	for range d.upTo(maxSpans) {
		c.groups = append(c.groups, groupShare{d.string(), int32(d.upTo(lastPartition)), d.set()})
	}
	if len(d.rest) > 0 && len(c.stretch) > 0 {
		c.current = &position{partition: c.stretch[0].partition, next: d.number()}
		d.position(c.current)
	}
	if d.damaged || len(d.rest) > 0 {
		return nil, ErrCursor
	}
	return c, nil
}

// addGroup plans some letters of a share group.
func (c *Cursor) addGroup(group string, letters map[int32]offsets) {
	for _, partition := range slices.Sorted(maps.Keys(letters)) {
		c.groups = append(c.groups, groupShare{group, partition, letters[partition]})
	}
}
