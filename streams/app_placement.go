package streams

import (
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
	"github.com/gregorhq/gregor/streams/internal/deploy"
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

// placements checks the keys of an app's inputs. It is safe for concurrent use.
type placements struct {
	topology *Topology
	config   *Config
	layout   func() *topicLayout
	logger   *slog.Logger
	seed     maphash.Seed

	mu     sync.Mutex
	built  *topicLayout // that topics and groups were made for
	topics map[string]*placement
	groups map[string]*keyGroup // by the names of their topics
}

// placement is what the app knows about the keys of one topic.
type placement struct {
	keyPattern
	topic     string
	id        [16]byte
	source    *node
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

func newPlacements(a *App) *placements {
	return &placements{topology: a.topology, config: &a.config, layout: a.layout.Load, logger: a.logger, seed: maphash.MakeSeed()}
}

// keySources returns the sources whose partitions decide which task the keys of the nodes are in.
func keySources(nodes ...*node) (sources []*node) {
	for _, s := range sourcesOf(nodes...) {
		if s.placedLike != nil {
			sources = append(sources, keySources(s.placedLike)...)
		} else {
			sources = append(sources, s)
		}
	}
	return sources
}

// update adapts the topics and groups to the current layout. It keeps what is known about the same topics.
func (c *placements) update() {
	d := c.layout()
	if d == c.built || d == nil {
		return
	}
	oldTopics, oldGroups := c.topics, c.groups
	for topic, p := range oldTopics {
		if p.id != d.ids[topic] {
			delete(oldTopics, topic)
			oldGroups = nil
		}
		p.groups = nil
	}
	c.built, c.topics, c.groups = d, map[string]*placement{}, map[string]*keyGroup{}
	placementsOf := func(sources []*node) (all []*placement) {
		for _, s := range sources {
			for _, topic := range d.topicsOf(s, *c.config) {
				p := c.topics[topic]
				if p == nil {
					if p = oldTopics[topic]; p == nil {
						p = &placement{topic: topic, id: d.ids[topic], source: s}
					}
					p.setPartitions(d.partitions[topic])
					c.topics[topic] = p
				}
				all = append(all, p)
			}
		}
		return all
	}
	for _, same := range c.topology.copartitions {
		c.addGroup(placementsOf(keySources(same.nodes...)), true, oldGroups)
	}
	for _, n := range c.topology.nodes {
		if len(n.stores) > 0 && !n.choosesKeys {
			c.addGroup(placementsOf(keySources(n)), false, oldGroups)
		}
	}
}

// forget drops what is known about topics that may have been created again.
func (c *placements) forget(topics []string) {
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
		p.keyPattern = newKeyPattern(n)
	}
	if p.source.internal {
		p.fits = ownPartitioner
	}
}

func (c *placements) addGroup(topics []*placement, joined bool, old map[string]*keyGroup) {
	slices.SortFunc(topics, func(x, y *placement) int { return strings.Compare(x.topic, y.topic) })
	topics = slices.Compact(topics)
	var names []string
	for _, p := range topics {
		names = append(names, p.topic)
	}
	name := strings.Join(names, " ")
	hasInput := slices.ContainsFunc(topics, func(p *placement) bool { return !p.source.internal })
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

// observe samples the records that were fetched from one partition.
func (c *placements) observe(topic string, records []*kgo.Record) {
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
			p.observe(r.Key, maphash.Bytes(c.seed, r.Key), r.Partition)
		}
	}
	p.records += int64(len(records))
}

// observeRows samples the restored rows of a task's tables. Their topics may have no new records for a long time.
func (c *placements) observeRows(t *streamTask) {
	for _, n := range t.nodes {
		if !n.makesTable || len(n.stores) == 0 {
			continue
		}
		c.checkRepartitionedRows(t, n)
		source := n.parents[0]
		if len(source.topics) != 1 || source.internal || !source.plainKeys {
			continue
		}
		var records []*kgo.Record
		for _, key := range t.sampleKeys(n.stores[0], source.encodeKey) {
			records = append(records, &kgo.Record{Key: key, Partition: t.id.Partition})
		}
		c.observe(source.topics[0], records)
	}
}

// checkRepartitionedRows warns of rows from before a table was repartitioned, which have stayed in their old tasks.
func (c *placements) checkRepartitionedRows(t *streamTask, table *node) {
	sources := keySources(table)
	if len(sources) != 1 || !sources[0].internal || sources[0].remoteKeys {
		return
	}
	rows := newKeyPattern(c.layout().partitions[c.config.topic(sources[0].topics[0], true)])
	for _, key := range t.sampleKeys(table.stores[0], sources[0].encodeKey) {
		rows.add(key, maphash.Bytes(c.seed, key), t.id.Partition)
	}
	if rows.fits&ownPartitioner == 0 {
		c.logger.Warn("a table has rows in the wrong tasks from before it was repartitioned, so joins miss them",
			"store", table.stores[0], "task", t.id, "remedy", deploy.ResetAdvice(c.config.ApplicationID))
	}
}

func (p *placement) observe(key []byte, hash uint64, partition int32) {
	if partition < p.partitions && !p.source.internal { // the layout can be older than the record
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
	foreign := p.fits&ownPartitioner == 0
	switch other := p.apartFrom; {
	case p.source.internal:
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
			proven := p.isCertain() || other.isCertain() || other.source.internal
			if g.joined && other != p && p.fits&other.fits == 0 && proven {
				return "keys are in other partitions than in " + other.topic, p.partitions
			}
		}
	}
	return "", 0
}

// watch reports misplaced keys in the background, until stop is called.
func (c *placements) watch() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() {
		for ctx.Err() == nil {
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
func (c *placements) report() {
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
		remedy := repartitionRemedy(p.topic, p.source, partitions) + "; then " + deploy.ResetAdvice(c.config.ApplicationID)
		if p.source.global {
			message = "a global table has misplaced keys, so timestamps decide between rows, and deleted rows can come back"
			remedy = "write the current rows to a new topic, and read that"
		}
		c.logger.Warn(message, "topic", p.topic, "problem", fault, "likely_partitioner", cause, "remedy", remedy)
	}
}

// misplaced returns the sorted topics that have misplaced keys.
func (c *placements) misplaced() (topics []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, topic := range slices.Sorted(maps.Keys(c.topics)) {
		if fault, _ := c.topics[topic].fault(); fault != "" {
			topics = append(topics, topic)
		}
	}
	return topics
}

// evidence returns the partitioners that explain the keys of a topic so far, and whether there were any keys.
func (c *placements) evidence(topic string) (fits partitionerSet, seen bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.update()
	if p := c.topics[topic]; p != nil {
		return p.fits, len(p.keys) > 0
	}
	return anyPartitioner, false
}
