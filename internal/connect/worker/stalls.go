package worker

// A task can fail to get on without an error that lasts: it waits for another system, or each attempt writes some records and
// then starts over. Only the connector can tell that from a quiet source, so it reports both through package host.

import (
	"fmt"
	"slices"
	"time"
)

// tooManyStarts is how often the same work has begun when it becomes a problem. One failover must not raise it.
const tooManyStarts = 3

// attempt is a wait, or work that has not finished.
type attempt struct {
	what   string
	since  time.Time
	starts int // 0 for a wait
}

// wait implements host.Host.Wait.
func (l *troubleLog) wait(what string, patience time.Duration) (done func()) {
	a, isDone := &attempt{what: what, since: time.Now()}, false
	var timer *time.Timer
	l.mu.Lock()
	defer l.mu.Unlock()
	run := l.runs
	timer = time.AfterFunc(patience, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if !isDone && run == l.runs {
			l.addStall(a)
			timer.Reset(max(outageInterval, time.Since(a.since)/10))
		}
	})
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		isDone = true
		timer.Stop()
		l.removeStall(a)
	}
}

// endWaits is called when the task has closed its source or sink.
func (l *troubleLog) endWaits() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.runs++
	l.stalls = slices.DeleteFunc(l.stalls, func(a *attempt) bool { return a.starts == 0 })
	l.update()
	for _, a := range l.unfinished {
		l.forgetUnlessBegunAgain(a)
	}
}

// forgetUnlessBegunAgain ends the problem of work that is no longer needed, as for a table that was dropped. The caller holds l.mu.
func (l *troubleLog) forgetUnlessBegunAgain(a *attempt) {
	starts := a.starts
	usualGap := time.Since(a.since) / time.Duration(starts)
	time.AfterFunc(max(time.Minute, 2*usualGap), func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if a.starts == starts && l.unfinished[a.what] == a {
			delete(l.unfinished, a.what)
			l.removeStall(a)
		}
	})
}

// begin implements host.Host.Begin.
func (l *troubleLog) begin(work string) (finished func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unfinished == nil {
		l.unfinished = map[string]*attempt{}
	}
	a := l.unfinished[work]
	if a == nil {
		a = &attempt{what: work, since: time.Now()}
		l.unfinished[work] = a
	}
	a.starts++
	if a.starts >= tooManyStarts {
		l.addStall(a)
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.unfinished, work)
		l.removeStall(a)
	}
}

// addStall also brings the stall's text up to date. The caller holds l.mu.
func (l *troubleLog) addStall(a *attempt) {
	if !slices.Contains(l.stalls, a) {
		l.stalls = append(l.stalls, a)
	}
	if l.stalls[0] == a {
		l.logger.Warn("the task does not get on", "reason", l.describe(a))
		l.update()
	}
}

// The caller of removeStall holds l.mu.
func (l *troubleLog) removeStall(a *attempt) {
	if i := slices.Index(l.stalls, a); i >= 0 {
		l.stalls = slices.Delete(l.stalls, i, i+1)
		l.update()
	}
}

func (l *troubleLog) describe(a *attempt) string {
	lasted := time.Since(a.since).Round(time.Second)
	if a.starts == 0 {
		return fmt.Sprintf("it has waited %v for %.2000s", lasted, a.what)
	}
	text := fmt.Sprintf("it has begun %.2000s %d times in %v without finishing", a.what, a.starts, lasted)
	if l.failedAt.After(a.since) {
		text += "; the last error was: " + l.lastError
	}
	return text
}
