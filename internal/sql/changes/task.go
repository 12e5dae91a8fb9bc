package changes

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const (
	// changeSize is what a change takes in a batch, beside its bytes.
	changeSize = 128
	// workPerEntry is how many rows a batch may emit or visit for each change that it could hold.
	workPerEntry = 16
	// A job in the queue has about maxJobBytes at most, so that it fits a record. A search reads that much at a time, or chunkEntries.
	maxJobBytes, chunkEntries = 128 << 10, 512
)

// Output takes what a Task finds.
type Output interface {
	// Emit passes on the row of TaskConfig.Env.
	Emit(weight, ms int64)
	// Fail takes the error of one row, which is then left out.
	Fail(err error)
	Late(l *blocks.Late)
	// Tie is called for two records of a table's row that nothing but their partitions' numbers orders.
	Tie()
	// Queued is told how many jobs have left the queue, and how many have entered it.
	Queued(done, queued int64)
}

// TaskConfig is what a Task needs.
type TaskConfig struct {
	blocks.Limits
	Store blocks.Store
	Env   *expr.Env
	// Retention is for an operator that KeepsWindows.
	Retention blocks.Retention
	// Arrivals is for a table. IsSpread means that the topic of a multiset has several partitions.
	Arrivals blocks.Arrivals
	IsSpread bool
	Output
}

// job has changes of one key and side.
type job struct {
	key     []byte // that of its head in the store
	changes []change
	cursor  []byte // the entry at which a join goes on; empty at first
}

// operator keeps nothing between two calls.
type operator interface {
	// apply reports false if it has stopped because the budget was used up. It is then called again, with what it has noted in the job.
	apply(j *job) (isDone bool, err error)
}

// Task runs an operator for one partition. It is not safe for concurrent use.
type Task struct {
	TaskConfig
	// These must be set before the first block. Observe shows the task a time, and may call Advance.
	Buffer  blocks.Buffer
	Observe func(ms int64)

	plan     *continuous.Operator
	operator operator
	expiry   *blocks.Expiry // may be nil
	progress
	saved  progress
	budget int
	windows
	kept      *blocks.KeptWindows // may be nil
	deletions *blocks.Deletions   // may be nil

	batch []change
	bytes int // of the batch

	order      []int32
	run        []change
	key, value []byte
}

// progress is what a task keeps beside the operator's entries.
type progress struct {
	latest      int64 // no updating result has an earlier time, so that none is older than the one that it replaces
	first, next int64 // of the queue
	waiting     int64 // the changes there
	numbered    int64 // the last name that an entry has got
	closed      int64 // no later row belongs to a window with this end, or an earlier one
	rank        int64 // that of the row that a closing window has emitted last
}

var progressKey = []byte{progressSpace}

func (p *progress) fields() []*int64 {
	return []*int64{&p.latest, &p.first, &p.next, &p.waiting, &p.numbered, &p.closed, &p.rank}
}

// NewTask takes a store that has been restored.
func NewTask(o *continuous.Operator, c TaskConfig) (*Task, error) {
	t := &Task{TaskConfig: c, plan: o}
	switch n := o.Node.(type) {
	case *tree.Scan:
		if n.Source.WholeRow != nil {
			t.operator = &multiset{Task: t, mayWait: c.IsSpread}
			break
		}
		versions := &table{t}
		t.operator, t.deletions = versions, &blocks.Deletions{Arrivals: c.Arrivals, Entries: versions.marks, Delete: c.Store.Delete}
	case *tree.Join:
		t.operator = &join{Task: t}
	case *tree.Aggregate:
		t.operator = newTotals(t, n)
	case *tree.Rank:
		t.operator = &rank{Task: t, node: n}
	default:
		t.operator = &ordering{Task: t}
	}
	saved, exists := t.Store.Get(progressKey)
	r := blocks.Reader{Rest: saved}
	for i := 0; exists && i < len(t.fields()); i++ {
		*t.fields()[i] = r.Number()
	}
	t.saved, t.windows = t.progress, newWindows(o)
	t.watermark = t.closed
	if o.KeepsWindows {
		t.kept = blocks.NewKeptWindows(c.Store, entrySpace, c.Limits, c.Retention)
	}
	return t, readError(&r)
}

// Expire gives the state a time to live. It may be nil.
func (t *Task) Expire(e *blocks.Expiry) {
	if t.expiry = e; e == nil {
		return
	}
	e.HasParts = true
	if j, isJoin := t.operator.(*join); isJoin {
		e.Trim = j.trim
	}
}

func (t *Task) save() {
	t.expiry.Flush()
	t.kept.Flush()
	if t.progress == t.saved {
		return
	}
	t.saved, t.value = t.progress, t.value[:0]
	for _, field := range t.fields() {
		t.value = binary.AppendVarint(t.value, *field)
	}
	t.Store.Put(progressKey, t.value)
	t.Queued(t.first, t.next)
}

// Receive takes a block, and keeps it until the next Flush.
func (t *Task) Receive(block []byte) error {
	r := blocks.Reader{Rest: block}
	header, held, earliest := r.Header(), len(t.batch), int64(never)
	for len(r.Rest) > 0 {
		c := readChange(&r, r.Text())
		if r.HasFailed || c.side < 0 || c.side%sides >= len(t.plan.Sides) || len(c.key) < endSize(t.plan) {
			return value.ErrCorrupt
		}
		if t.admits(&c, &r) {
			t.batch, earliest = append(t.batch, c), min(earliest, c.time)
		}
	}
	if r.HasFailed {
		return value.ErrCorrupt
	}
	if len(t.batch) > held {
		size := len(block) + (len(t.batch)-held)*changeSize
		t.bytes += size
		if isFull := t.Buffer.Hold(earliest, size) && t.bytes > blocks.LeastBatchBytes; isFull || len(t.batch) >= t.Entries {
			if err := t.Flush(); err != nil {
				return err
			}
		}
	}
	if t.Observe != nil && header.Flags&blocks.IsLast != 0 && header.Sender.Time >= 0 {
		t.observe(header.Sender)
	}
	return nil
}

// Flush applies the changes of the batch, or puts them into the queue.
func (t *Task) Flush() error {
	defer t.Buffer.Release()
	t.order, t.budget = t.order[:0], workPerEntry*t.Entries
	for i := range t.batch {
		t.order = append(t.order, int32(i))
	}
	// The right side comes first. A left join then emits fewer rows without a match that it has to take back.
	compare := func(a, b *change) int { return cmp.Or(bytes.Compare(a.key, b.key), b.side-a.side) }
	slices.SortFunc(t.order, func(a, b int32) int { return cmp.Or(compare(&t.batch[a], &t.batch[b]), int(a-b)) })
	for rest := t.order; len(rest) > 0; {
		for t.run = t.run[:0]; len(rest) > 0 && (len(t.run) == 0 || compare(&t.run[0], &t.batch[rest[0]]) == 0); rest = rest[1:] {
			t.run = append(t.run, t.batch[rest[0]])
		}
		if err := t.take(t.run); err != nil {
			return err
		}
	}
	clear(t.batch)
	clear(t.run[:cap(t.run)])
	if t.batch, t.bytes = t.batch[:0], 0; len(t.order) == 0 { // an idle task keeps no memory
		t.batch, t.order, t.run = nil, nil, nil
	}
	t.save()
	return nil
}

// take has the changes of one key and side.
func (t *Task) take(changes []change) error {
	j := job{key: append(append(t.key[:0], entrySpace), changes[0].key...)}
	t.key = j.key
	_, isTable := t.plan.Node.(*tree.Scan)
	if t.plan.Sides[changes[0].side%sides].Changes == tree.Retracts && !isTable {
		changes = consolidated(changes)
	}
	for len(changes) > 0 {
		isDone, mustWait := false, t.first < t.next || t.budget <= 0
		j.changes, j.cursor = changes[:t.jobLength(changes, mustWait)], nil
		changes = changes[len(j.changes):]
		if !mustWait {
			var err error
			if isDone, err = t.apply(&j); err != nil {
				return err
			}
		}
		if !isDone {
			t.enqueue(&j)
		}
	}
	return nil
}

// jobLength returns how many changes a job takes. Only a join pairs each of them with other rows.
func (t *Task) jobLength(changes []change, mustWait bool) (n int) {
	const mostPaired = 256
	if _, isJoin := t.plan.Node.(*tree.Join); !isJoin && !mustWait {
		return len(changes)
	}
	for size := 0; n < len(changes) && (n == 0 || size+len(changes[n].row) <= maxJobBytes); n++ {
		if endsUpdate := n > 0 && changes[n-1].weight < 0 && changes[n].weight > 0; n >= min(mostPaired, t.Entries) && !endsUpdate {
			break
		}
		size += len(changes[n].row)
	}
	return n
}

func (t *Task) apply(j *job) (isDone bool, err error) {
	var latest int64
	for i := range j.changes {
		latest = max(latest, j.changes[i].time)
	}
	if t.latest = max(t.latest, latest); j.changes[0].side < lonelies {
		t.expiry.Touch(j.key, latest)
	}
	return t.operator.apply(j)
}

// consolidated adds up the weights of equal rows, in the place of the first. It drops those whose sum is 0.
func consolidated(changes []change) []change {
	const few = 8
	if len(changes) == 1 {
		return changes
	}
	var places map[string]int
	if len(changes) > few {
		places = make(map[string]int, len(changes))
	}
	merged := changes[:0]
	for _, c := range changes {
		place, isKnown := places[string(c.row)]
		if places == nil {
			place = slices.IndexFunc(merged, func(other change) bool { return bytes.Equal(other.row, c.row) })
			isKnown = place >= 0
		} else if !isKnown {
			places[string(c.row)] = len(merged)
		}
		if isKnown {
			merged[place].weight += c.weight
		} else {
			merged = append(merged, c)
		}
	}
	return slices.DeleteFunc(merged, func(c change) bool { return c.weight == 0 })
}

// emit passes on the row of Env. An updating result has the task's own time.
func (t *Task) emit(weight, ms int64) {
	if t.budget--; t.plan.Changes == tree.Retracts {
		ms = t.latest
	}
	t.Emit(weight, ms)
}

// emitRow is for an operator with one side.
func (t *Task) emitRow(packed []byte, weight, ms int64) error {
	if err := unpack(t.Env.Row, t.plan.Sides[0].Slots, packed); err != nil {
		return err
	}
	t.emit(weight, ms)
	return nil
}

// entry is one of the store.
type entry struct{ key, value []byte }

// search appends some entries from a key on. They end before another.
func (t *Task) search(found []entry, from, before []byte, most int) (_ []entry, hasMore bool) {
	size, count := 0, 0
	for key, v := range t.Store.Range(from, before) {
		if bytes.Equal(key, before) {
			break
		} else if count == most || size > maxJobBytes {
			return found, true
		}
		found, size, count = append(found, entry{key, v}), size+len(key)+len(v), count+1
	}
	return found, false
}

// after returns the lowest key that follows one.
func after(key []byte) []byte { return append(slices.Clip(key), 0) }

// partOf returns the bounds of a key's entries with one part.
func partOf(key []byte, part ...byte) (from, before []byte) {
	from, before = slices.Concat(key, part), slices.Concat(key, part)
	before[len(before)-1]++
	return from, before
}
