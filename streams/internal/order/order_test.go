package order

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"
)

// Writes, fetches, turns, commits, restarts and the parts of observations come in any order.
func TestEveryScheduleJoinsInOrder(t *testing.T) { checkSchedules(t, 2000, false) }

// The rows are stamped later than all payments. Each payment gets the last row that was written before it, or a newer one.
func TestEveryScheduleLoadsTheTableFirst(t *testing.T) { checkSchedules(t, 500, true) }

func checkSchedules(t *testing.T, seeds int, tableFirst bool) {
	t.Parallel()
	rounds, _ := strconv.Atoi(os.Getenv("GREGOR_TEST_ROUNDS"))
	for seed := range uint64(seeds * max(rounds, 1)) {
		random := rand.New(rand.NewPCG(seed, 0))
		sometimes := func() bool { return random.IntN(3) == 0 }
		s := &schedule{random: random, exactlyOnce: sometimes(), restarts: sometimes()}
		shape := shape{writers: 1 + random.IntN(4), readers: 1 + random.IntN(3), instances: 1 + random.IntN(2),
			twoHops: sometimes(), movesTable: sometimes(), cached: sometimes(), tableFirst: tableFirst}
		if !s.restarts { // a task forgets its lead
			shape.settings.sorterBytes = 24 * RecordOverhead
		}
		s.world = newWorld(t, shape)
		s.isLimited = seed%10 == 0 // these take many more steps
		s.run()
		if joined, wrong, late, unordered := s.results(); joined != len(s.want) || wrong+late > 0 || unordered > 0 || t.Failed() {
			t.Fatalf("seed %d, %+v: %d of %d joined, %d wrong, %d late, %d unordered", seed, shape, joined, len(s.want), wrong, late, unordered)
		}
	}
}

type schedule struct {
	*world
	random                *rand.Rand
	exactlyOnce, restarts bool
	isLimited             bool // the limits of the memory change all the time, down to less than a record
	written               int64
}

const recordsPerSchedule = 60

// run ends before a writer can lose its patience.
func (s *schedule) run() {
	for range s.random.IntN(2 * recordsPerSchedule) {
		s.write()
	}
	for start := s.now; !s.isDone() && s.now.Sub(start) < leadPatience; s.now = s.now.Add(time.Millisecond) {
		s.step(s.tasks[s.random.IntN(len(s.tasks))])
	}
	if !s.isDone() {
		s.Error("the application is stuck")
		for _, t := range s.tasks {
			s.Logf("task %v has %d records, the time %d of %d, and the lead %+v", t.id, t.order.Buffered(), t.order.outputTime(), t.streamTime,
				t.order.lead)
		}
	}
}

func (s *schedule) isDone() bool {
	joined := 0
	for _, t := range s.tasks {
		if joined += len(t.joined); t.order.awaitsUpstream() {
			return false
		}
	}
	return s.written == recordsPerSchedule && joined == len(s.want)
}

func (s *schedule) write() {
	if s.written == recordsPerSchedule {
		return
	}
	s.written++
	switch key := fmt.Sprint(s.random.IntN(4)); s.random.IntN(6) {
	case 0, 1:
		if s.tableFirst {
			s.update(key, recordsPerSchedule+s.written)
		} else {
			s.update(key, s.written)
		}
	case 2:
		s.pay(s.random.IntN(s.writers), "", s.written)
	default:
		s.pay(s.random.IntN(s.writers), key, s.written)
	}
}

func (s *schedule) step(t *worker) {
	if s.isLimited {
		Limit([]*Task{t.order}, 1+s.random.Int64N(5*RecordOverhead), s.random.Int64N(20*RecordOverhead))
	}
	switch s.random.IntN(12) {
	case 0:
		s.write()
	case 1, 2, 3:
		t.fetch(t.order.inputs[s.random.IntN(len(t.order.inputs))], 1+s.random.IntN(20))
	case 4, 5, 6:
		t.turn(1 + s.random.IntN(20))
		s.checkIdle(t)
	case 7:
		t.commit()
	case 8:
		if !s.exactlyOnce {
			t.publish()
		}
	case 9, 10:
		s.world.instances[s.random.IntN(len(s.world.instances))].step()
	case 11:
		if s.restarts && s.random.IntN(4) == 0 {
			if !s.exactlyOnce {
				t.commit()
			}
			t.restart()
		}
	}
}

func (s *schedule) checkIdle(t *worker) {
	until := t.order.IdleUntil()
	if t.id.Subtopology != 1 || until.IsZero() {
		return
	}
	for payment, at := range s.writtenAt {
		if _, joined := t.joined[payment]; !joined && s.reader[payment] == t.id.Partition && at.Before(until) {
			s.Errorf("task %v counts as idle, but payment %d is on its way", t.id, payment)
		}
	}
}

func TestBusyInputLetsIdleTimePass(t *testing.T) {
	w := newWorld(t, shape{writers: 3, readers: 1, instances: 1, settings: Settings{IdleTimeout: time.Second}})
	w.pay(0, "rare", 1)
	for i := range 100 {
		w.tick(10, func() { w.pay(i%3, "", int64(2+i)) })
		if delay := w.now.Sub(w.task(TaskID{Subtopology: 1, Partition: 0}).order.IdleUntil()); i > 20 && delay > time.Second {
			t.Fatalf("idle time is %v behind", delay)
		}
	}
}

// withSlowWriter runs for a minute, in which task 0_0 does half of its work.
func withSlowWriter(t *testing.T, settings Settings) *world {
	w := newWorld(t, shape{writers: 2, readers: 1, instances: 2, settings: settings})
	for i := range int64(600) {
		w.tick(int(i%2), func() {
			w.pay(0, "k", 3*i+1)
			w.update("k", 3*i+2)
			w.pay(1, "k", 3*i+3)
		})
	}
	return w
}

func TestWaitHasItsAgeAndItsCause(t *testing.T) {
	w := withSlowWriter(t, Settings{})
	wait, _ := w.task(TaskID{Subtopology: 1, Partition: 0}).order.Wait()
	if age := w.now.Sub(wait.Since); age < 29*time.Second || age > 31*time.Second || wait.Input != (Partition{Topic: "payments"}) {
		t.Errorf("got a wait of %v for %v", age, wait.Input)
	}
	for range 10 {
		w.tick(1000, nil)
	}
	_, waits := w.task(TaskID{Subtopology: 1, Partition: 0}).order.Wait()
	if joined, wrong, _, unordered := w.results(); waits || joined != 1200 || wrong > 0 || unordered > 0 {
		t.Errorf("waits: %v; %d joined, %d wrong, %d unordered", waits, joined, wrong, unordered)
	}
}

func TestRecordsGoOnAfterTheLongestWait(t *testing.T) {
	w := withSlowWriter(t, Settings{MaxUpstreamWait: 2 * time.Second, sorterBytes: 200 * RecordOverhead})
	reader := w.task(TaskID{Subtopology: 1, Partition: 0})
	for payment, at := range w.writtenAt {
		if _, joined := reader.joined[payment]; payment%3 == 0 && w.now.Sub(at) > 3*time.Second && (!joined || reader.passed < payment-90) {
			t.Fatalf("payment %d still waits, or its window at %d", payment, reader.passed)
		}
	}
	if _, wrong, _, unordered := w.results(); wrong == 0 || unordered < int64(wrong) {
		t.Errorf("%d records are wrong, and %d counted", wrong, unordered)
	}
	if got := reader.order.Unordered(); got.LaterRow > 0 {
		t.Errorf("overtaken records are counted again at their lookup: %+v", got)
	}
}

func TestLeadsOfManyWritersFitInOneSorter(t *testing.T) {
	w := newWorld(t, shape{writers: 24, readers: 1, instances: 1, settings: Settings{sorterBytes: 1000 * RecordOverhead}})
	for i := range int64(5200) {
		w.update(fmt.Sprint(i%8), 2*i+1)
		w.pay(max(int(i%26)-2, 0), fmt.Sprint(i%7), 2*i+2)
	}
	for range 200 {
		w.tick(10, nil)
	}
	if joined, wrong, _, unordered := w.results(); joined != 5200 || wrong > 0 || unordered > 0 {
		t.Errorf("%d joined, %d wrong, %d unordered", joined, wrong, unordered)
	}
}

func TestOverflowIsCounted(t *testing.T) {
	w := newWorld(t, shape{writers: 2, readers: 1, instances: 1, settings: Settings{sorterBytes: 24 * RecordOverhead}})
	w.pay(0, "k", 1)
	w.update("k", 2)
	for i := range int64(100) {
		w.pay(1, "k", 3+i)
	}
	for range 100 * leadPatience / time.Second {
		w.tick(0, nil)
	}
	if got := w.task(TaskID{Subtopology: 1, Partition: 0}).order.Unordered(); got.Overflow == 0 {
		t.Errorf("got %+v", got)
	}
}

func TestBurstsFromAClockThatIsAhead(t *testing.T) {
	for _, hasExtractor := range []bool{false, true} {
		w := newWorld(t, shape{writers: 2, readers: 1, instances: 1})
		w.tasks[0].order.inputs[0].HasExtractor = hasExtractor
		for i := range int64(800) {
			w.update("k", 2*i+1)
			w.pay(int(i%2), "k", 2*i+2)
			for burst := range int64(20) {
				if i%200 == 50 {
					w.pay(0, "ahead", 3_600_000+i+burst)
				}
			}
		}
		for range 100 {
			w.tick(10, nil)
		}
		joined, wrong, _, unordered := w.results()
		if joined != 880 || (wrong > 0) != hasExtractor || unordered < int64(wrong) {
			t.Errorf("with an extractor: %v; %d joined, %d wrong, %d unordered", hasExtractor, joined, wrong, unordered)
		}
	}
}

func TestGrowthOfWatching(t *testing.T) {
	commitsPerSecond := func(writers int) float64 {
		w := newWorld(t, shape{writers: writers, readers: 1, instances: 1, settings: Settings{CommitInterval: 100 * time.Millisecond}})
		w.pay(0, "k", 1)
		w.update("k", 2)
		w.tick(0, nil)
		in := w.instances[0]
		return float64(len(w.plan.Inputs)) / in.Due(in.tasks()).Sub(w.now).Seconds()
	}
	if small, large := commitsPerSecond(50), commitsPerSecond(500); large > 1.1*small {
		t.Errorf("an instance reads %.0f commits a second, and %.0f with ten times the partitions", small, large)
	}
}

func TestWindowsThatCloseEarlyAreCounted(t *testing.T) {
	w := newWorld(t, shape{writers: 2, readers: 1, instances: 1, settings: Settings{MaxUpstreamWait: time.Second}})
	w.pay(0, "k", 1)
	w.pay(1, "k", 2)
	w.pay(1, "k", 3)
	for range 20 {
		w.tick(0, nil)
	}
	if reader := w.task(TaskID{Subtopology: 1, Partition: 0}); reader.PassedTime() != 3 || reader.order.Unordered().Overdue != 2 {
		t.Errorf("the time is %d, with %+v", reader.PassedTime(), reader.order.Unordered())
	}
}
