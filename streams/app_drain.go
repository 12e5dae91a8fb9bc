package streams

import (
	"context"
	"slices"
	"time"
)

// The next version may give a repartition topic another name, and is refused while the old one has records. So an instance
// that stops takes no more input, and first works off its repartition topics, up to the ends that it sees.
//
// It keeps the order while it does so. A record that waits for upstream tasks is released only by a complete sweep, so the
// inputs get a moment to reach their ends too. What still waits after that, as in a replay, is left to the task's next owner.
const (
	// drainShare is the part of Config.StopTimeout that draining may take. The rest is for concurrent calls.
	drainShare = 4
	// drainPatience is how long a drain waits for the brokers, for its inputs, and for records that do not move.
	drainPatience = time.Second
)

// drain is called when the main loop has ended without an error.
func (s *session) drain() error {
	ctx, cancel := context.WithTimeout(s.lifetime, s.config.StopTimeout/drainShare)
	defer cancel()
	if !s.beginDrain(ctx) {
		return nil
	}
	if s.watch.isNeeded() && s.watch.Plan().HoldsRecords() {
		catchingUp, cancel := context.WithTimeout(ctx, drainPatience)
		defer cancel()
		if _, err := s.workOff(ctx, catchingUp, s.isStoppedInput); err != nil {
			return err
		}
	}
	for range len(s.topology.repartitions) + 1 { // each can feed the next, and other instances may be stopping too
		s.mu.Lock()
		s.stopInputsAt(nil)
		err := s.commitIfSound(ctx)
		s.mu.Unlock()
		if err != nil {
			return unlessInterrupted(ctx, err)
		}
		if worked, err := s.workOff(ctx, ctx, s.isRepartition); err != nil || !worked {
			return err
		}
	}
	return nil
}

// beginDrain reports whether there can be anything to drain.
func (s *session) beginDrain(ctx context.Context) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping = true
	for _, cancel := range s.starting {
		cancel()
	}
	if s.paused.Load() || !s.isSound() {
		return false
	}
	if len(s.ownEnds(ctx, s.isRepartition)) == 0 {
		return false
	}
	if layout := s.layout.Load(); s.watch.isNeeded() && s.watch.Plan() == layout.plan {
		ctx, cancel := context.WithTimeout(ctx, drainPatience)
		defer cancel()
		s.startObservation(ctx, layout) // its sweep is the last that the inputs can complete
		s.applyObservation(<-s.watch.answer)
	}
	return true
}

func (s *session) isSound() bool { return s.failure == nil && !s.aborted }

func (s *session) commitIfSound(ctx context.Context) error {
	if !s.isSound() {
		return nil
	}
	return s.commit(ctx)
}

func (s *session) isRepartition(topic string) bool { return s.layout.Load().repartition[topic] }

// isStoppedInput is false for a table that only meets repartitioned records. These need its updates.
func (s *session) isStoppedInput(topic string) bool {
	layout := s.layout.Load()
	meetsRepartition := slices.ContainsFunc(layout.topics[layout.subtopologyOf[topic]], s.isRepartition)
	return !s.isRepartition(topic) && (!meetsRepartition || layout.plan.FeedsRepartition(topic))
}

// stopInputsAt stops the inputs without an end at once.
func (s *session) stopInputsAt(ends map[partition]int64) {
	for _, t := range s.tasks {
		for p, q := range t.queues {
			if s.isStoppedInput(p.Topic) {
				q.stopAt = ends[p]
			}
		}
	}
}

// ownEnds returns the ends of the instance's partitions of some topics, or nil if the brokers do not answer.
func (s *session) ownEnds(ctx context.Context, selects func(topic string) bool) map[partition]int64 {
	var inputs []partition
	for _, t := range s.tasks {
		for p := range t.queues {
			if selects(p.Topic) {
				inputs = append(inputs, p)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, drainPatience)
	defer cancel()
	ends, _ := s.endsOf(ctx, s.layout.Load(), inputs)
	return ends
}

// workOff runs the tasks up to the present ends of some topics, at most until limit is done. It reports whether there was
// anything to do, and all of it is done.
func (s *session) workOff(ctx, limit context.Context, selects func(topic string) bool) (worked bool, err error) {
	s.mu.Lock()
	ends := s.ownEnds(ctx, selects)
	s.stopInputsAt(ends)
	s.mu.Unlock()
	p := &pace{committed: time.Now(), sleep: shortPoll}
	var before int64
	for movedAt := time.Now(); ; worked = true {
		left, isSound := s.offsetsBefore(ends)
		if left == 0 {
			return worked, nil
		}
		if left != before {
			before, movedAt = left, time.Now()
		}
		if !isSound || limit.Err() != nil || time.Since(movedAt) > drainPatience {
			return false, nil
		}
		if err := s.step(ctx, p); err != nil {
			return false, err
		}
	}
}

func (s *session) offsetsBefore(ends map[partition]int64) (left int64, isSound bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.tasks {
		for p, q := range t.queues {
			if q.First >= 0 && !q.HasProcessed(ends[p]) {
				left += max(ends[p]-max(q.Next, q.First), 0)
			}
		}
	}
	return left, s.isSound()
}
