package streams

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
func (a *App) State() State { return a.currentState() }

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

func (s *session) workingState() State {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case len(s.tasks)+len(s.starting) == 0 && s.tasksOnTheirWay():
		return StateJoining
	case len(s.starting) > 0:
		return StateRestoring
	case s.paused.Load():
		return StatePaused
	}
	return StateRunning
}
