package backup

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// PackBytes is the size at which a pack is full.
const PackBytes = 8 << 20

// Task asks a leader to extend a run up to the partition's end.
type Task struct {
	Partition  metadata.PartitionID
	Start, End int64
	Run        Run    // zero to begin one
	Renewal    bool   // no cut waits for it
	Begun      bool   // the leader has compared the run with its log
	Problem    string `json:",omitempty"` // why the leader could not get further

	// The leader sets the fields below: its log, and the log's version when End was noted.
	Log        *storage.Log `json:"-"`
	Generation uint64       `json:"-"`
	Stamp      uint64       `json:"-"`
}

// Packer turns tasks into packs, and advances their runs. The runs are valid once all packs are stored.
type Packer struct {
	Step  Number
	Tasks []Task
	Packs []Pack

	next int
}

// Remaining returns the next task, or nil.
func (p *Packer) Remaining() *Task {
	if p.next == len(p.Tasks) {
		return nil
	}
	return &p.Tasks[p.next]
}

// Fill reads the next pack into a buffer, which may be nil. The name is empty if there is nothing to store.
func (p *Packer) Fill(buffer []byte, random uint64) (name string, data []byte) {
	pack, data := Pack{Name: fmt.Sprintf(packsDir+"%016x-%016x", p.Step, random)}, buffer[:0]
	for t := p.Remaining(); t != nil && len(data) < PackBytes; t = p.Remaining() {
		before, from := len(data), p.begin(t)
		if t.Begun = true; from == t.End {
			p.next++
			continue
		}
		more, err := t.extend(data)
		if err != nil {
			t.Problem = err.Error()
		} else {
			data, pack.Extents = more, append(pack.Extents, Extent{t.Partition, t.Run.ID, from, t.Run.End, len(more) - before})
		}
		if err != nil || t.Run.End >= t.End {
			p.next++
		}
	}
	if len(pack.Extents) == 0 {
		return "", data
	}
	p.Packs = append(p.Packs, pack)
	return pack.Name, data
}

// begin starts a new run unless the log continues the task's run, and returns where the run ends.
func (p *Packer) begin(t *Task) int64 {
	r := &t.Run
	epoch, end := t.Log.EndOffsetForEpoch(r.Epoch)
	id := p.Step
	if t.Renewal {
		id--
	}
	if r.ID != id && (r.End <= t.Start || r.End > t.End || epoch != r.Epoch || end < r.End) {
		*r = Run{ID: id, Start: t.Start, End: t.Start, Stamp: t.Stamp}
	}
	return r.End
}

var errCompacted = errors.New("compaction has overtaken the backup, which copies the partition again")

// extend appends the next batches to a pack's data.
func (t *Task) extend(data []byte) ([]byte, error) {
	r := &t.Run
	more, next, err := t.Log.AppendChecked(data, r.End, PackBytes-len(data), t.End)
	if err != nil || next <= r.End {
		return nil, fmt.Errorf("cannot read offset %d: %w", r.End, cmp.Or(err, error(kafka.OffsetOutOfRange)))
	}
	at, gaps := r.End, false
	_ = record.Split(more[len(data):], func(b record.Batch) error { // AppendChecked has split them before
		at, gaps = b.LastOffset()+1, gaps || b.BaseOffset() > at || b.Count() <= b.LastOffsetDelta()
		return nil
	})
	// Batches that schema validation has thinned have gaps too, but they never change.
	if gaps = at < next || gaps && t.Log.Rewriter().MayBeCompacted(r.End); gaps && (r.Stamp != t.Stamp || t.Log.Generation() != t.Generation) {
		*r = Run{}
		return nil, errCompacted
	}
	r.End, r.Bytes = min(next, t.End), r.Bytes+int64(len(more)-len(data))
	if r.Epoch = t.Log.EpochAt(r.End - 1); r.End == t.End {
		r.Stamp = 0
	}
	return more, nil
}
