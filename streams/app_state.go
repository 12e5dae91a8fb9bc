package streams

import (
	"fmt"
	"net/http"
)

// State says what an instance is doing (Java's KafkaStreams.State).
type State string

// These are the states of an instance.
const (
	StateCreated   State = "created"   // Run has not been called
	StateJoining   State = "joining"   // it checks its topics, reads its global tables, or waits for its group or its first tasks
	StateRestoring State = "restoring" // some of its tasks are restoring their stores
	StateRunning   State = "running"   // all of its tasks are running; it may have none
	StatePaused    State = "paused"    // see App.Pause
	StateStopped   State = "stopped"   // Run has ended because its context was done
	StateFailed    State = "failed"    // Run has ended with another error
)

// State returns the state of the instance. It never waits. For a readiness probe, use [App.Ready].
func (a *App) State() State { return a.currentState() }

// Ready reports whether a rolling deploy may go on and stop another instance. It never waits.
//
// An instance is ready once it runs its first tasks, or is sure to get none, and stays ready while it gains more. It is also
// ready while it has to wait for the old version to stop, unless a check of the state could still refuse it then. It is not
// ready once it stops, or while it starts over in its group.
func (a *App) Ready() bool {
	return !a.isStopping.Load() && (a.hasFirstTasks.Load() || a.awaitsOldVersion.Load())
}

// ReadyHandler returns a handler for readiness probes. It answers with the status 200 if [App.Ready] is true, and otherwise
// with 503. The body is the [State].
func (a *App) ReadyHandler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !a.Ready() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprintln(w, a.State())
	})
}

func (in *instance) currentState() State {
	if s := in.state.Load(); s != nil {
		return *s
	}
	return StateCreated
}

// setState is called by the goroutine of Run, without in.mu.
func (in *instance) setState(to State) {
	from := in.currentState()
	if from == to {
		return
	}
	in.state.Store(new(to))
	in.logger.Debug("the state has changed", "from", from, "to", to)
	if in.config.OnStateChange != nil {
		in.config.OnStateChange(from, to)
	}
}

// updateState is called by the main loop, without s.mu.
func (s *session) updateState() {
	s.mu.Lock()
	state, isAdmitted := s.workingState(), s.joined || s.member != nil
	s.mu.Unlock()
	if state == StateRunning || state == StatePaused {
		s.hasFirstTasks.Store(true)
	}
	if isAdmitted {
		s.awaitsOldVersion.Store(false)
		s.takeover.NoteAdmitted()
	}
	s.setState(state)
}

func (s *session) workingState() State {
	switch {
	case len(s.starting) > 0:
		return StateRestoring
	case !s.hasFirstTasks.Load() && s.tasksOnTheirWay():
		return StateJoining
	case s.paused.Load():
		return StatePaused
	}
	return StateRunning
}
