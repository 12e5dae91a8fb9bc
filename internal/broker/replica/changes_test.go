package replica

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const comparedPartitions = 6

// knowledge is what a client knows about a partition after a response.
type knowledge struct {
	code             kafka.ErrorCode
	watermark, start int64
	bytes            int
}

func knowledgeFrom(r *wire.FetchResult) knowledge {
	defer r.Release()
	return knowledge{r.Error, r.HighWatermark, r.LogStart, r.Size()}
}

// sessionClient fetches in a session, and compares what it learns with the answers to full requests.
type sessionClient struct {
	*fixture
	random    *rand.Rand
	follower  *Follower
	committed bool
	aclChange int64 // every fourth denies the access

	session, epoch int32
	wanted         []FetchPartition
	known          map[int32]knowledge
	waiting        *FetchRequest
}

func (c *sessionClient) MayRead(string, kafka.TopicID) bool { return c.aclChange%4 != 3 }

func (c *sessionClient) request() *FetchRequest {
	return &FetchRequest{ByTopicID: true, MinBytes: 1, MaxBytes: 1 << 20, Follower: c.follower, ReadCommitted: c.committed,
		Access: c, AccessVersion: c.aclChange, SessionEpoch: FinalEpoch}
}

func (c *sessionClient) fullRead() map[int32]knowledge {
	all, r := map[int32]knowledge{}, c.request()
	r.Partitions = slices.Clone(c.wanted)
	c.manager.Fetch(r, func(response *FetchResponse) {
		for i := range response.Results {
			all[response.Results[i].Partition] = knowledgeFrom(&response.Results[i])
		}
	})
	return all
}

// move changes some of the client's positions, and adds the changes to a request.
func (c *sessionClient) move(r *FetchRequest) {
	for n := range int32(comparedPartitions) {
		at := slices.IndexFunc(c.wanted, func(p FetchPartition) bool { return p.Number == n })
		hadNews := c.known[n].bytes > 0 || c.known[n].code != kafka.None
		p := c.partition(n)
		want := FetchPartition{ID: topicT, Number: n, Epoch: p.State().LeaderEpoch, LastEpoch: -1, MaxBytes: 1 << 10, Offset: p.LastStableOffset()}
		if c.follower != nil {
			want.Offset = p.Log().End()
		} else if !c.committed {
			want.Offset = p.HighWatermark()
		}
		switch {
		case at < 0:
			c.wanted, r.Partitions = append(c.wanted, want), append(r.Partitions, want)
		case n > 0 && c.random.IntN(50) == 0:
			c.wanted, r.Forgotten = slices.Delete(c.wanted, at, at+1), append(r.Forgotten, want)
		case hadNews && c.random.IntN(5) > 0:
			c.wanted[at], r.Partitions = want, append(r.Partitions, want)
		}
	}
}

func (c *sessionClient) fetch() {
	if c.random.IntN(30) == 0 || !c.MayRead("", topicT) {
		c.aclChange++
	}
	if c.random.IntN(30) == 0 {
		c.committed = !c.committed
	}
	r := c.request()
	r.SessionID, r.SessionEpoch = c.session, c.epoch
	if c.session != 0 && c.random.IntN(3) > 0 {
		r.MaxWait = time.Hour
	}
	c.move(r)
	c.waiting = r
	c.manager.Fetch(r, c.answered)
}

func (c *sessionClient) answered(response *FetchResponse) {
	c.session, c.epoch, c.waiting = response.SessionID, c.epoch+1, nil
	for n, k := range c.known { // any order
		k.bytes = 0
		c.known[n] = k
	}
	for i := range response.Results {
		c.known[response.Results[i].Partition] = knowledgeFrom(&response.Results[i])
	}
	for n, want := range c.fullRead() { // any order
		if c.known[n] != want {
			c.t.Fatalf("request %d, partition %d: the session has %+v, and a full read %+v", c.epoch, n, c.known[n], want)
		}
	}
}

func (c *sessionClient) step() {
	if c.waiting == nil {
		c.fetch()
		return
	}
	for n, k := range c.fullRead() { // any order
		if k.bytes > 0 || k.code != kafka.None {
			c.t.Fatalf("request %d still waits, although partition %d has %+v", c.epoch, n, k)
		}
	}
	if c.random.IntN(4) == 0 {
		c.waiting.Cancel()
	}
}

// applyAtOnce is like apply, but leaves the sweep no time to hide a missed change.
func (s *fixture) applyAtOnce(r metadata.Record) {
	delta := s.image.Delta()
	delta.Replay(s.image.Offset()+1, r)
	s.image = delta.Image()
	s.manager.Apply(delta, s, func() {})
}

func (s *fixture) randomEvent(random *rand.Rand) {
	n := random.Int32N(comparedPartitions)
	p, now := s.partition(n), s.world.Now().UnixMilli()
	options := record.DefaultBatchOptions()
	options.Producer, options.Transactional = kafka.Producer{ID: 5}, true
	switch event := random.IntN(20); {
	case !p.State().Leading || event == 0:
		s.applyAtOnce(&metadata.PartitionChange{Topic: topicT, Partition: n, Leader: new(kafka.NodeID(1))})
	case s.settings.Hidden || event == 1:
		s.settings.Hidden = !s.settings.Hidden
		s.manager.TopicByID(topicT).configure(s)
		s.manager.Partitions(func(p *Partition) { p.opensAt = 0 })
	case event == 2:
		s.applyAtOnce(&metadata.PartitionChange{Topic: topicT, Partition: n, Leader: new(kafka.NodeID(2))})
	case event == 3:
		s.manager.DeleteRecords([]*Deletion{{Partition: p, Offset: -1, Done: func(int64, kafka.ErrorCode) {}}}, time.Second)
	case event < 6:
		b := record.NewBuilder(options)
		b.Add(now, nil, nil)
		s.appendOwn(p, b.Build())
	case event < 8:
		s.appendOwn(p, record.NewMarkerBatch(options, record.Marker{}, now))
	case event < 13:
		s.send(s.produce(1, 1000, 1, n))
	default:
		s.world.Run(time.Millisecond)
	}
}

func (s *fixture) appendOwn(p *Partition, b record.Batch) {
	if _, err := p.appendOwn(p.State().LeaderEpoch, b); err != nil {
		s.t.Fatal(err)
	}
}

func TestSessionsAgreeWithFullReads(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			s, random := newFixture(t, comparedPartitions, []kafka.NodeID{1, 2}, nil), rand.New(rand.NewPCG(seed, 0))
			s.manager.sessions.followerPeriod = maxSweepPeriod
			var clients []*sessionClient
			for _, follower := range []*Follower{nil, nil, nil, {ID: 2}} {
				clients = append(clients, &sessionClient{fixture: s, random: random, follower: follower, known: map[int32]knowledge{}})
			}
			for range 300 {
				s.randomEvent(random)
				for range 6 {
					clients[random.IntN(len(clients))].step()
				}
			}
			for _, c := range clients {
				if s.manager.sessions.remove(c.session); c.waiting != nil {
					c.waiting.Cancel()
				}
			}
			s.manager.Partitions(func(p *Partition) {
				if p.parked.consumerSessions.first != nil || p.parked.followerSessions.first != nil {
					t.Errorf("a closed session still subscribes to %s", p.TopicPartition)
				}
			})
		})
	}
}

func TestSweepReachesEachPartitionOnceInAPeriod(t *testing.T) {
	for _, requests := range []time.Duration{1, 4, 1000} {
		now, visits := time.Unix(0, 0), make([]int, 70)
		s := &sweep{reached: now}
		for n := range visits {
			s.PushBack(n)
		}
		for range 3 * requests {
			now = now.Add(time.Second / requests)
			for range s.due(now, time.Second) {
				visits[s.next().(int)]++
			}
		}
		if slices.Min(visits) != 3 || slices.Max(visits) != 3 {
			t.Errorf("visits in three periods of %d requests: %v", requests, visits)
		}
	}
}
