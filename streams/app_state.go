package streams

import (
	"log/slog"
	"sync"
	"time"
)

// State says what an instance is doing (Java's KafkaStreams.State).
type State string

// These are the states of an instance.
const (
	StateCreated   State = "created"   // Run has not been called
	StateJoining   State = "joining"   // it checks its topics, reads its global tables, or waits for its group
	StateRestoring State = "restoring" // some of its tasks are restoring their stores
	StateRunning   State = "running"   // all of its tasks are running; it may have none
	StatePaused    State = "paused"    // see App.Pause
	StateStopped   State = "stopped"   // Run has ended because its context was done
	StateFailed    State = "failed"    // Run has ended with another error
)

// State returns the state of the instance. It never waits, so it suits a health check.
func (a *App) State() State {
	if s := a.state.Load(); s != nil {
		return *s
	}
	return StateCreated
}

// setState is called by the goroutine of Run, without a.mu.
func (a *App) setState(to State) {
	from := a.State()
	if from == to {
		return
	}
	a.state.Store(new(to))
	a.logger.Debug("the state has changed", "from", from, "to", to)
	if a.config.OnStateChange != nil {
		a.config.OnStateChange(from, to)
	}
}

func (a *App) workingState() State {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case !a.joined && (a.member == nil || !a.member.isSettled()):
		return StateJoining
	case len(a.starting) > 0:
		return StateRestoring
	case a.paused.Load():
		return StatePaused
	}
	return StateRunning
}

// warnings logs conditions that last, each at most once in warningInterval.
type warnings struct {
	logger *slog.Logger
	logged sync.Map // message -> time.Time
}

const warningInterval = time.Minute

func (w *warnings) log(message string, args ...any) {
	if w.isDue(message) {
		w.logger.Warn(message, args...)
	}
}

// isDue reports whether the caller may log a message now.
func (w *warnings) isDue(message string) bool {
	last, logged := w.logged.LoadOrStore(message, time.Now())
	return !logged || time.Since(last.(time.Time)) >= warningInterval && w.logged.CompareAndSwap(message, last, time.Now())
}
