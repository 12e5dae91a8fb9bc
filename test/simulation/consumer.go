package simulation

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// consumer reads partitions from the beginning, like a Kafka consumer with manually assigned partitions.
type consumer struct {
	*client
	version   int16
	positions []*position
	fetchers  map[*host]*fetcher
}

// fetcher is a consumer's fetch session with one node.
type fetcher struct {
	host     *host
	session  int32
	epoch    int32
	inFlight bool
}

// position is a consumer's position in a partition.
type position struct {
	kafka.TopicPartition
	next      int64 // -1 until the consumer knows the log start
	fetcher   *fetcher
	seeking   bool             // the consumer is looking up the log start, and does not fetch until it knows it
	inSession bool             // the fetch session has the current position
	records   map[int64]string // the values that were read, by offset; nil unless the auditor needs them

	logStart          int64
	logStartProcess   int // the process that returned logStart
	highWatermark     int64
	highWatermarkConn *conn // the connection on which highWatermark arrived
}

func newConsumer(s *simulation, name string, partitions ...kafka.TopicPartition) *consumer {
	versions := []int16{4, 5, 6, 7, 8, 11, 12, 13, 15, 16, 17}
	c := &consumer{client: newClient(s, name), version: versions[s.rand.IntN(len(versions))], fetchers: map[*host]*fetcher{}}
	for _, tp := range partitions {
		c.positions = append(c.positions, &position{TopicPartition: tp, next: -1})
	}
	return c
}

func (c *consumer) start() {
	for _, p := range c.positions {
		if !c.sim.model.topicExists(p.Topic) {
			c.retry(c.start)
			return
		}
	}
	for _, p := range c.positions {
		if p.next < 0 {
			c.seekToStart(p, c.start)
			return
		}
	}
	c.fetchAll()
}

// idle reports whether the consumer has read all records that are known to be committed.
func (c *consumer) idle() bool {
	for _, p := range c.positions {
		if p.next < c.sim.model.partition(p.TopicPartition).end() {
			return false
		}
	}
	return true
}

// seekToStart moves a position forward to the log start, unless the position is already beyond the log start. When it
// has finished, it calls then().
func (c *consumer) seekToStart(p *position, then func()) {
	if p.fetcher != nil {
		p.fetcher.endSession()
		p.fetcher = nil
	}
	p.seeking = true
	deletedTo := c.sim.model.partition(p.TopicPartition).deletedTo
	known := p.logStart
	c.listOffset(p.TopicPartition, earliest, func(start int64, ok bool) {
		p.seeking = false
		if !ok {
			c.retry(func() { c.seekToStart(p, then) })
			return
		}
		// A fetch on another connection may have overtaken this answer.
		if start < known || start >= p.logStart {
			c.observeLogStart(p, start, deletedTo)
		}
		p.next, p.inSession = max(p.next, start), false
		then()
	})
}

// observeLogStart checks a log start offset. The offset must not decrease while the same process leads the partition.
// After a crash, the offset may be lower until retention runs again.
func (c *consumer) observeLogStart(p *position, start, deletedTo int64) {
	from := c.from.process
	if !c.sim.isLeader(from, p.TopicPartition) {
		return
	}
	c.sim.expect(start >= p.logStart || p.logStartProcess != from.number,
		"%s: the log start of %s went back from %d to %d", c.name, p, p.logStart, start)
	p.logStart, p.logStartProcess = start, from.number
	c.sim.model.observeLogStart(c.sim.model.partition(p.TopicPartition), start, deletedTo)
}

// Special ListOffsets timestamps.
const (
	latest   = -1
	earliest = -2
)

// listOffset looks up the offset for a timestamp.
func (c *client) listOffset(tp kafka.TopicPartition, timestamp int64, done func(offset int64, ok bool)) {
	request := kmsg.NewPtrListOffsetsRequest()
	request.ReplicaID = -1
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Partition, part.Timestamp = tp.Partition, timestamp
	topic := kmsg.NewListOffsetsRequestTopic()
	topic.Topic, topic.Partitions = tp.Topic, append(topic.Partitions, part)
	request.Topics = append(request.Topics, topic)
	c.call(c.sim.leader(tp), request, int16(1+c.sim.rand.IntN(8)), func(r kmsg.Response) {
		response, ok := r.(*kmsg.ListOffsetsResponse)
		if !ok {
			done(-1, false)
			return
		}
		result := response.Topics[0].Partitions[0]
		if result.ErrorCode != 0 {
			c.expectError(result.ErrorCode, "ListOffsets of %s", tp)
		}
		done(result.Offset, result.ErrorCode == 0)
	})
}

// fetchAll sends a fetch request to each leader, unless a request to that leader is already in flight.
func (c *consumer) fetchAll() {
	for _, p := range c.positions {
		if p.next >= 0 && !p.seeking && (p.fetcher == nil || !p.fetcher.inFlight) {
			c.assignFetcher(p)
		}
	}
	for _, h := range c.sim.hosts {
		if f := c.fetcher(h); !f.inFlight && c.hasPositions(f) {
			c.fetch(f)
		}
	}
}

func (c *consumer) fetcher(h *host) *fetcher {
	if c.fetchers[h] == nil {
		c.fetchers[h] = &fetcher{host: h}
	}
	return c.fetchers[h]
}

// assignFetcher moves a position to the fetcher of the partition's leader. It ends the position's previous fetch
// session.
func (c *consumer) assignFetcher(p *position) {
	f := c.fetcher(c.sim.leader(p.TopicPartition))
	if f == p.fetcher || f.inFlight {
		return
	}
	if p.fetcher != nil {
		p.fetcher.endSession()
	}
	p.fetcher, p.inSession = f, false
}

func (c *consumer) hasPositions(f *fetcher) bool {
	for _, p := range c.positions {
		if p.fetcher == f && p.next >= 0 {
			return true
		}
	}
	return false
}

func (f *fetcher) endSession() { f.session, f.epoch = 0, 0 }

// fetchedPosition is the state of a partition when the consumer sent a fetch request.
type fetchedPosition struct{ offset, deletedTo int64 }

func (c *consumer) fetch(f *fetcher) {
	request := kmsg.NewPtrFetchRequest()
	request.ReplicaID = -1
	request.MaxWaitMillis = int32(c.sim.rand.IntN(500))
	request.MinBytes = int32(c.sim.rand.IntN(3) * 50)
	request.MaxBytes = int32(100 + c.sim.rand.IntN(20000))
	request.SessionEpoch = -1
	if c.version >= 7 {
		request.SessionID, request.SessionEpoch = f.session, f.epoch
	}
	fetched := map[*position]fetchedPosition{}
	for _, p := range c.positions {
		if p.fetcher != f {
			continue
		}
		fetched[p] = fetchedPosition{p.next, c.sim.model.partition(p.TopicPartition).deletedTo}
		if f.epoch > 0 && p.inSession {
			continue
		}
		p.inSession = true
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition, part.FetchOffset, part.CurrentLeaderEpoch = p.Partition, p.next, -1
		part.PartitionMaxBytes = int32(100 + c.sim.rand.IntN(5000))
		topic := kmsg.NewFetchRequestTopic()
		topic.Topic, topic.TopicID, topic.Partitions = p.Topic, c.sim.model.topics[p.Topic].id, append(topic.Partitions, part)
		request.Topics = append(request.Topics, topic)
	}
	f.inFlight = true
	c.call(f.host, request, c.version, func(r kmsg.Response) {
		f.inFlight = false
		c.handleFetch(f, fetched, r)
	})
}

func (c *consumer) handleFetch(f *fetcher, fetched map[*position]fetchedPosition, r kmsg.Response) {
	response, ok := r.(*kmsg.FetchResponse)
	if !ok {
		f.endSession()
		c.retry(c.fetchAll)
		return
	}
	pause := time.Duration(0)
	switch kafka.ErrorCode(response.ErrorCode) {
	case kafka.None:
		if f.session = response.SessionID; f.session != 0 {
			f.epoch++
		} else {
			f.epoch = 0
		}
	case kafka.FetchSessionIDNotFound, kafka.InvalidFetchSessionEpoch, kafka.FetchSessionTopicIDError:
		f.endSession()
		pause = time.Millisecond
	default:
		c.expectError(response.ErrorCode, "Fetch")
		f.endSession()
		pause = 20 * time.Millisecond
	}
	for i := range response.Topics {
		for j := range response.Topics[i].Partitions {
			result := &response.Topics[i].Partitions[j]
			p := c.position(&response.Topics[i], result.Partition)
			if code := kafka.ErrorCode(result.ErrorCode); code == kafka.OffsetOutOfRange {
				c.offsetOutOfRange(p, fetched[p].offset)
				return
			} else if code != kafka.None {
				c.expectError(result.ErrorCode, "Fetch of %s", p)
				p.inSession, pause = false, 20*time.Millisecond
				continue
			}
			c.handleRecords(p, result, fetched[p].deletedTo)
		}
	}
	if !c.sim.healing && c.sim.rand.IntN(400) == 0 {
		c.disconnect()
	}
	if c.sim.healing && c.idle() && pause == 0 {
		pause = 100 * time.Millisecond
	}
	c.sim.after(pause+c.sim.between(0, 20*time.Millisecond), c.fetchAll)
}

// position returns the consumer's position for a partition in a fetch response. Responses identify topics by name up to
// version 12, and by id from version 13 on.
func (c *consumer) position(topic *kmsg.FetchResponseTopic, number int32) *position {
	for _, p := range c.positions {
		if p.Partition == number && (c.version < 13 && p.Topic == topic.Topic || c.version >= 13 && c.sim.model.topics[p.Topic].id == topic.TopicID) {
			return p
		}
	}
	c.sim.expect(false, "%s: the response contains an unrequested partition: %s-%d", c.name, topic.Topic, number)
	return nil
}

// offsetOutOfRange handles OFFSET_OUT_OF_RANGE. Only a leader whose log starts after the offset may return this error,
// because it makes a consumer start over or give up. In particular, a former leader that is cut off from the cluster
// must not return the error for offsets beyond the end of its own log.
func (c *consumer) offsetOutOfRange(p *position, offset int64) {
	from := c.from.process
	c.sim.expect(c.sim.model.partition(p.TopicPartition).policy == deleteOldest,
		"%s: offset %d of %s is out of range, but the topic has no retention", c.name, offset, p)
	c.seekToStart(p, func() {
		// Skip the check if the leader has changed or restarted, because a crash can move the log start back.
		c.sim.expect(p.next > offset || c.from.process != from || !c.sim.isLeader(from, p.TopicPartition),
			"%s: offset %d of %s is out of range, but the log does not start after it", c.name, offset, p)
		c.fetchAll()
	})
}

// handleRecords checks the records of a partition in a fetch response.
func (c *consumer) handleRecords(p *position, result *kmsg.FetchResponseTopicPartition, deletedTo int64) {
	part := c.sim.model.partition(p.TopicPartition)
	if c.version >= 5 && result.LogStartOffset >= 0 {
		c.observeLogStart(p, result.LogStartOffset, deletedTo)
	}
	err := record.Split(result.RecordBatches, func(b record.Batch) error {
		if b.ComputeCRC() != b.CRC() {
			return fmt.Errorf("corrupt batch at offset %d", b.BaseOffset())
		}
		if b.Control() {
			p.next, p.inSession = max(p.next, b.LastOffset()+1), false
			return nil
		}
		err := b.Records(record.Decompression{MaxBytes: 1 << 20}, func(r record.Record) error {
			if r.Offset < p.next {
				return nil
			}
			c.sim.expect(r.Offset < result.HighWatermark,
				"%s: %s: offset %d is not below the high watermark %d", c.name, p, r.Offset, result.HighWatermark)
			c.sim.expect(r.Offset == p.next || part.policy != keepAll,
				"%s: %s: skipped from offset %d to %d", c.name, p, p.next, r.Offset)
			c.sim.model.read(part, r.Offset, string(r.Value))
			if p.records != nil {
				p.records[r.Offset] = string(r.Value)
			}
			p.next, p.inSession = r.Offset+1, false
			c.sim.count("records read", 1)
			return nil
		})
		p.next = max(p.next, b.LastOffset()+1) // compaction may have removed the last records of the batch
		p.inSession = false
		return err
	})
	if err != nil && err != record.ErrShort {
		// The node does not verify checksums when it serves consumers, so only the consumer notices flipped bits.
		c.sim.expect(c.from.process.host.faults.corrupt, "%s: %s: %v", c.name, p, err)
		c.sim.count("corrupt batches read", 1)
		p.inSession = false
	}
	c.sim.expect(p.highWatermarkConn != c.from || result.HighWatermark >= p.highWatermark,
		"%s: the high watermark of %s went back from %d to %d", c.name, p, p.highWatermark, result.HighWatermark)
	p.highWatermark, p.highWatermarkConn = result.HighWatermark, c.from
}
