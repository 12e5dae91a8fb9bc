// Package placement samples the keys of an application's inputs, infers their partitioners, and reports keys that are in the wrong
// partitions. It knows the topology only as a [Layout].
package placement

import (
	"cmp"
	"context"
	"hash/maphash"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// A join, a table or an aggregation is right only if all records of a key reach one task. Equal partition counts do not
// ensure that: clients hash keys differently, and a topic that has grown has its old records in the old places.
//
// Comparing each key with the app's own hash would raise false alarms, because topics that agree on any other partitioner
// join rightly. So the app samples the keys that it fetches, and reports a topic only with proof of one of these:
//
//   - One key is in two partitions that have to agree. This needs only one key, but both partitions on one instance.
//   - One side of a join has a known partitioner, and a key of the other side contradicts it.
//   - The topic has keys from an earlier partition count.
//
// The last two need a few dozen keys, and work however the tasks are divided.

const (
	// The app looks at each of a topic's first fullSample records, and then at one in sampleStride.
	fullSample, sampleStride = 4096, 61
	// placementInterval is the time between looks at the evidence.
	placementInterval = 500 * time.Millisecond
)

// Layout describes the topics whose keys matter. It is immutable.
type Layout struct {
	Groups []Group
	IDOf   func(topic string) [16]byte
}

// Group is a set of topics that must have each key in the same partition.
type Group struct {
	Topics   []Topic
	IsJoined bool // the topics are expected to share keys
}

// Topic is an input or a repartition topic.
type Topic struct {
	Name                 string
	Partitions           int32
	IsInternal, IsGlobal bool
	Remedy               func(partitions int32) string // says how to bring its keys into that many partitions
}

// Checker checks the keys of an app's inputs. It is safe for concurrent use.
type Checker struct {
	layout func() *Layout
	logger *slog.Logger
	news   chan struct{} // has a value if Observe has added evidence

	mu     sync.Mutex
	built  *Layout // that topics and groups were made for
	topics map[string]*placement
	groups map[string]*keyGroup // by the names of their topics
}

// placement is what the app knows about the keys of one topic.
type placement struct {
	Pattern
	topic     string
	id        [16]byte
	source    Topic
	groups    []*keyGroup
	records   int64
	split     bool       // a key was in two of its partitions
	apartFrom *placement // a topic that had one of its keys in another partition

	problem  string // as last logged
	loggedAt time.Time
}

// keyGroup is a set of topics that must have each key in the same partition.
type keyGroup struct {
	topics []*placement
	joined bool // the topics are expected to share keys
	recent [1024]sighting
}

type sighting struct {
	hash      uint64
	partition int32
	topic     *placement
}

// NewChecker returns a checker that has seen no keys. layout returns the current layout, or nil.
func NewChecker(layout func() *Layout, logger *slog.Logger) *Checker {
	return &Checker{news: make(chan struct{}, 1), layout: layout, logger: logger}
}

// update adapts the topics and groups to the current layout. It keeps what is known about the same topics.
func (c *Checker) update() {
	d := c.layout()
	if d == c.built || d == nil {
		return
	}
	oldTopics, oldGroups := c.topics, c.groups
	for topic, p := range oldTopics {
		if p.id != d.IDOf(topic) {
			delete(oldTopics, topic)
			oldGroups = nil
		}
		p.groups = nil
	}
	c.built, c.topics, c.groups = d, map[string]*placement{}, map[string]*keyGroup{}
	for _, g := range d.Groups {
		var topics []*placement
		for _, topic := range g.Topics {
			p := cmp.Or(c.topics[topic.Name], oldTopics[topic.Name])
			if p == nil {
				p = &placement{topic: topic.Name, id: d.IDOf(topic.Name), source: topic}
			}
			p.setPartitions(topic.Partitions)
			c.topics[topic.Name] = p
			topics = append(topics, p)
		}
		c.addGroup(topics, g.IsJoined, oldGroups)
	}
}

// Forget drops what is known about topics that may have been created again.
func (c *Checker) Forget(topics []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, topic := range topics {
		delete(c.topics, topic)
		delete(c.groups, topic)
	}
	c.built = nil
}

func (p *placement) setPartitions(n int32) {
	if n != p.partitions {
		p.Pattern = NewPattern(n)
	}
	if p.source.IsInternal {
		p.fits = Own
	}
}

func (c *Checker) addGroup(topics []*placement, joined bool, old map[string]*keyGroup) {
	slices.SortFunc(topics, func(x, y *placement) int { return strings.Compare(x.topic, y.topic) })
	topics = slices.Compact(topics)
	var names []string
	for _, p := range topics {
		names = append(names, p.topic)
	}
	name := strings.Join(names, " ")
	hasInput := slices.ContainsFunc(topics, func(p *placement) bool { return !p.source.IsInternal })
	if c.groups[name] != nil || !hasInput {
		return
	}
	g := old[name]
	if g == nil {
		g = new(keyGroup)
	}
	g.topics, g.joined, c.groups[name] = topics, joined, g
	for _, p := range topics {
		p.groups = append(p.groups, g)
	}
}

// Observe samples the records that were fetched from one partition.
func (c *Checker) Observe(topic string, records []*kgo.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.update()
	p := c.topics[topic]
	if p == nil || len(p.groups) == 0 {
		return
	}
	for i := 0; i < len(records); i++ {
		if n := p.records + int64(i); n > fullSample {
			if i += int(sampleStride - 1 - n%sampleStride); i >= len(records) {
				break
			}
		}
		if r := records[i]; len(r.Key) > 0 && !r.Attrs.IsControl() { // librdkafka scatters empty keys
			p.observe(r.Key, maphash.Bytes(seed, r.Key), r.Partition)
		}
	}
	p.records += int64(len(records))
	select {
	case c.news <- struct{}{}:
	default:
	}
}

func (p *placement) observe(key []byte, hash uint64, partition int32) {
	if partition < p.partitions && !p.source.IsInternal { // the layout can be older than the record
		p.add(key, hash, partition)
	}
	for _, g := range p.groups {
		last := &g.recent[hash%uint64(len(g.recent))]
		if last.topic != nil && last.hash == hash && last.partition != partition {
			if last.topic == p {
				p.split = true
			} else {
				p.apartFrom, last.topic.apartFrom = last.topic, p
			}
		}
		*last = sighting{hash, partition, p}
	}
}

// fault says how the topic's keys are misplaced, and how many partitions they belong in. It returns "" if they are not known
// to be. Of two topics that disagree, it blames the one that Repartition would change.
func (p *placement) fault() (text string, partitions int32) {
	foreign := p.fits&Own == 0
	switch other := p.apartFrom; {
	case p.source.IsInternal:
		return "", 0
	case p.split:
		return "one key is in two partitions", p.partitions
	case p.hasGrown():
		return "keys have moved to other partitions", p.partitions
	case other != nil && (foreign || p.partitions > other.partitions):
		return "keys are in other partitions than in " + other.topic, min(p.partitions, other.partitions)
	case !foreign:
		return "", 0
	}
	for _, g := range p.groups {
		for _, other := range g.topics {
			proven := p.IsCertain() || other.IsCertain() || other.source.IsInternal
			if g.joined && other != p && p.fits&other.fits == 0 && proven {
				return "keys are in other partitions than in " + other.topic, p.partitions
			}
		}
	}
	return "", 0
}

// Watch reports misplaced keys in the background, until stop is called.
func (c *Checker) Watch() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() {
		for ctx.Err() == nil {
			select {
			case <-ctx.Done():
			case <-c.news:
			}
			select {
			case <-ctx.Done():
			case <-time.After(placementInterval):
			}
			c.report()
		}
	})
	return func() {
		cancel()
		watching.Wait()
	}
}

// report logs each misplaced topic once, and again if more keys have changed the diagnosis.
func (c *Checker) report() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.topics {
		fault, partitions := p.fault()
		if fault == "" {
			continue
		}
		cause := p.likelyCause()
		if p.problem == fault+cause || time.Since(p.loggedAt) < brokers.WarningInterval {
			continue
		}
		p.problem, p.loggedAt = fault+cause, time.Now()
		message := "an input has misplaced keys, so joins miss records and stores can have a key twice"
		remedy := p.source.Remedy(partitions)
		if p.source.IsGlobal {
			message = "a global table has misplaced keys, so timestamps decide between rows, and deleted rows can come back"
			remedy = "write the current rows to a new topic, and read that"
		}
		c.logger.Warn(message, "topic", p.topic, "problem", fault, "likely_partitioner", cause, "remedy", remedy)
	}
}

// Misplaced returns the sorted topics that have misplaced keys.
func (c *Checker) Misplaced() (topics []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, topic := range slices.Sorted(maps.Keys(c.topics)) {
		if fault, _ := c.topics[topic].fault(); fault != "" {
			topics = append(topics, topic)
		}
	}
	return topics
}

// Evidence returns the partitioners that explain the keys of a topic so far, and whether there were any keys.
func (c *Checker) Evidence(topic string) (fits Partitioners, seen bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.update()
	if p := c.topics[topic]; p != nil {
		return p.fits, len(p.keys) > 0
	}
	return Any, false
}
