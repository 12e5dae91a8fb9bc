package changes

import (
	"encoding/binary"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/value"
)

func queueKey(number int64) []byte {
	return binary.BigEndian.AppendUint64([]byte{queueSpace}, uint64(number))
}

func (t *Task) enqueue(j *job) {
	t.putJob(t.next, j)
	t.next, t.waiting = t.next+1, t.waiting+int64(len(j.changes))
}

func (t *Task) putJob(number int64, j *job) {
	t.value = blocks.AppendText(blocks.AppendText(t.value[:0], j.key), j.cursor)
	for i := range j.changes {
		t.value = j.changes[i].append(t.value)
	}
	t.Store.Put(queueKey(number), t.value)
}

// Waiting returns how many changes are in the queue.
func (t *Task) Waiting() int64 { return t.waiting }

// Work does the jobs of the queue, and then closes the windows or deletes the keys that are due, until it is told to stop.
func (t *Task) Work(isOver func() bool) error {
	defer t.deletions.Work(isOver)
	if t.first == t.next && !t.isDue() && !t.expiry.IsDue() && !t.kept.IsDue() {
		return nil
	}
	if err := t.Flush(); err != nil {
		return err
	}
	defer t.save()
	for (t.first < t.next || t.isDue()) && !isOver() {
		step := t.closeSome
		if t.first < t.next {
			step = t.continueJob
		}
		if err := step(); err != nil {
			return err
		}
	}
	if t.first < t.next {
		return nil
	}
	if t.kept != nil {
		return t.kept.Work(isOver)
	}
	return t.expiry.Work(isOver)
}

func (t *Task) continueJob() error {
	stored, _ := t.Store.Get(queueKey(t.first))
	r := blocks.Reader{Rest: stored}
	j := job{key: r.Text(), cursor: r.Text()}
	for len(r.Rest) > 0 {
		j.changes = append(j.changes, readChange(&r, nil))
	}
	if r.HasFailed || j.changes == nil {
		return value.ErrCorrupt
	}
	t.budget = t.Entries
	isDone, err := t.apply(&j)
	switch {
	case err != nil:
		return err
	case isDone:
		t.Store.Delete(queueKey(t.first))
		t.first, t.waiting = t.first+1, t.waiting-int64(len(j.changes))
	default:
		t.putJob(t.first, &j)
	}
	return nil
}
