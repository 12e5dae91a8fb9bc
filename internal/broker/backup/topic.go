package backup

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// wholeTopic returns nil for a topic that is missing, or that has only the first records of a restore.
func (s *Snapshot) wholeTopic(name string) *metadata.Topic {
	if (config.Layers{Topic: s.Image.Configs(metadata.TopicResource, name).Get}).TopicBool(config.Restoring) {
		return nil
	}
	return s.Image.Topic(name)
}

// OpenLastWith opens the last of the cuts that has the whole of a topic.
func (s Source) OpenLastWith(cuts []Cut, topic string) (*Snapshot, error) {
	for len(cuts) > 0 {
		snapshot, err := s.Open(cuts[len(cuts)-1])
		if err != nil || snapshot.wholeTopic(topic) != nil {
			return snapshot, err
		}
		cuts = cuts[:sort.Search(len(cuts)-1, func(i int) bool { return cuts[i].Number >= snapshot.Metadata })]
	}
	return nil, fmt.Errorf("the backup has no topic %q", topic)
}

const (
	// ForeignProducers moves producer ids to a range that no cluster gives out. Otherwise, the next batches of a producer that
	// is still running could look like duplicates.
	ForeignProducers = 1 << 62
	importBytes      = 4 << 20
	// bufferBytes limits the unsent imports of all partitions.
	bufferBytes = 64 << 20
)

// topicReader turns the batches of a topic into imports.
type topicReader struct {
	*Snapshot
	send     func(wire.Import) error
	imports  []partitionImport
	buffered int
}

type partitionImport struct {
	wire.Import
	next int64
	open map[int64]kafka.Producer // the open transactions, by the original producer id
}

// ReadTopic sends the imports that restore a topic from both tiers, in order for each partition. It ends open transactions
// as the cut's transaction log says. If the source has a budget, it calls send for several partitions at once.
func (s *Snapshot) ReadTopic(t *TopicState, send func(wire.Import) error) error {
	own := s.partitionsOf(t.Name)
	clear(s.transactions) // of an earlier call
	r := topicReader{Snapshot: s, send: send, imports: make([]partitionImport, len(own))}
	s.expect(own)
	if err := r.prepare(own); err != nil {
		return err
	}
	err := r.eachPartition(func(one *topicReader, i int) error { return one.readTier(&r.imports[i], own[i]) })
	if err != nil {
		return err
	}
	err = s.ReadLogs(own, func(i int, batches []record.Batch) (err error) {
		for j := 0; j < len(batches) && err == nil; j++ {
			err = r.add(&r.imports[i], batches[j])
		}
		return err
	})
	if err != nil {
		return err
	}
	return r.eachPartition(func(one *topicReader, i int) error { return one.finish(&r.imports[i], own[i], t.committed) })
}

// prepare fills the maps that the partitions share, so that they only read them.
func (r *topicReader) prepare(own []Partition) (err error) {
	for i, p := range own {
		r.imports[i] = partitionImport{wire.Import{Partition: p.ID.Partition}, 0, map[int64]kafka.Producer{}}
		r.transactionsOf(p.ID)
	}
	if r.erasers == nil {
		_, err = r.Erasures()
	}
	return err
}

// eachPartition works on the partitions in parallel, each with a reader of its own. If one fails, the others send no more.
func (r *topicReader) eachPartition(do func(one *topicReader, i int) error) error {
	var failure atomic.Pointer[error]
	send := func(some wire.Import) error {
		if err := failure.Load(); err != nil {
			return *err
		}
		return r.send(some)
	}
	return bucket.Each(r.source.Budget, bufferBytes/importBytes, upTo(len(r.imports)), func(i int) error {
		err := do(&topicReader{Snapshot: r.Snapshot, send: send, imports: r.imports[i : i+1]}, i)
		if err != nil {
			failure.CompareAndSwap(nil, &err)
		}
		return err
	})
}

// start returns the first offset of a partition in either tier.
func (s *Snapshot) start(p Partition) int64 {
	if list := s.Image.Tier(p.ID); list.Objects > 0 {
		return min(p.Start, list.Start)
	}
	return p.Start
}

func (s *Snapshot) partitionsOf(name string) []Partition {
	t := s.Image.Topic(name)
	return slices.DeleteFunc(slices.Clone(s.Partitions), func(p Partition) bool { return t == nil || p.ID.Topic != t.ID })
}

// readTier begins a partition with the records that only its tiered objects have.
func (r *topicReader) readTier(to *partitionImport, p Partition) error {
	var objects []tier.Stored
	r.Image.Objects(p.ID, r.start(p), func(o metadata.Object) bool {
		if o.Base < min(o.End, p.Start) {
			objects = append(objects, tier.Stored{Partition: p.ID, Object: o})
		} else {
			r.advance(o.Size)
		}
		return true
	})
	for c := range r.source.readObjects(objects) {
		if err := r.addChunk(to, p, c); err != nil {
			return err
		}
		if c.Last {
			r.advance(c.Object.Size)
		}
	}
	if len(to.Batches) == 0 {
		return nil
	}
	return r.flush(to)
}

func (r *topicReader) addChunk(to *partitionImport, p Partition, c tier.Chunk) (err error) {
	start, end := r.start(p), min(c.Object.End, p.Start)
	if c.Err != nil {
		if err := r.source.accept(c.Err); err != nil {
			return err
		}
		for _, marker := range r.fillHole(p.ID, max(to.next, c.Object.Base), end) {
			err = cmp.Or(err, r.add(to, marker))
		}
		return err
	}
	batches, err := r.erase(p.ID, c.Batches)
	if err != nil {
		return err
	}
	return record.Split(batches, func(b record.Batch) error {
		if b.BaseOffset() >= end || b.LastOffset() < start {
			return nil
		}
		return r.add(to, r.track(p.ID, b))
	})
}

func (r *topicReader) add(to *partitionImport, b record.Batch) (err error) {
	if b.LastOffset() < to.next {
		return nil
	}
	if p := b.Producer(); p.ID >= 0 {
		if b.SetProducerID(p.ID | ForeignProducers); b.Control() {
			delete(to.open, p.ID)
		} else if b.Transactional() {
			to.open[p.ID] = p
		}
	}
	to.Batches, to.next, r.buffered = append(to.Batches, b...), b.LastOffset()+1, r.buffered+len(b)
	if len(to.Batches) >= importBytes {
		return r.flush(to)
	}
	for i, full := 0, r.buffered > bufferBytes; full && i < len(r.imports) && err == nil; i++ {
		if len(r.imports[i].Batches) > 0 {
			err = r.flush(&r.imports[i])
		}
	}
	return err
}

func (r *topicReader) flush(to *partitionImport) error {
	err := r.send(to.Import)
	r.buffered -= len(to.Batches)
	to.From, to.Batches = to.next, nil
	return err
}

func (r *topicReader) finish(to *partitionImport, p Partition, committed map[int64]bool) (err error) {
	if to.next < p.End { // the last batches have been deleted
		err = r.add(to, record.EmptyBatch(p.End-1))
	}
	for _, id := range slices.Sorted(maps.Keys(to.open)) {
		if err == nil {
			err = r.add(to, r.marker(to.open[id], committed[id] && !r.isDoomed(p.ID, id), to.next))
		}
	}
	if err != nil {
		return err
	}
	return r.flush(to)
}
