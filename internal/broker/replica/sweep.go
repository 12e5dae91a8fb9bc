package replica

import (
	"container/list"
	"time"
)

// Some of what a fetch does for an idle partition follows from no event of its replica. The leader notes that a follower is
// still caught up, and a consumer counts as a user of the topic. Time decides which replica a rack should read from.
// Retention and the bucket move the log's start, and a log can go offline. None of this delays a record.
//
// So both ends of a fetch session also check each idle partition once in a period. Each request takes the share that has
// become due since the last one. That needs no timer, and its cost does not grow with the number of requests.

// maxSweepPeriod must stay below overdueForLeader and usage.TickInterval.
const maxSweepPeriod = time.Second

// sweepPeriod returns the period for the sessions of followers. The time at which a follower was last caught up can be
// that much too early, which must take little from the time that it has to fetch an idle partition's next record.
func (m *Manager) sweepPeriod() time.Duration {
	return min(maxSweepPeriod, (m.lag.Max-m.fetching.Wait)/10)
}

// sweep holds the partitions of a session, in the order of their next checks.
type sweep struct {
	list.List
	reached time.Time // the checks that were due until then are done
}

// due returns how often the caller must call next now.
func (s *sweep) due(now time.Time, period time.Duration) int {
	elapsed := now.Sub(s.reached)
	if elapsed < 0 || elapsed >= period || s.Len() == 0 {
		s.reached = now
		return s.Len()
	}
	interval := max(period/time.Duration(s.Len()), 1)
	s.reached = s.reached.Add(elapsed.Truncate(interval))
	return int(elapsed / interval)
}

// next returns the partition whose turn it is.
func (s *sweep) next() any {
	first := s.Front()
	s.MoveToBack(first)
	return first.Value
}
