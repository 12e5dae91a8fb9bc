package backup

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Source reads the backup of one cluster.
type Source struct {
	bucket.Home
	// Retry wraps each use of the store. It may be nil.
	Retry func(attempt func() error) error
	// Progress reports how many bytes have been restored. It may be nil.
	Progress func(done, total int64)
	// Lost reports what a restore leaves out, from any goroutine. If it is nil, the restore fails instead.
	Lost func(error)
}

// windowObjects is how many small objects are read before they are used.
const windowObjects = 64

func (s Source) try(attempt func() error) error {
	if s.Retry == nil {
		return attempt()
	}
	return s.Retry(attempt)
}

func (s Source) accept(err error) error {
	if s.Lost == nil || !bucket.IsPermanent(err) {
		return err
	}
	s.Lost(err)
	return nil
}

// each calls do(0) to do(n-1), in parallel if the source has a budget.
func (s Source) each(n int, do func(i int) error) error {
	return bucket.Each(s.Budget, bucket.Parallel, upTo(n), func(i int) error {
		return s.accept(s.try(func() error { return do(i) }))
	})
}

func upTo(n int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := range n {
			if !yield(i) {
				return
			}
		}
	}
}

func (s Source) readObjects(objects []tier.Stored) iter.Seq[tier.Chunk] {
	return tier.BulkReader{Home: s.Home, Retry: s.Retry}.Read(objects...)
}

// readPacks calls visit with the content of each pack, in order. It leaves out those whose loss is accepted.
func (s Source) readPacks(packs []Pack, visit func(Pack, []byte) error) error {
	type result struct {
		pack Pack
		data []byte
		err  error
	}
	downloads := func(yield func(bucket.Download[result]) bool) {
		for _, p := range packs {
			read := func() result {
				data, err := s.readPack(p)
				return result{p, data, err}
			}
			if !yield(bucket.Download[result]{Bytes: int64(p.size()), Run: read}) {
				return
			}
		}
	}
	for r := range bucket.ReadAhead(s.Budget, downloads) {
		err := s.accept(r.err)
		if r.err == nil {
			err = visit(r.pack, r.data)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s Source) readPack(p Pack) (data []byte, err error) {
	err = s.try(func() (err error) {
		data, err = s.ReadAt(p.Name, 0, make([]byte, p.size()+s.Key.Overhead()))
		return err
	})
	return data, err
}

// Cuts returns the cuts that can be restored, oldest first. It needs no key.
func (s Source) Cuts() (cuts []Cut, err error) {
	err = s.try(func() (err error) {
		cuts, err = listStates(s.Home)
		return err
	})
	return slices.DeleteFunc(cuts, func(c Cut) bool { return !c.Complete }), err
}

// Snapshot is a cluster at a cut.
type Snapshot struct {
	State
	Image   *metadata.Image
	Secrets []byte // nil unless the backup is encrypted
	// RestoreNumber is what a restored cluster gets as metadata.Archive.Restores. With 0, it gets the next number.
	RestoreNumber int
	// LeakedAuthority is the fingerprint of the restored cluster's certificate authority, if that has leaked.
	LeakedAuthority string

	source      Source
	erasers     map[metadata.PartitionID]*record.Eraser // nil until Erasures is called
	advancing   sync.Mutex
	done, total int64

	transactions map[metadata.PartitionID]*transactions // only if losses are accepted
}

// Open reads the metadata of a cut.
func (s Source) Open(c Cut) (*Snapshot, error) {
	snapshot := &Snapshot{source: s, transactions: map[metadata.PartitionID]*transactions{}}
	err := s.try(func() (err error) {
		if snapshot.State, err = ReadState(s.Home, c); err == nil {
			snapshot.Image, snapshot.Secrets, err = readMetadata(s.Home, snapshot.State)
		}
		return err
	})
	if errors.Is(err, bucket.ErrDamaged) {
		if wrong := wrongKey(s.Home); wrong != nil {
			err = fmt.Errorf("%w (or else %w)", wrong, err)
		}
	}
	if err != nil {
		return nil, err
	}
	snapshot.expect(snapshot.Partitions)
	return snapshot, nil
}

// Newest opens the last cut of the same backup.
func (s *Snapshot) Newest() (*Snapshot, error) {
	cuts, err := s.source.Cuts()
	if err != nil {
		return nil, err
	}
	if len(cuts) == 0 || cuts[len(cuts)-1] == s.Cut {
		return s, nil
	}
	return s.source.Open(cuts[len(cuts)-1])
}

// expect sets the total for the progress.
func (s *Snapshot) expect(partitions []Partition) {
	s.done, s.total = 0, 0
	for _, p := range partitions {
		s.total += p.Run.Bytes + s.Image.Tier(p.ID).Bytes
	}
}

func (s *Snapshot) advance(bytes int64) {
	s.advancing.Lock()
	defer s.advancing.Unlock()
	if s.done += bytes; s.source.Progress != nil {
		s.source.Progress(s.done, s.total)
	}
}

// ReadLogs calls visit with the batches of the partitions' local logs, in order for each partition. They are valid only
// during the call. The first batch of a partition may begin before its start.
func (s *Snapshot) ReadLogs(partitions []Partition, visit func(partition int, batches []record.Batch) error) error {
	r := logReader{Snapshot: s, partitions: partitions, visit: visit, places: map[metadata.PartitionID]int{}}
	for i, p := range partitions {
		r.places[p.ID], r.ends = i, append(r.ends, p.Start)
		if list := s.Image.Tier(p.ID); list.Objects > 0 {
			r.ends[i] = list.End
			if err := r.gap(i, p.Start); err != nil {
				return err
			}
			r.ends[i] = p.Start
		}
	}
	var steps []chained
	err := s.source.try(func() (err error) {
		steps, err = chain(s.source.Home, s.Cut, s.source.accept)
		return err
	})
	if err != nil {
		return err
	}
	first := s.Cut.Number // the step in which the oldest of these runs began
	for _, p := range partitions {
		first = min(first, cmp.Or(p.Run.ID, first))
	}
	err = s.source.readSteps(slices.DeleteFunc(steps, func(c chained) bool { return c.number < first }), func(packs []Pack) error {
		return s.source.readPacks(slices.DeleteFunc(packs, func(p Pack) bool { return !slices.ContainsFunc(p.Extents, r.needs) }), r.unpack)
	})
	if err != nil {
		return err
	}
	for i, p := range partitions {
		if err := r.gap(i, p.End); err != nil {
			return err
		}
	}
	return nil
}

// logReader is the state of ReadLogs.
type logReader struct {
	*Snapshot
	partitions []Partition
	places     map[metadata.PartitionID]int
	ends       []int64
	visit      func(int, []record.Batch) error
}

func (r *logReader) needs(e Extent) bool {
	i, ok := r.places[e.Partition]
	return ok && e.Run == r.partitions[i].Run.ID && e.To > r.partitions[i].Start
}

// gap handles the offsets that a partition lacks before an offset.
func (r *logReader) gap(i int, to int64) error {
	id := r.partitions[i].ID
	if r.ends[i] >= to {
		return nil
	}
	name := r.Image.TopicByID(id.Topic).Name
	missing := fmt.Errorf("the part of %s-%d from offset %d to %d: %w", name, id.Partition, r.ends[i], to-1, bucket.ErrMissing)
	if err := r.source.accept(missing); err != nil {
		return err
	}
	if markers := r.fillHole(id, r.ends[i], to); markers != nil {
		return r.visit(i, markers)
	}
	return nil
}

func (r *logReader) unpack(pack Pack, data []byte) error {
	for _, e := range pack.Extents {
		own, i := data[:e.Size], r.places[e.Partition]
		if data = data[e.Size:]; !r.needs(e) {
			continue
		}
		if err := r.gap(i, e.From); err != nil {
			return err
		}
		own, err := r.erase(e.Partition, own)
		if err != nil {
			return err
		}
		var batches []record.Batch
		err = r.source.Explain(pack.Name, record.Split(own, func(b record.Batch) error {
			if b.LastOffset() >= r.ends[i] {
				batches = append(batches, r.track(e.Partition, b))
			}
			return nil
		}))
		if r.ends[i] = e.To; err == nil && len(batches) > 0 {
			err = r.visit(i, batches)
		}
		if r.advance(int64(e.Size)); err != nil {
			return err
		}
	}
	return nil
}

// Sizes returns how many bytes a cluster's restore reads for its logs, and how many it copies as tiered objects.
func (s *Snapshot) Sizes() (logs, tiered int64) {
	for _, p := range s.Partitions {
		logs += p.Run.Bytes
		tiered += s.Image.Tier(p.ID).Bytes
	}
	return logs, tiered
}

// Cluster returns the id of the cluster that was backed up.
func (s *Snapshot) Cluster() string { return s.source.Cluster }

// CopyTiers copies the tiered objects that the directory of a new cluster lacks. It claims the directory first, because an
// erasure finds copies by their markers. A nil target is the source's store.
func (s *Snapshot) CopyTiers(target bucket.Store, cluster, claim string) error {
	from, to := s.source.Home, bucket.Home{Store: cmp.Or(target, s.source.Store), Cluster: cluster, Key: s.source.Key}
	if err := s.source.try(func() error { return WriteMarker(to, claim) }); err != nil {
		return err
	}
	if store, ok := to.Store.(bucket.Tidier); ok { // no erasure would find what an earlier attempt has left
		if err := s.source.try(func() error { return store.Tidy(to.Path(tier.Directory)) }); err != nil {
			return err
		}
	}
	copied := map[string]bool{}
	err := s.source.try(func() error {
		return to.Walk(tier.Directory, func(name string) bool {
			copied[name] = true
			return true
		})
	})
	if err != nil {
		return err
	}
	type object struct {
		name string
		size int64
	}
	var all []object
	for _, p := range s.Partitions {
		s.Image.Objects(p.ID, 0, func(o metadata.Object) bool {
			if name := tier.Name(p.ID, o); copied[name] {
				s.advance(o.Size)
			} else {
				all = append(all, object{name, o.Size})
			}
			return true
		})
	}
	copyOne := func(o object) error {
		if target == nil {
			return to.Store.Copy(from.Path(o.name), to.Path(o.name))
		}
		return bucket.Transfer(from.Store, from.Path(o.name), to.Store, to.Path(o.name), o.size)
	}
	for some := range slices.Chunk(all, windowObjects) {
		if err := s.source.each(len(some), func(i int) error { return from.Explain(some[i].name, copyOne(some[i])) }); err != nil {
			return err
		}
		for _, o := range some {
			s.advance(o.size)
		}
	}
	return nil
}
