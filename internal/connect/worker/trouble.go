package worker

// A task that retries for ever is RUNNING, as in Kafka Connect, although it copies nothing. Its status therefore also has
// the error that it retries, and what its connector warns about.

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"
)

const (
	// outageDelay is how long errors must last to be an outage. A single retry is no reason for a user to act.
	outageDelay = 3 * time.Second
	// outageInterval is the minimum time between two reports of one outage. Its errors often differ, if only in a port.
	outageInterval = 30 * time.Second
	// keptWarnings limits the size of a status.
	keptWarnings = 10
)

// Trouble is what is wrong with a task that has not failed. Only Gregor's statuses have these fields.
type Trouble struct {
	Outage   string   `json:"outage,omitempty"`   // the error that the task keeps retrying, or what else keeps it from getting on
	Warnings []string `json:"warnings,omitempty"` // see host.Host.Warn
	Critical []string `json:"critical,omitempty"` // how the task is losing or overwriting data now, with remedies
}

func (t Trouble) isZero() bool { return t.Outage == "" && len(t.Warnings) == 0 && len(t.Critical) == 0 }

// troubleLog keeps a task's status up to date. It is safe for concurrent use.
type troubleLog struct {
	ask    func(question) (reply, error)
	logger *slog.Logger

	mu       sync.Mutex
	current  Trouble
	cautions []string  // those of current.Warnings that the task can end
	since    time.Time // of the first error in a row; zero if the last attempt has succeeded
	reported time.Time // when the outage was last reported

	runs       int // how often the task has ended
	lastError  string
	failedAt   time.Time
	unfinished map[string]*attempt // see stalls.go
	stalls     []*attempt          // those that are a problem, the oldest first
}

// update reports the outage if it has changed. The caller holds l.mu.
func (l *troubleLog) update() {
	outage := ""
	if isRetrying := !l.reported.IsZero(); isRetrying {
		outage = fmt.Sprintf("%s (retried for %v)", l.lastError, l.reported.Sub(l.since).Round(time.Second))
	} else if len(l.stalls) > 0 {
		outage = l.describe(l.stalls[0])
	}
	if outage != l.current.Outage {
		l.current.Outage = outage
		l.send()
	}
}

// send reports the current trouble. The caller holds l.mu.
func (l *troubleLog) send() {
	_, _ = l.ask(question{Kind: askTrouble, Trouble: new(l.current)}) // fails only if the worker is gone
}

// retrying notes an error after which the task tries again.
func (l *troubleLog) retrying(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastError, l.failedAt = fmt.Sprintf("%.2000s", err), time.Now()
	if l.since.IsZero() {
		l.since = time.Now()
	}
	if time.Since(l.since) < outageDelay || time.Since(l.reported) < outageInterval {
		return
	}
	l.reported = time.Now()
	l.update()
}

// isRetrying reports whether the task has yet to recover from an error.
func (l *troubleLog) isRetrying() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.since.IsZero()
}

// recovered notes that the task has done what it was retrying.
func (l *troubleLog) recovered() {
	l.mu.Lock()
	defer l.mu.Unlock()
	wasReported := !l.reported.IsZero()
	l.since, l.reported = time.Time{}, time.Time{}
	if wasReported {
		l.update()
	}
}

// warn adds a warning, and reports whether it is new.
func (l *troubleLog) warn(text string) bool { return l.add(&l.current.Warnings, text) }

// alarm is like warn, for a critical problem.
func (l *troubleLog) alarm(text string) bool { return l.add(&l.current.Critical, text) }

func (l *troubleLog) add(list *[]string, text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(*list) == keptWarnings || slices.Contains(*list, text) {
		return false
	}
	*list = append(*list, text)
	l.send()
	return true
}

// setCautions implements host.Host.SetCautions.
func (l *troubleLog) setCautions(texts []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	lasting := slices.DeleteFunc(slices.Clone(l.current.Warnings), func(text string) bool { return slices.Contains(l.cautions, text) })
	texts = texts[:min(len(texts), keptWarnings-len(lasting))]
	if slices.Equal(texts, l.cautions) {
		return
	}
	l.cautions, l.current.Warnings = slices.Clone(texts), append(lasting, texts...)
	l.send()
}

// resend reports the trouble again, after the worker has written a fresh status.
func (l *troubleLog) resend() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.current.isZero() {
		l.send()
	}
}

// reportTrouble adds trouble to a task's status. The caller holds w.mu.
func (w *Worker) reportTrouble(id taskID, trouble Trouble) {
	s := w.reported[id.statusKey()]
	if s.State != running { // the task has not got as far as that
		if trouble.Outage == "" {
			return
		}
		s = status{State: restarting, WorkerID: w.ID(), Version: w.options.Version}
	}
	s.Trouble = trouble
	w.writeStatus(id.statusKey(), s)
}
