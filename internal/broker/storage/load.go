package storage

import (
	"cmp"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
)

// Whether the disk limits the producers.
//
// The simple approach is to ask how much of the time a sync is running. But group commit starts a round whenever
// something waits, so a trickle of appends keeps a disk busy all the time, and so does a lone producer that waits for
// each sync. What grows near a disk's limit is the time of a round. If an almost empty round takes a, and the appends
// need a share u of the disk's bandwidth, then rounds settle at a/(1-u). So a disk counts as saturated if all of this
// holds over a whole window:
//
//   - Rounds were running nearly all the time. That rules out a burst.
//   - Several appends were waiting at once. That rules out a lone producer.
//   - They waited several times as long as a small round usually takes. That rules out a disk that is far away, but has
//     bandwidth to spare.
//   - Timers fired on time. A node that is short of CPU has slow rounds too, because its threads wait for a core after
//     each system call. Its timers wait in the same queue.
//
// The journal's compression asks the same of the current second, because it must begin quickly, and a wrong answer costs
// only CPU time. It also compares with that second's fastest round, because a disk that is saturated from the start has
// never shown its usual time.
//
// Rounds that gather (gather.go) leave pauses, and queue nothing on the disk. But they only run while it has looked saturated
// within the window, and producers keep all their requests in flight. So it also counts as saturated if they fill half of a window.

const (
	// loadSeconds is the length of the window.
	loadSeconds = 30
	// A second is judged once minPeriod of it has passed, and minTimers have fired in it.
	minPeriod = 200 * time.Millisecond
	minTimers = 8
	// busyShare is the share of the time in which a saturated disk has a round running.
	busyShare = 0.8
	// minWaiting is the mean number of appends in running rounds that a lone producer cannot reach.
	minWaiting = 1.5
	// On a saturated disk, appends wait slowdown times as long as a small round usually takes, and at least minSlowWait.
	// A sync of a file that has grown takes three times as long even on an idle disk.
	slowdown    = 4
	minSlowWait = 4 * time.Millisecond
	// If journalShare of the bytes go to the journal, rounds sync no such files, and half of these times is enough.
	journalShare = 0.9
	// smallRound is the most bytes of a round whose time shows the disk's latency, and not its bandwidth.
	smallRound = 32 << 10
	// usualRise is the inverse of the share by which the usual time can rise in a second. It doubles in six minutes.
	usualRise = 512

	// timerInterval is how often a timer tests the CPU. It is no divisor of the 100 ms in which Linux hands out CPU quotas.
	timerInterval = 37 * time.Millisecond
	// timerSlack is how late a timer may be on an idle machine.
	timerSlack = time.Millisecond
	// wakeupsPerRound is about how often a round has to get a core.
	wakeupsPerRound = 8
)

// Load describes the rounds of a directory during the last Window.
type Load struct {
	// Saturated reports whether the disk is what limits the producers.
	Saturated bool
	// JournalFull reports whether the journal has held up rounds for a third of the window.
	JournalFull    bool
	Window         time.Duration
	BytesPerSecond int64         // of records that became durable
	Journaled      float64       // the share of those bytes that is written twice
	Saved          float64       // the share of the second copy that compression has saved
	Wait           time.Duration // the mean time of an append's round
	Usual          time.Duration // the time of a small round while the disk is not saturated; 0 if unknown
}

// Load returns how hard the directory's disk has been working.
func (d *Directory) Load() Load {
	load := d.flusher.load.summary(d.runtime.Now())
	load.Saturated = load.Saturated && d.Failed() == nil
	load.JournalFull = load.JournalFull && d.Failed() == nil
	return load
}

// loadMeter measures a directory's rounds, which may overlap. It is safe for concurrent use, and takes no other lock.
type loadMeter struct {
	runtime loop.Runtime

	mu          sync.Mutex
	running     int       // rounds that have begun and not ended
	counted     time.Time // the tallies cover the time until then
	ends        time.Time // when the current second ends
	current     loadTally
	past        [loadSeconds]loadTally // a ring
	oldest      int                    // index in past
	usual       time.Duration          // see Load.Usual
	saturated   time.Time              // when the current second last looked like one of a saturated disk
	timers      loop.Loop              // nil until the disk has been busy
	journalFull bool                   // the journal has held up the latest round
	timing      bool                   // a timer is set
	trial       gatherTrial
}

// loadTally sums up a period.
type loadTally struct {
	busy        time.Duration // with at least one round running
	bytes       int64
	journaled   int64
	saved       int64 // the part of journaled that compression has saved
	appends     int64
	waited      time.Duration // the sum of each append's round
	fastest     time.Duration // of the rounds with bytes; 0 if there is none
	smallRounds int64
	smallTime   time.Duration
	timers      int64
	late        time.Duration // the sum of the timers' delays
	journalFull time.Duration // the part of busy in which the journal held up rounds
	gathered    time.Duration // the part of busy with rounds that had gathered
}

// roundBegan counts the start of a round. The caller calls roundEnded for it, unless the directory fails. It reports
// whether the disk has looked saturated at any time in the window.
func (m *loadMeter) roundBegan(now time.Time) (lookedSaturated bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.advance(now)
	m.running++
	m.journalFull = false
	if m.isSlow() && m.current.timers >= minTimers && m.current.hadCPU() {
		m.saturated = now
	}
	return now.Sub(m.saturated).Abs() < loadSeconds*time.Second
}

// journalWasFull notes that the journal holds up the round that has just begun.
func (m *loadMeter) journalWasFull() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.journalFull = true
}

// roundGathered counts the time of a round that had gathered its appends.
func (m *loadMeter) roundGathered(took time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.current.gathered += took
}

func (m *loadMeter) gatheringPays() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.trial.pays()
}

// journalSaved counts the bytes that compression has saved in a round.
func (m *loadMeter) journalSaved(bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.current.saved += int64(bytes)
}

// roundEnded counts a round that has made appends with a total of bytes durable, and journaled of them through the journal.
func (m *loadMeter) roundEnded(now time.Time, took time.Duration, bytes, journaled int64, appends int) {
	m.mu.Lock()
	m.advance(now)
	m.running--
	m.current.bytes += bytes
	m.current.journaled += journaled
	m.current.appends += int64(appends)
	m.current.waited += took * time.Duration(appends)
	if bytes > 0 {
		m.current.fastest = min(cmp.Or(m.current.fastest, took), took)
	}
	if bytes > 0 && bytes <= smallRound {
		m.current.smallRounds++
		m.current.smallTime += took
	}
	startTimer := !m.timing && m.wasSlow()
	m.timing = m.timing || startTimer
	m.mu.Unlock()
	if startTimer {
		m.setTimer(now)
	}
}

// advance counts the time until now.
func (m *loadMeter) advance(now time.Time) {
	const window = loadSeconds * time.Second
	if gap := now.Sub(m.counted); gap > window || gap < -window { // also the first call, and a clock that was set
		m.past, m.current = [loadSeconds]loadTally{}, loadTally{}
		m.counted, m.ends = now, now.Add(time.Second)
	}
	for !now.Before(m.ends) {
		m.countUntil(m.ends)
		m.trial.secondEnded(&m.current, m.isSlow())
		m.learnUsual()
		m.past[m.oldest], m.current = m.current, loadTally{}
		m.oldest = (m.oldest + 1) % loadSeconds
		m.ends = m.ends.Add(time.Second)
	}
	m.countUntil(now)
}

func (m *loadMeter) countUntil(t time.Time) {
	if !t.After(m.counted) {
		return // callers read the clock before they get the lock
	}
	if m.running > 0 {
		m.current.busy += t.Sub(m.counted)
	}
	if m.running > 0 && m.journalFull {
		m.current.journalFull += t.Sub(m.counted)
	}
	m.counted = t
}

// learnUsual moves the usual time towards that of the current second: quickly down, and slowly up.
func (m *loadMeter) learnUsual() {
	if m.current.smallRounds == 0 {
		return
	}
	switch mean := m.current.smallTime / time.Duration(m.current.smallRounds); {
	case m.usual == 0:
		m.usual = mean
	case mean < m.usual:
		m.usual = (m.usual + mean) / 2
	default:
		m.usual = min(mean, m.usual+m.usual/usualRise)
	}
}

// wasSlow reports whether the current second, or the last whole one, looked like one of a saturated disk.
func (m *loadMeter) wasSlow() bool {
	last := &m.past[(m.oldest+loadSeconds-1)%loadSeconds]
	return m.isSlow() || last.slow(time.Second, min(m.usual, last.fastest))
}

// isSlow reports whether the current second looks like one of a saturated disk so far.
func (m *loadMeter) isSlow() bool {
	passed := time.Second - m.ends.Sub(m.counted)
	return passed >= minPeriod && m.current.slow(passed, min(m.usual, m.current.fastest))
}

// setTimer measures how late timers are, for as long as rounds are slow. Only the caller that has set m.timing calls it.
func (m *loadMeter) setTimer(now time.Time) {
	if m.timers == nil {
		m.timers = m.runtime.Loop("disk load")
	}
	due := now.Add(timerInterval)
	m.timers.After(timerInterval, func() {
		if now := m.runtime.Now(); m.timerFired(now, now.Sub(due)) {
			m.setTimer(now)
		}
	})
}

func (m *loadMeter) timerFired(now time.Time, late time.Duration) (again bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.advance(now)
	m.current.timers++
	m.current.late += max(late-timerSlack, 0)
	m.timing = late >= 0 && m.wasSlow() // a timer is early only by a clock that stands still or was set back
	return m.timing
}

func (m *loadMeter) summary(now time.Time) Load {
	const window = loadSeconds * time.Second
	m.mu.Lock()
	defer m.mu.Unlock()
	m.advance(now)
	var sum loadTally
	for i := range m.past {
		sum.add(&m.past[i])
	}
	saturated := sum.slow(window, m.usual) && sum.hadCPU() || sum.gathered >= window/2
	return Load{Saturated: saturated, JournalFull: sum.journalFull >= window/3, Window: window,
		BytesPerSecond: sum.bytes / loadSeconds, Journaled: sum.journaledShare(), Wait: sum.wait(), Usual: m.usual,
		Saved: float64(sum.saved) / float64(max(sum.journaled, sum.saved, 1))}
}

func (t *loadTally) add(other *loadTally) {
	t.busy += other.busy
	t.bytes += other.bytes
	t.journaled += other.journaled
	t.saved += other.saved
	t.appends += other.appends
	t.waited += other.waited
	t.timers += other.timers
	t.late += other.late
	t.journalFull += other.journalFull
	t.gathered += other.gathered
}

func (t *loadTally) wait() time.Duration { return t.waited / time.Duration(max(t.appends, 1)) }

func (t *loadTally) journaledShare() float64 { return float64(t.journaled) / float64(max(t.bytes, 1)) }

// slow reports whether several appends were waiting for unusually slow rounds during nearly all of a period.
func (t *loadTally) slow(period, usual time.Duration) bool {
	busy := t.busy.Seconds() >= busyShare*period.Seconds()
	several := t.waited.Seconds() >= minWaiting*period.Seconds()
	unusual := max(slowdown*usual, minSlowWait)
	if t.journaledShare() >= journalShare {
		unusual /= 2
	}
	return busy && several && t.wait() >= unusual
}

// hadCPU reports whether timers have shown that waiting for a core cannot explain the time of the rounds.
func (t *loadTally) hadCPU() bool {
	return t.timers > 0 && wakeupsPerRound*t.late/time.Duration(t.timers) < t.wait()
}
