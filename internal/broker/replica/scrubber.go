package replica

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// Scrubbing configures the scrubber, which reads all logs from time to time to find damage that no client has met yet.
type Scrubbing struct {
	BytesPerSecond int64         // log.scrub.bytes.per.second; 0 turns the scrubber off
	Interval       time.Duration // log.scrub.interval.ms: the shortest pause between two passes
}

const (
	// firstScrubDelay is the time from the node's registration to the quick pass, with which the scrubber starts.
	firstScrubDelay = time.Second
	// scrubStep is how many bytes the scrubber reads between two pauses.
	scrubStep = 256 << 10
	// After a pass, the scrubber rests scrubRest times as long as the pass took, but no longer than maxScrubRest.
	scrubRest, maxScrubRest = 20, 7 * 24 * time.Hour
)

// scrubber runs on its own loop.
type scrubber struct {
	Scrubbing
	manager *Manager
	loop    loop.Loop

	quick   bool
	began   time.Time
	left    []*Partition // of this pass
	current *storage.Scrub
	bucket  quota.Bucket
	cancel  func() // stops the timer; may be nil
}

func (s *scrubber) start() {
	if s.BytesPerSecond > 0 {
		s.loop.Do(func() { s.after(firstScrubDelay, func() { s.beginPass(true) }) })
	}
}

func (s *scrubber) after(d time.Duration, f func()) {
	if !s.manager.stopped.Load() {
		s.cancel = s.loop.After(d, f)
	}
}

// stop is called after Manager.stopped has been set.
func (s *scrubber) stop() {
	s.loop.Do(func() {
		if s.cancel != nil {
			s.cancel()
		}
	})
}

// beginPass starts at a random partition, so that all are reached even if the node restarts before each pass ends.
func (s *scrubber) beginPass(quick bool) {
	var all []*Partition
	s.manager.Partitions(func(p *Partition) { all = append(all, p) })
	first := s.manager.rt.Rand().IntN(len(all) + 1)
	s.quick, s.began, s.left = quick, s.manager.rt.Now(), slices.Concat(all[first:], all[:first])
	s.step()
}

func (s *scrubber) step() {
	m, read := s.manager, int64(0)
	for read < scrubStep && !m.stopped.Load() {
		if s.current != nil {
			n, done := s.current.Step(scrubStep)
			if read += n; done {
				s.current = nil
			}
			m.Stats.BytesScrubbed.Add(n)
			continue
		}
		if len(s.left) == 0 {
			s.endPass()
			return
		}
		if log := s.left[0].Log(); log != nil {
			s.current = log.Scrub(s.quick)
		}
		s.left = s.left[1:]
	}
	s.after(s.bucket.Charge(float64(read), float64(s.BytesPerSecond), 0, m.rt.Now()), s.step)
}

func (s *scrubber) endPass() {
	now, rest := s.manager.rt.Now(), min(s.Interval, 10*time.Second)
	if s.left = nil; !s.quick {
		s.manager.Stats.LastScrub.Store(now.Unix())
		rest = max(s.Interval, min(scrubRest*now.Sub(s.began), maxScrubRest))
	}
	s.after(rest, func() { s.beginPass(false) })
}
