package backup

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// maxFindings limits Verdict.Damaged.
const maxFindings = 1000

// Verdict is the result of Verify.
type Verdict struct {
	Objects, Bytes int64    // that were read
	Damaged        []string // sorted; each names an object, or the records that a restore would lack
	More           int      // further findings
}

// verifier is the store of the source that it verifies, and so sees what has been read.
type verifier struct {
	bucket.Store
	source Source

	mu       sync.Mutex
	read     map[string]bool
	findings map[string]error // by text
	verdict  Verdict
}

// Verify reads every object that a restore of one of some cuts needs, and writes nothing. There must be at least one cut,
// oldest first. An error means that the check is incomplete.
func (s Source) Verify(cuts []Cut) (Verdict, error) {
	v := &verifier{Store: s.Store, source: s, read: map[string]bool{}, findings: map[string]error{}}
	v.source.Store, v.source.Lost = v, v.note
	newest, err := v.rehearse(cuts[len(cuts)-1])
	if err == nil && len(cuts) > 1 {
		err = v.readEarlier(cuts, newest)
	}
	if err == nil && len(v.findings) > 0 {
		err = v.dropExpired(cuts)
	}
	v.verdict.Objects, v.verdict.Damaged = int64(len(v.read)), slices.Sorted(maps.Keys(v.findings))
	return v.verdict, err
}

func (v *verifier) Get(name string, offset, length int64) (io.ReadCloser, error) {
	v.mu.Lock()
	v.read[name] = true
	v.mu.Unlock()
	r, err := v.Store.Get(name, offset, length)
	if err != nil {
		return nil, err
	}
	return countedReader{r, v}, nil
}

type countedReader struct {
	io.ReadCloser
	v *verifier
}

func (r countedReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	r.v.mu.Lock()
	defer r.v.mu.Unlock()
	r.v.verdict.Bytes += int64(n)
	return n, err
}

func (v *verifier) hasRead(name string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.read[v.source.Path(name)]
}

func (v *verifier) note(err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if text := err.Error(); len(v.findings) < maxFindings {
		v.findings[text] = err
	} else if v.findings[text] == nil {
		v.verdict.More++
	}
}

// dropExpired takes back the findings about objects that have expired during the check.
func (v *verifier) dropExpired(checked []Cut) error {
	left, err := v.source.Cuts()
	if err != nil || len(left) == 0 || left[0].Number <= checked[0].Number {
		return err
	}
	if left[0].Number > checked[len(checked)-1].Number {
		return errors.New("the restore point has expired during the check: give the backup a longer retention")
	}
	oldest, err := v.source.Open(left[0])
	if err != nil {
		return v.source.accept(err)
	}
	maps.DeleteFunc(v.findings, func(_ string, finding error) bool {
		object, ok := errors.AsType[*bucket.ObjectError](finding)
		return ok && oldest.outlives(object.Name)
	})
	return nil
}

// outlives reports whether neither this cut nor a later one needs an object.
func (s *Snapshot) outlives(name string) bool {
	if p, o, ok := tier.ParseName(name); ok {
		listed, _ := s.Image.ObjectAt(p, o.Base)
		return s.Image.WasDeleted(p.Topic) || o.Version < s.Image.Tier(p).Version && listed.ID != o.ID
	}
	var step Number
	if _, err := fmt.Sscanf(path.Base(name), "%016x", &step); err != nil {
		return false
	}
	return step < s.Cut.Oldest || strings.HasPrefix(name, statesDir) && step < s.Cut.Number
}

// rehearse reads a cut with the calls of a restore. It returns the cut's metadata, or nil if that is damaged.
func (v *verifier) rehearse(c Cut) (*metadata.Image, error) {
	s, err := v.source.Open(c)
	if errors.Is(err, bucket.ErrDamaged) {
		if wrong := wrongKey(v.source.Home); wrong != nil {
			return nil, wrong
		}
	}
	if err != nil {
		return nil, v.source.accept(err)
	}
	if _, err = s.Erasures(); err != nil {
		return nil, err
	}
	if err = s.ReadLogs(s.Partitions, func(int, []record.Batch) error { return nil }); err != nil {
		return nil, err
	}
	if err = v.readTiers(s.Image, s.advance); err != nil {
		return nil, err
	}
	return s.Image, v.readMarker(s.Image.Archive().Claim)
}

// readMarker reads the marker, by which a restore finds the cluster. The key has proved to be right.
func (v *verifier) readMarker(claim string) error {
	h := v.source.Home
	return v.source.each(1, func(int) error {
		m, err := ReadMarker(h, claim)
		if err == nil && h.Key.Match(m.Key) != nil {
			return fmt.Errorf("object %s: %w: it names another key", markerName(h, claim), bucket.ErrDamaged)
		}
		return err
	})
}

// readTiers reads the tiered objects that have not been read.
func (v *verifier) readTiers(image *metadata.Image, advance func(bytes int64)) error {
	var all []tier.Stored
	for t := range image.Topics {
		for _, p := range t.Partitions {
			id := metadata.PartitionID{Topic: t.ID, Partition: p.Number}
			image.Objects(id, 0, func(o metadata.Object) bool {
				if !v.hasRead(tier.Name(id, o)) {
					all = append(all, tier.Stored{Partition: id, Object: o})
				}
				return true
			})
		}
	}
	for c := range v.source.readObjects(all) {
		o := c.Object
		if c.Err != nil {
			topic := image.TopicByID(o.Partition.Topic).Name
			loss := fmt.Errorf("%w (%s-%d from offset %d to %d)", c.Err, topic, o.Partition.Partition, o.Base, o.End-1)
			if err := v.source.accept(loss); err != nil {
				return err
			}
		}
		if c.Last {
			advance(o.Size)
		}
	}
	return nil
}

// runOf identifies a run among all partitions.
type runOf struct {
	partition metadata.PartitionID
	id        Number
}

// readEarlier reads what the other cuts need beside the objects of the last one, each object once.
func (v *verifier) readEarlier(cuts []Cut, newest *metadata.Image) error {
	starts, lastMetadata := map[runOf]int64{}, Number(0)
	for some := range slices.Chunk(cuts[:len(cuts)-1], windowObjects) {
		states := make([]State, len(some))
		err := v.source.each(len(some), func(i int) (err error) {
			states[i], err = ReadState(v.source.Home, some[i])
			return err
		})
		for _, s := range states {
			for _, p := range s.Partitions {
				if start, seen := starts[runOf{p.ID, p.Run.ID}]; !seen || p.Start < start {
					starts[runOf{p.ID, p.Run.ID}] = p.Start
				}
			}
			if s.Metadata != 0 && s.Metadata != lastMetadata && err == nil {
				lastMetadata, err = s.Metadata, v.readMetadata(s)
			}
		}
		if err != nil {
			return err
		}
	}
	steps, err := v.stepsOf(cuts)
	if err != nil {
		return err
	}
	needed := func(e Extent) bool {
		start, ok := starts[runOf{e.Partition, e.Run}]
		return ok && e.To > start
	}
	err = v.source.readSteps(steps, func(packs []Pack) error {
		packs = slices.DeleteFunc(packs, func(p Pack) bool { return v.hasRead(p.Name) || !slices.ContainsFunc(p.Extents, needed) })
		return v.source.readPacks(packs, func(Pack, []byte) error { return nil })
	})
	if err != nil || newest == nil {
		return err
	}
	return v.findErasures(newest, cuts[0])
}

func (v *verifier) readMetadata(s State) error {
	var image *metadata.Image
	err := v.source.try(func() (err error) {
		image, _, err = readMetadata(v.source.Home, s)
		return err
	})
	if err != nil {
		return v.source.accept(err)
	}
	return v.readTiers(image, func(int64) {})
}

// stepsOf returns the steps that lead to any of some cuts, and notes the steps and the states that are missing among them.
func (v *verifier) stepsOf(cuts []Cut) (needed []chained, err error) {
	h, last := v.source.Home, cuts[len(cuts)-1].Number
	var all []chained
	var states []Cut
	err = v.source.try(func() (err error) {
		if all, err = listSteps(h, last); err == nil {
			states, err = listStates(h)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	reached := map[Number]Number{} // how far back a step's predecessors have been followed
	for _, c := range cuts {
		for n := c.Number; n >= c.Oldest && cmp.Or(reached[n], last+1) > c.Oldest; {
			i, found := slices.BinarySearchFunc(all, n, func(s chained, n Number) int { return cmp.Compare(s.number, n) })
			if reached[n] = c.Oldest; !found {
				v.note(missingStep(h, n))
				break
			}
			_, hasState := slices.BinarySearchFunc(states, n, func(c Cut, n Number) int { return cmp.Compare(c.Number, n) })
			if !hasState && len(states) > 0 && n > states[0].Number {
				v.note(missingState(h, n))
			}
			n = all[i].previous
		}
	}
	return slices.DeleteFunc(all, func(s chained) bool { return reached[s.number] == 0 }), nil
}

func missingState(h bucket.Home, n Number) error {
	return h.Explain(fmt.Sprintf(statesDir+"%016x-*", n), bucket.ErrMissing)
}

// findErasures notes the erasures that the metadata remembers, and that no list would tell a restore of an earlier cut.
func (v *verifier) findErasures(image *metadata.Image, oldest Cut) error {
	h, listed := v.source.Home, map[int64]bool{}
	for _, read := range slices.Sorted(maps.Keys(v.read)) {
		name := strings.TrimPrefix(read, h.Path(""))
		if !strings.HasPrefix(name, erasuresDir) {
			continue
		}
		var list []metadata.Erasure
		if err := v.source.try(func() error { return readDocument(h, name, &list) }); err != nil {
			return v.source.accept(err)
		}
		for _, e := range list {
			listed[e.Number] = true
		}
	}
	for e := range image.FinishedErasures {
		if !e.Second && !listed[e.Number] && e.Number > oldest.Time().UnixMilli() {
			v.note(fmt.Errorf("the list with erasure %d, without which erased records return: %w", e.Number, h.Explain(erasuresDir+"*", bucket.ErrMissing)))
		}
	}
	return nil
}

// CheckEnd returns bucket.ErrMissing if the last step has no state. Either that was lost, so that a restore would choose an
// earlier moment, or the step is still being written, or its writer was interrupted.
func (s Source) CheckEnd() (step Number, err error) {
	var states []Cut
	var steps []chained
	err = s.try(func() (err error) {
		if steps, err = listSteps(s.Home, 1<<63-1); err == nil {
			states, err = listStates(s.Home)
		}
		return err
	})
	if err != nil || len(steps) == 0 {
		return 0, err
	}
	if step = steps[len(steps)-1].number; len(states) == 0 || states[len(states)-1].Number < step {
		return step, missingState(s.Home, step)
	}
	return step, nil
}
