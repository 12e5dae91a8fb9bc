// Package follow reads topics for a long time, and reports what happens to them. It is a Kafka client, and works with
// any cluster.
//
// The simple way to follow a topic is to remember its name and an offset, and to let the Kafka client reset an offset
// that is out of range. That fails in silence. If the topic is created again, the offset points into the middle of
// other records, or the client waits for the old topic forever. If retention overtakes the reader, the reset hides the
// records that it missed.
//
// So a position is a [Cursor], which carries the topic's id. [Describe] asks the brokers about the topic, and
// [Cursor.Update] turns each difference into an [Event]. A reader that sends its own fetches calls these two itself. A
// [Follower] does so for a Kafka client, with or without a group: it turns the client's reset off, compares the id of
// every response, and asks the brokers after a failed fetch and every few seconds.
//
// Offsets without records are no evidence of a gap, because compaction and transactions leave them too. Only a position
// outside the log is. A reader must therefore move its stored position past transaction markers, which a Follower
// returns as control records.
package follow

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Offsets contains an offset for each partition, by topic.
type Offsets = map[string]map[int32]kgo.Offset

// Options configures a follower.
type Options struct {
	// Dial creates a Kafka client with the given options.
	Dial func(...kgo.Opt) (*kgo.Client, error)
	// Client contains the caller's options. They must not choose partitions or offsets. They name topics only for a group.
	Client []kgo.Opt
	// Group is the consumer group to join; "" for none. The caller commits offsets, and calls AllowRebalance on the
	// client after each Poll.
	Group string
	// Latest makes a member start at the end of a partition without a committed offset, unless the partition or its
	// topic was created while the member ran.
	Latest bool
	// Assigned may change the offsets at which a member starts to read its new partitions. It may be nil.
	Assigned func(context.Context, *kgo.Client, Offsets) error
}

// Follower reads topics. One goroutine at a time may call Poll and Seek. Any goroutine may call the other methods.
type Follower struct {
	options Options
	check   *check    // the check that is running, or whose result Poll has not used yet
	checked time.Time // when the last check ended

	mu      sync.Mutex // guards the fields below; never held during a call that waits for the client
	client  *kgo.Client
	topics  map[string]*topic
	suspect bool               // the next check should not wait for checkInterval
	wake    context.CancelFunc // ends the wait of Poll
}

// topic is the state of one topic that a follower reads.
type topic struct {
	// Cursor is always Fixed. Its offsets are those after the records that Poll has returned.
	Cursor
	all bool // the follower adds each partition of the topic to the cursor
	// firstNew is the first partition that was created while the follower ran, or -1 until it has seen the topic.
	firstNew int32
	// foreign means that the client reads another topic than the cursor's. Its records are dropped until it restarts.
	foreign bool
	restart bool // the next Poll restarts the client

	outOfRange map[int32]bool
	fetched    map[int32]bool // records have arrived since the client was given an offset
	failing    map[int32]failure
}

func newTopic(c Cursor) *topic {
	t := &topic{Cursor: c.Clone(), all: !c.Fixed, firstNew: -1,
		outOfRange: map[int32]bool{}, fetched: map[int32]bool{}, failing: map[int32]failure{}}
	t.Fixed = true
	if c.partitions > 0 {
		t.firstNew = c.partitions
	}
	return t
}

// unknown is the offset in a partition whose start or end the client looks up, until the first record arrives.
const unknown = -1

// offsets returns the cursor's offsets for the client.
func (t *topic) offsets() map[int32]kgo.Offset {
	offsets := map[int32]kgo.Offset{}
	for partition, next := range t.Next {
		offsets[partition] = kgo.NewOffset().At(next)
		if next == unknown {
			offsets[partition] = kgo.NewOffset().AtStart()
		}
	}
	return offsets
}

// Open starts to read at the cursors. A member of a group gets its partitions and offsets from the group, and uses
// only the ids of the cursors. The caller must close the follower's client.
func Open(o Options, cursors ...Cursor) (*Follower, error) {
	f := &Follower{options: o, topics: map[string]*topic{}, suspect: true, wake: func() {}}
	for _, c := range cursors {
		if o.Group != "" {
			c.Next, c.Fixed = nil, true
		}
		f.topics[c.Topic] = newTopic(c)
	}
	if err := f.dial(); err != nil {
		return nil, err
	}
	return f, nil
}

func (f *Follower) dial() error {
	options := append(slices.Concat(RetryOptions(), f.options.Client),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.KeepControlRecords(), kgo.KeepRetryableFetchErrors())
	f.mu.Lock() // the group's callbacks wait until the client is stored
	defer f.mu.Unlock()
	if f.options.Group != "" {
		options = append(options, f.groupOptions()...)
	} else {
		offsets := Offsets{}
		for name, t := range f.topics {
			if len(t.Next) > 0 {
				offsets[name] = t.offsets()
			}
		}
		options = append(options, kgo.ConsumePartitions(offsets))
	}
	client, err := f.options.Dial(options...)
	if err == nil {
		f.client = client
	}
	return err
}

// Client returns the Kafka client. A member of a group gets a new client after a topic was recreated.
func (f *Follower) Client() *kgo.Client {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.client
}

// Add makes a follower without a group read another topic. Unless the cursor is Fixed, the follower reads the existing
// partitions that the cursor lacks from their first records. Add does nothing if the follower already reads the topic.
func (f *Follower) Add(c Cursor) {
	t := newTopic(c)
	offsets := Offsets{c.Topic: t.offsets()}
	f.mu.Lock()
	if f.topics[c.Topic] != nil {
		f.mu.Unlock()
		return
	}
	f.topics[c.Topic] = t
	f.suspect = true
	f.wake()
	f.mu.Unlock()
	f.Client().AddConsumePartitions(offsets)
}

// ID returns the id of the topic that Poll returns records from.
func (f *Follower) ID(name string) ID {
	f.mu.Lock()
	defer f.mu.Unlock()
	if t := f.topics[name]; t != nil {
		return t.ID
	}
	return ID{}
}

// Verify asks the brokers whether a name still belongs to the topic that the follower reads. If not, the error is an
// Event, which Poll reports too. Call Verify before storing something under the name alone.
func (f *Follower) Verify(ctx context.Context, name string) error {
	c := Cursor{Topic: name, ID: f.ID(name), Fixed: true}
	s, err := Describe(ctx, f.Client(), c)
	if err != nil {
		return err
	}
	if events := c.Update(s); len(events) > 0 {
		return events[0]
	}
	return nil
}

// Gone is like Verify for many topics, and usually takes one request. After an error, it returns those found so far.
func (f *Follower) Gone(ctx context.Context, names []string) (gone []string, err error) {
	list, err := metadata(ctx, f.Client(), names...)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if s, err := list.state(name); err == nil && s.Exists() && !f.ID(name).Differs(s.ID) {
			continue
		}
		err := f.Verify(ctx, name)
		if _, isGone := errors.AsType[Event](err); isGone {
			gone = append(gone, name)
		} else if err != nil {
			return gone, err
		}
	}
	return gone, nil
}

// Seek sets the next offset of a partition that the follower reads.
func (f *Follower) Seek(name string, partition int32, offset int64) {
	f.mu.Lock()
	if t := f.topics[name]; t != nil {
		t.place(partition, offset)
	}
	f.mu.Unlock()
	if f.options.Group == "" { // SetOffsets skips a partition until the client has loaded its metadata
		f.Client().AddConsumePartitions(Offsets{name: {partition: kgo.NewOffset().At(offset)}})
	}
	f.Client().SetOffsets(map[string]map[int32]kgo.EpochOffset{name: {partition: {Epoch: -1, Offset: offset}}})
}

// place notes that the client has been given an offset.
func (t *topic) place(partition int32, offset int64) {
	t.Next[partition] = offset
	delete(t.outOfRange, partition)
	delete(t.fetched, partition)
	delete(t.failing, partition)
}

// Poll waits for events, records or errors, until ctx is done. It returns at most maxRecords records, or all that have
// arrived if maxRecords is 0. It may return nothing. The fetches lack the errors that the follower handles.
//
// The events come before the records. A caller that stops at a gap must not use the records. After Recreated, the
// caller must drop its uncommitted offsets in the topic before it polls again or allows a rebalance.
func (f *Follower) Poll(ctx context.Context, maxRecords int) ([]Event, kgo.Fetches) {
	if err := f.restartTopics(); err != nil {
		return nil, kgo.NewErrFetch(err)
	}
	wait, wake := context.WithCancel(ctx)
	defer wake()
	stop := f.scheduleCheck(wake)
	defer stop()
	fetches := f.Client().PollRecords(wait, maxRecords)
	f.adoptIDs(fetches)
	events, refused := f.finishCheck()
	events = append(events, f.inspect(fetches)...)
	return events, append(fetches, refused...)
}

// restartTopics makes the client forget the topics that were recreated. It never takes a new id by itself.
func (f *Follower) restartTopics() error {
	offsets := Offsets{}
	f.mu.Lock()
	for name, t := range f.topics {
		if t.restart {
			offsets[name] = t.offsets()
		}
	}
	f.mu.Unlock()
	if len(offsets) > 0 && f.options.Group != "" {
		if err := f.rejoin(); err != nil {
			return err
		}
	}
	for name, partitions := range offsets {
		if f.options.Group == "" {
			f.Client().PurgeTopicsFromClient(name)
			f.Client().AddConsumePartitions(Offsets{name: partitions})
		}
		f.mu.Lock()
		t := f.topics[name]
		t.restart, t.foreign = false, false
		clear(t.outOfRange)
		clear(t.fetched)
		clear(t.failing)
		f.mu.Unlock()
	}
	return nil
}
