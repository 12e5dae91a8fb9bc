package replica

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// How many fetchers a node has for each leader, and which of them gets a partition.
//
// A fetcher receives, checks and appends on one core. But each further fetcher makes the responses smaller, and takes
// connections and buffers. So by default, a node has only as many as its cores and its memory justify, and divides them among
// the other nodes. The follower decides that alone: a leader of any size or version just sees more fetch sessions.
//
// Most traffic is usually in a few topics, so each topic must spread evenly. A partition's number cannot choose the fetcher,
// because a leader often has every third or fourth partition. A hash of it leaves some fetchers idle, and gives others a double
// share. So the node ranks the partitions that it copies of one topic from one leader, and deals them out by rank.

const (
	// minParallelCores is the number of cores below which one fetcher for each leader is enough.
	minParallelCores = 8
	// coresPerFetcher leaves the other half of the cores for the partitions that the node leads.
	coresPerFetcher = 2
	// maxDefaultFetchers is more than the network between two nodes can keep busy.
	maxDefaultFetchers = 16
	// A node adds fetchers only while their largest responses together fit in 1/fetchersShare of the memory budget.
	fetchersShare = 4
	// Under a limit of fewer than amplePlaces connections, further fetchers would take a noticeable share from the clients.
	amplePlaces = 2000
)

// configuredFetchers returns Settings.Fetchers. It assumes that the leaders limit their connections as this node does.
func configuredFetchers(l config.Layers) int {
	if l.IsSet("num.replica.fetchers") || l.LimitsConnectionsBelow(amplePlaces) {
		return int(l.Int("num.replica.fetchers"))
	}
	return 0
}

// defaultFetchers returns the number of fetchers for each of the leaders if num.replica.fetchers is not set.
func (f Fetching) defaultFetchers(leaders int) int {
	if f.Cores < minParallelCores {
		return 1
	}
	leaders = max(leaders, 1)
	fetchers := (f.Cores/coresPerFetcher + leaders - 1) / leaders
	if f.Memory != nil && f.Memory.Total() > 0 {
		const lanes = 2
		buffer := int64(1) << bits.Len32(uint32(max(f.MaxBytes, f.MaxPartitionBytes))) // package peer rounds up likewise
		affordable := f.Memory.Total() / fetchersShare / (lanes * buffer * int64(leaders))
		fetchers = int(min(int64(fetchers), affordable))
	}
	return min(max(fetchers, 1), maxDefaultFetchers)
}

// countOtherNodes counts the possible leaders. It includes fenced nodes, so that a restart moves no other partitions. If the
// default changes, each partition moves after its next response.
func (m *Manager) countOtherNodes(image *metadata.Image) {
	var others int32
	for b := range image.Brokers {
		if b.ID != m.node {
			others++
		}
	}
	m.otherNodes.Store(others)
}

// fetchers returns the number of fetchers for each leader.
func (m *Manager) fetchers(settings *Settings) int {
	if settings.Fetchers > maxFetchers && !m.warnedOfFetchers.Swap(true) {
		m.logger.Warn("num.replica.fetchers is above its limit; lower it", "value", settings.Fetchers, "limit", maxFetchers)
	}
	if settings.Fetchers > 0 {
		return min(settings.Fetchers, maxFetchers)
	}
	others := int(m.otherNodes.Load())
	fetchers := m.fetching.defaultFetchers(others)
	logged := m.loggedFetchers.Load()
	if int32(fetchers) != max(logged, 1) && m.loggedFetchers.CompareAndSwap(logged, int32(fetchers)) {
		m.logger.Info("chose the default of num.replica.fetchers", "value", fetchers, "cores", m.fetching.Cores, "other_nodes", others)
	}
	return fetchers
}

// fetcherNumber returns lane.number for a follower. The partition's lock is held.
func (p *Partition) fetcherNumber(backlog bool) int {
	m, settings := p.manager, p.settings.Load()
	fetchers := m.fetchers(settings)
	if fetchers == 1 {
		return 0
	}
	// Each fetcher can exceed a throttle by one response, so only the user may multiply that.
	throttle := &settings.Throttle
	throttled := backlog && (throttle.Follower.has(p.Partition, m.node) || throttle.Leader.has(p.Partition, p.leader))
	if throttled && settings.Fetchers == 0 {
		return 0
	}
	first := int(binary.BigEndian.Uint16(p.TopicID[:])) // spreads the topics that have few partitions
	return (first + m.ranks.of(p)) % fetchers
}

// ranks numbers the followers of each topic and leader. A partition keeps its rank for as long as its leader. Callers hold the
// partition's lock.
type ranks struct {
	given sync.Map // from *Partition to rank; each response reads it

	mu    sync.Mutex
	taken map[topicAtLeader][]bool // by rank
}

type topicAtLeader struct {
	topic  kafka.TopicID
	leader kafka.NodeID
}

type rank struct {
	among  topicAtLeader
	number int
}

// of returns a partition's rank. A partition that has none at its leader gets the lowest free one.
func (r *ranks) of(p *Partition) int {
	among := topicAtLeader{p.TopicID, p.leader}
	if known, ok := r.given.Load(p); ok && known.(rank).among == among {
		return known.(rank).number
	}
	r.release(p)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.taken == nil {
		r.taken = map[topicAtLeader][]bool{}
	}
	number := slices.Index(r.taken[among], false)
	if number < 0 {
		number = len(r.taken[among])
		r.taken[among] = append(r.taken[among], false)
	}
	r.taken[among][number] = true
	r.given.Store(p, rank{among, number})
	return number
}

// release frees a partition's rank, if it has one.
func (r *ranks) release(p *Partition) {
	known, ok := r.given.LoadAndDelete(p)
	if !ok {
		return
	}
	old := known.(rank)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.taken[old.among][old.number] = false
	if !slices.Contains(r.taken[old.among], true) {
		delete(r.taken, old.among)
	}
}
