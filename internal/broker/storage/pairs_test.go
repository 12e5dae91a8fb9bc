package storage

// The simulation runs each piece of background work from its start to its end, so it never sees what another goroutine does while one
// waits for the disk. This test parks an operation at each of its disk calls in turn, and runs a second one meanwhile. In half of the
// runs, the second parks too, and the first goes on. The operations take the partition's mutex where a node does.

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

var pairSeeds = flag.Uint64("pair-seeds", 1, "the `number` of seeds for TestEveryPairOfBackgroundOperations")

type operation struct {
	name   string
	writer bool // it holds the partition's mutex throughout
	run    func(*modelLog) error
}

var operations = []operation{
	{"truncation", true, func(m *modelLog) error { return m.truncate(m.uncommittedCut) }},
	{"unclean-truncation", true, func(m *modelLog) error { return m.truncate(m.committedCut) }},
	{"start-over", true, (*modelLog).startOver},
	{"retention", true, (*modelLog).retain},
	{"trimming", true, (*modelLog).trim},
	{"roll", true, (*modelLog).roll},
	{"compaction", false, (*modelLog).compact},
	{"erasure", false, (*modelLog).erase},
	{"move", false, (*modelLog).move},
	{"checkpoint", false, (*modelLog).checkpoint},
	{"read", false, (*modelLog).read},
}

func TestEveryPairOfBackgroundOperations(t *testing.T) {
	useOneProcessor(t)
	for _, first := range operations {
		for _, second := range operations {
			if first.name == second.name || first.writer && second.writer {
				continue
			}
			t.Run(first.name+"/"+second.name, func(t *testing.T) {
				for seed := range *pairSeeds {
					for call := 1; runPair(t, seed, call, first, second); call++ {
					}
				}
			})
		}
	}
}

// runPair parks the first operation at a disk call, and reports whether it makes that many.
func runPair(t *testing.T, seed uint64, call int, first, second operation) (parked bool) {
	m := newModelLog(t, seed)
	random := rand.New(rand.NewPCG(seed, uint64(call)))
	a := startParked(m.disk, vfs.Rule{Skip: call - 1}, func() error { return m.do(first) })
	a.awaitParking()
	secondCalls := math.MaxInt32
	if random.IntN(2) == 0 {
		secondCalls = random.IntN(1 << random.IntN(8))
	}
	b := startParked(m.disk, vfs.Rule{Skip: secondCalls}, func() error { return m.do(second) })
	a.resume()
	b.resume()
	defer func() {
		if t.Failed() {
			t.Logf("seed %d: %s waited at call %d (%v), and %s at %v", seed, first.name, call, a.at.Load(), second.name, b.at.Load())
		}
	}()
	check(t, errors.Join(a.wait(), b.wait()))
	m.judge(random)
	return a.at.Load() != nil
}

// parkedTask is a goroutine that waits in a disk call.
type parkedTask struct {
	disk                  *vfs.Faulty
	at                    atomic.Value // describes the call
	parked, resumed, done chan struct{}
	err                   error
}

// startParked runs f until it reaches the call that a rule selects, waits for a lock, or returns.
func startParked(disk *vfs.Faulty, at vfs.Rule, f func() error) *parkedTask {
	p := &parkedTask{disk: disk, parked: make(chan struct{}), resumed: make(chan struct{}), done: make(chan struct{})}
	at.Times, at.Wait = 1, func(op, name string) {
		p.at.Store(op + " " + name)
		close(p.parked)
		<-p.resumed
	}
	disk.Clear()
	disk.Add(at)
	go func() {
		defer close(p.done)
		p.err = f()
	}()
	letOthersRun()
	return p
}

func (p *parkedTask) awaitParking() {
	select {
	case <-p.parked:
	case <-p.done:
	}
}

func (p *parkedTask) resume() {
	p.disk.Clear()
	close(p.resumed)
	letOthersRun()
}

func (p *parkedTask) wait() error {
	<-p.done
	return p.err
}

func useOneProcessor(t *testing.T) {
	before := runtime.GOMAXPROCS(1)
	t.Cleanup(func() { runtime.GOMAXPROCS(before) })
}

// letOthersRun needs useOneProcessor, with which a yield runs the other goroutines until they block. If it returns early, the test
// sees another order, which must be right too.
func letOthersRun() {
	for range 20 {
		runtime.Gosched()
	}
}

func (m *modelLog) do(o operation) (err error) {
	before := m.log.Load()
	if o.writer {
		err = m.asWriter(func() error { return o.run(m) })
	} else {
		err = o.run(m)
	}
	lostItsLog := !o.writer && o.name != "move" && m.log.Load() != before // a node tries again with the moved log
	if err != nil && !lostItsLog {
		return fmt.Errorf("%s: %w", o.name, err)
	}
	return nil
}

func (m *modelLog) asWriter(step func() error) error {
	m.partition.Lock()
	defer m.partition.Unlock()
	return step()
}

// truncate also appends what the new leader has at those offsets.
func (m *modelLog) truncate(to int64) error {
	l := m.log.Load()
	if to < l.HighWatermark() {
		m.lostCommitted.Store(true)
		l.SetHighWatermark(to)
	}
	if end, err := l.Truncate(to); err != nil || end != to {
		return fmt.Errorf("the log ends at %d, want %d: %v", end, to, err)
	}
	m.cut(to)
	return cmp.Or(m.put("new"), m.put("newer"))
}

func (m *modelLog) startOver() error {
	l, at := m.log.Load(), m.end+5
	m.lostCommitted.Store(true)
	err := l.StartAt(at, nil)
	l.SetHighWatermark(at)
	m.cut(0)
	m.minStart, m.maxStart, m.end = at, at, at
	return cmp.Or(err, m.put("new"))
}

func (m *modelLog) retain() error {
	l := m.log.Load()
	m.maxStart = m.expiredBefore
	_, err := l.Retainer().DeleteExpired(timeOf(m.expiredBefore)+l.Options().RetentionMs, m.expiredBefore)
	m.minStart = l.LogStart()
	return cmp.Or(err, l.dir.RemoveDeleted(math.MaxInt64))
}

func (m *modelLog) trim() error {
	l := m.log.Load()
	m.minStart, m.maxStart = m.expiredBefore, m.expiredBefore
	return cmp.Or(l.DeleteRecordsBefore(m.expiredBefore), l.dir.RemoveDeleted(math.MaxInt64))
}

func (m *modelLog) roll() error {
	return cmp.Or(m.put("new"), m.log.Load().Roll(modelNow), m.put("newer"))
}

func (m *modelLog) compact() error {
	l := m.log.Load()
	m.compacted.Store(true)
	_, err := l.Rewriter().Clean(modelNow, min(l.HighWatermark(), l.FirstUnstable()))
	return err
}

// erase takes the steps of package eraser.
func (m *modelLog) erase() error {
	l, eraser := m.log.Load(), &record.Eraser{Topic: ordersA}
	eraser.Add(kafka.HashKey(ordersA, []byte(erasedKey)), record.Limit{Before: math.MaxInt64, Epoch: math.MaxInt32})
	m.erasing.Store(true)
	for at := int64(0); ; {
		var x *Erasure
		err := m.asWriter(func() (err error) {
			x, err = l.Rewriter().NewErasure(eraser, at)
			return err
		})
		if err == nil {
			err = m.eraseSegment(x)
		}
		switch {
		case errors.Is(err, ErrSegmentChanged):
		case err != nil:
			return err
		case x.Last:
			m.erasedIn = l
			return l.dir.BeginPurge([]*Log{l})
		default:
			at = x.To
		}
	}
}

func (m *modelLog) eraseSegment(x *Erasure) error {
	defer x.Close()
	if needed, err := x.Needed(); !needed {
		return err
	}
	if err := m.asWriter(x.Seal); err != nil {
		return err
	}
	if err := x.Copy(); err != nil {
		return err
	}
	return m.asWriter(x.Commit)
}

func (m *modelLog) move() error {
	old := m.log.Load()
	move, err := m.set.StartMove(old, m.set.all[1])
	if err != nil {
		return err
	}
	finish := func() error {
		l, err := move.Finish()
		if l != nil {
			m.log.Store(l)
		}
		return err
	}
	for m.log.Load() == old {
		if _, err := move.Copy(MoveBytes); err != nil {
			return err
		}
		if err := m.asWriter(finish); err != nil {
			return err
		}
		runtime.Gosched() // a compaction may be in the way
	}
	return old.dir.DeleteLog(old)
}

// checkpoint runs the flusher first, so that the recovery point moves.
func (m *modelLog) checkpoint() error {
	m.rt.run()
	return cmp.Or(m.set.all[0].Checkpoint(), m.set.all[1].Checkpoint())
}

// read expects the committed records that no deletion reaches.
func (m *modelLog) read() error {
	l := m.log.Load()
	_, _, lookup := l.Timestamps().MaxTimestamp(m.watermark)
	got, err := committedRecords(l, m.expiredBefore, m.watermark)
	if m.lostCommitted.Load() {
		return nil // the read may fail, but must do no harm
	}
	return cmp.Or(lookup, err, m.compare(got, m.original[m.expiredBefore:m.watermark]))
}
