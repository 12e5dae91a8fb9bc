package replica

import (
	"slices"
	"sync"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Connection is the state of one client connection: the produce requests waiting to be appended, and the fetch requests
// waiting for records.
//
// Produce requests that arrive together are appended together: each partition is locked once and written once for all
// of them. Except for Close, only the goroutine that reads from the connection may call the exported methods.
type Connection struct {
	manager  *Manager
	list     uint32 // index into Manager.deadlines
	requests []*Produce
	staged   []*Staged
	appends  []*storage.Append
	done     completions
	// refused remembers batches for partitions that this node did not have. See refusedBatches.
	refused refusedBatches[partitionProducer]

	mu      sync.Mutex
	fetches []*FetchRequest                      // usually at most one
	hidden  map[metadata.PartitionID]hiddenRange // see readVisible
}

// TopicRef names a topic as a request does: by name or by id.
type TopicRef struct {
	Name []byte
	ID   kafka.TopicID
}

// noLeaderEpoch is the leader epoch that RefuseMissing stores with a refused batch: a node does not know the epoch of a
// partition that it does not have. When Stage checks the producer's later batches, it passes epoch 0. Because 0 differs
// from noLeaderEpoch, refusedBatches assumes that the leader has changed. If the log already has batches from the
// producer, refusedBatches then lets the later batches through, and the log itself checks their sequence numbers.
const noLeaderEpoch = -1

// partitionProducer identifies a producer writing to one partition.
type partitionProducer struct {
	topic     string
	id        kafka.TopicID
	partition int32
	producer  int64
}

// NewConnection returns the state of a new connection.
func (m *Manager) NewConnection() *Connection {
	list := m.connections.Add(1) % deadlineLists
	return &Connection{manager: m, list: list, refused: refusedBatches[partitionProducer]{rt: m.rt, limit: maxRefusedOnConnection}}
}

// Produce adds a request whose batches have all been staged or refused. The next Flush appends the staged ones.
func (c *Connection) Produce(r *Produce) { c.requests = append(c.requests, r) }

// RefuseMissing refuses a batch for a partition without a replica on this node, and remembers the batch. If the node
// gets a replica before the producer's next batch arrives, that batch must be refused as well, to keep the producer's
// batches in order.
func (c *Connection) RefuseMissing(r *Produce, index int, topic TopicRef, number int32, records []byte, code kafka.ErrorCode) {
	r.Refuse(index, number, code, "")
	if len(records) < record.HeaderSize {
		return
	}
	if batch := record.Batch(records); batch.Magic() == record.Magic {
		producer := batch.Producer()
		c.refused.add(partitionProducer{string(topic.Name), topic.ID, number, producer.ID}, batch, noLeaderEpoch, code)
	}
}

// Stage validates a batch, which the next Flush then appends. It refuses the batch if an earlier batch from the same
// producer to this partition was refused on this connection.
func (c *Connection) Stage(r *Produce, index int, topic TopicRef, p *Partition, batch record.Batch, nowMs int64) {
	if len(c.refused.byKey) > 0 {
		producer := batch.Producer()
		key := partitionProducer{string(topic.Name), topic.ID, p.TopicPartition.Partition, producer.ID}
		if c.refused.check(key, batch, 0, p.hasBatches(producer.ID)) != kafka.None {
			// NOT_LEADER_OR_FOLLOWER makes clients refresh their metadata and resend all batches. After
			// OUT_OF_ORDER_SEQUENCE_NUMBER, some clients would give up.
			r.Refuse(index, p.TopicPartition.Partition, kafka.NotLeaderOrFollower, "")
			return
		}
	}
	r.Stage(index, p, batch, nowMs)
}

// Flush appends all batches that were staged. Requests that do not have to wait are complete when it returns.
func (c *Connection) Flush() { c.flush(false) }

// FlushAlone is like Flush, for a connection with a single request. It may wait for the disk.
func (c *Connection) FlushAlone() { c.flush(true) }

func (c *Connection) flush(alone bool) {
	if len(c.requests) == 0 {
		return
	}
	for _, r := range c.requests {
		// The count is one higher than the number of batches, so that the request cannot complete before Flush is done
		// with it.
		r.left.Store(int32(len(r.Batches)) + 1)
		if r.Acks == -1 {
			c.manager.deadlines[c.list].watch(r)
		}
		for i := range r.Batches {
			s := &r.Batches[i]
			if s.partition == nil {
				c.done.addBatch(s)
				continue
			}
			s.order = len(c.staged)
			c.staged = append(c.staged, s)
		}
	}
	c.done.alone = alone && len(c.staged) == 1 && !c.staged[0].Early
	c.appendStaged()
	c.done.requests = append(c.done.requests, c.requests...)
	clear(c.requests)
	c.requests = c.requests[:0]
	c.done.run()
	c.done.reset()
}

func (c *Connection) appendStaged() {
	// Sorting is cheap: the batches are nearly always for one partition, or already in order.
	slices.SortFunc(c.staged, func(a, b *Staged) int {
		if a.partition != b.partition {
			return a.partition.compare(b.partition)
		}
		return a.order - b.order
	})
	now := c.manager.now()
	for from := 0; from < len(c.staged); {
		to := from + 1
		for to < len(c.staged) && c.staged[to].partition == c.staged[from].partition {
			to++
		}
		c.appends = c.appends[:0]
		for _, s := range c.staged[from:to] {
			c.appends = append(c.appends, &s.Append)
		}
		c.staged[from].partition.append(c.staged[from:to], c.appends, now, &c.done)
		from = to
	}
	clear(c.staged)
	c.staged = c.staged[:0]
}

// addFetch remembers a fetch request until it is answered. If the request comes from a follower, addFetch cancels the
// earlier requests on the connection, because the follower is no longer waiting for their responses.
func (c *Connection) addFetch(r *FetchRequest) {
	if r.Follower != nil {
		c.cancelFetches()
	}
	c.mu.Lock()
	c.fetches = append(c.fetches, r)
	c.mu.Unlock()
}

func (c *Connection) removeFetch(r *FetchRequest) {
	c.mu.Lock()
	if i := slices.Index(c.fetches, r); i >= 0 {
		c.fetches = slices.Delete(c.fetches, i, i+1)
	}
	c.mu.Unlock()
}

func (c *Connection) cancelFetches() {
	c.mu.Lock()
	waiting := slices.Clone(c.fetches)
	c.mu.Unlock()
	for _, r := range waiting {
		r.Cancel()
	}
}

// Close cancels the pending fetch requests.
func (c *Connection) Close() { c.cancelFetches() }
