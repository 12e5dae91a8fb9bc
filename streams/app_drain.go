package streams

import (
	"context"
	"maps"
	"slices"
	"time"
)

// The next version may no longer have a repartition topic, and is refused while that topic has records. So an instance
// that stops takes no more input, and first works off its repartition topics, up to the ends that it sees.
//
// It keeps the order while it does so. A record that waits for upstream tasks is released only by a complete sweep, so the
// inputs get a moment to reach their ends too. What still waits after that, as in a replay, is left to the task's next owner.

// drainTimeout leaves most of Config.StopTimeout to concurrent calls.
func (c Config) drainTimeout() time.Duration { return min(c.StopTimeout/4, lastWriteTimeout) }

// drainPatience is how long a drain waits for the brokers, for its inputs, and for records that do not move.
func (c Config) drainPatience() time.Duration { return min(c.StopTimeout/20, 3*time.Second) }

// drain is called when the main loop has ended without an error.
func (s *session) drain() error {
	ctx, cancel := context.WithTimeout(s.lifetime, s.config.drainTimeout())
	defer cancel()
	isHeldBack := s.config.hooked().ReadsUntil != nil // its records would wait for inputs that cannot reach their ends
	if !s.beginDrain() || isHeldBack || len(s.repartitionEnds(ctx)) == 0 {
		return nil
	}
	if _, err := s.workOff(ctx, s.lastSweep(ctx), s.config.drainPatience()); err != nil {
		return err
	}
	for range len(s.topology.repartitions) + 1 { // each can feed the next, and other instances may be stopping too
		if err := s.commitIfSound(ctx); err != nil {
			return unlessInterrupted(ctx, err)
		}
		if worked, err := s.workOff(ctx, s.repartitionEnds(ctx), s.config.drainTimeout()); err != nil || !worked {
			return err
		}
	}
	return nil
}

// beginDrain reports whether the tasks can run.
func (s *session) beginDrain() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping = true
	for _, cancel := range s.starting {
		cancel()
	}
	return !s.paused.Load() && s.isSound()
}

// lastSweep makes an observation if records can wait for one. It returns where the inputs have to stop to complete its sweep.
func (s *session) lastSweep(ctx context.Context) map[partition]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	layout := s.layout.Load()
	if !s.watch.isNeeded() || s.watch.Plan() != layout.plan || !layout.plan.HoldsRecords() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.config.drainPatience())
	defer cancel()
	s.watch.startObservation(ctx, layout)
	o := <-s.watch.answer
	if s.watch.applyObservation(o); o.err != nil {
		return nil
	}
	ends := maps.Clone(o.Ends())
	maps.DeleteFunc(ends, func(p partition, _ int64) bool {
		return !layout.isStoppedInput(p.Topic) || !layout.plan.FeedsRepartition(p.Topic)
	})
	return ends
}

func (s *session) isSound() bool { return s.failure == nil && !s.aborted }

func (s *session) commitIfSound(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isSound() {
		return nil
	}
	return s.commit(ctx)
}

func (d *topicLayout) isRepartition(topic string) bool { return d.repartition[topic] }

// isStoppedInput is false for a table that only meets repartitioned records. These need its updates.
func (d *topicLayout) isStoppedInput(topic string) bool {
	meetsRepartition := slices.ContainsFunc(d.topics[d.subtopologyOf[topic]], d.isRepartition)
	return !d.isRepartition(topic) && (!meetsRepartition || d.plan.FeedsRepartition(topic))
}

// stopInputsAt stops the inputs without an end at once.
func (tasks taskSet) stopInputsAt(ends map[partition]int64, layout *topicLayout) {
	for _, t := range tasks {
		for p, q := range t.queues {
			if layout.isStoppedInput(p.Topic) {
				q.stopAt = ends[p]
			}
		}
	}
}

// repartitionEnds returns the ends of the instance's partitions of repartition topics, or nil if the brokers do not answer.
func (s *session) repartitionEnds(ctx context.Context) map[partition]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	var inputs []partition
	for _, t := range s.tasks {
		for p := range t.queues {
			if s.layout.Load().isRepartition(p.Topic) {
				inputs = append(inputs, p)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, s.config.drainPatience())
	defer cancel()
	ends, _ := s.endsOf(ctx, inputs, false)
	return ends
}

// workOff runs the tasks up to some ends, for a limited time. It reports whether there was anything to do, and all of it is done.
func (s *session) workOff(ctx context.Context, ends map[partition]int64, limit time.Duration) (worked bool, err error) {
	s.mu.Lock()
	s.tasks.stopInputsAt(ends, s.layout.Load())
	s.mu.Unlock()
	start := time.Now()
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
		if !isSound || ctx.Err() != nil || time.Since(start) > limit || time.Since(movedAt) > s.config.drainPatience() {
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
