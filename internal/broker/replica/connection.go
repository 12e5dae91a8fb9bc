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
	number   uint32 // tells it from the other connections
	list     uint32 // index into Manager.deadlines
	requests []*Produce
	staged   []*Staged
	appends  []*storage.Append
	done     completions
	// refused has each producer's batches that were refused without reaching their partition. See followsRefused.
	refused map[partitionProducer]refusedRun

	mu      sync.Mutex
	fetches []*FetchRequest                      // usually at most one
	hidden  map[metadata.PartitionID]hiddenRange // see readVisible
}

// TopicRef names a topic as a request does: by name or by id.
type TopicRef struct {
	Name []byte
	ID   kafka.TopicID
}

// refusedRun describes the batches of one producer and partition that a connection has refused in a row.
type refusedRun struct {
	producerEpoch  int16
	lowest, latest int32 // sequence numbers
	hadPartition   bool  // the latest was refused only because it followed the others
}

// partitionProducer identifies a producer writing to one partition.
type partitionProducer struct {
	topic     string
	id        kafka.TopicID
	partition int32
	producer  int64
}

// NewConnection returns the state of a new connection.
func (m *Manager) NewConnection() *Connection {
	number := m.connections.Add(1)
	return &Connection{manager: m, number: number, list: number % deadlineLists}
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
	batch := record.Batch(records)
	if batch.Magic() != record.Magic || batch.Producer().ID < 0 {
		return
	}
	key := partitionProducer{string(topic.Name), topic.ID, number, batch.Producer().ID}
	run := refusedRun{producerEpoch: batch.Producer().Epoch, lowest: batch.BaseSequence(), latest: batch.BaseSequence()}
	if earlier, ok := c.refused[key]; ok && earlier.producerEpoch == run.producerEpoch {
		run.lowest = min(run.lowest, earlier.lowest)
	} else if c.refused == nil || len(c.refused) >= maxRefusedOnConnection {
		c.refused = map[partitionProducer]refusedRun{}
	}
	c.refused[key] = run
}

// Stage validates a batch, which the next Flush then appends. It refuses the batch if an earlier batch from the same
// producer to this partition was refused on this connection.
func (c *Connection) Stage(r *Produce, index int, topic TopicRef, p *Partition, batch record.Batch, nowMs int64) {
	switch number := p.TopicPartition.Partition; {
	case p.Settings().Hidden:
		c.RefuseMissing(r, index, topic, number, batch, kafka.UnknownTopicOrPartition)
	case len(c.refused) > 0 && c.followsRefused(topic, p, batch):
		// NOT_LEADER_OR_FOLLOWER makes clients refresh their metadata and resend all batches. After
		// OUT_OF_ORDER_SEQUENCE_NUMBER, some clients would give up.
		r.Refuse(index, number, kafka.NotLeaderOrFollower, "")
	default:
		r.Stage(index, p, batch, nowMs)
	}
}

// followsRefused reports whether a batch may have been sent before its producer heard that an earlier one was refused. If so,
// the caller must refuse it too.
//
// Unlike a partition, a connection cannot wait only for the refused batch itself. The producer may have written that to another
// node, in a topic that has since lost its name to this one. But responses arrive in order, and a producer resends from its
// oldest unacknowledged batch on. So once its sequence numbers stop rising after such a refusal, no earlier batch is
// outstanding.
func (c *Connection) followsRefused(topic TopicRef, p *Partition, batch record.Batch) bool {
	producer := batch.Producer()
	key := partitionProducer{string(topic.Name), topic.ID, p.TopicPartition.Partition, producer.ID}
	run, refused := c.refused[key]
	sequence := batch.BaseSequence()
	resends := sequence <= run.lowest || run.hadPartition && sequence <= run.latest
	if !refused || resends || producer.Epoch != run.producerEpoch || p.hasBatches(producer.ID) {
		delete(c.refused, key) // from now on, the log checks the sequence
		return false
	}
	run.latest, run.hadPartition = sequence, true
	c.refused[key] = run
	return true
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
