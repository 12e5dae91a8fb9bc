package streams

// An app that has had nothing to do for quietTime rests: its loop wakes rarely, and its fetches wait long at the brokers. Neither
// delays a result. A record ends both waits at once, and the loop still wakes for each observation and each look at the inputs' ends,
// which are what closes windows by the clock. Only a change of the group's assignment is noticed later.

import (
	"context"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

const (
	restingRoundTime, restingFetchWait = time.Second, time.Second
	// restingCommitInterval applies if the commits have no times that can move without a record.
	restingCommitInterval = 10 * time.Second
)

// longestSleep returns how long the loop may wait for records, and lets the next fetches follow that.
func (s *session) longestSleep(p *pace) time.Duration {
	if resting := time.Since(p.active) > quietTime && s.mayRest(); resting != p.resting {
		p.resting = resting
		transfer.ProlongFetches(s.client, map[bool]time.Duration{true: restingFetchWait}[resting])
	}
	if p.resting {
		return restingRoundTime
	}
	return roundTime
}

// mayRest reports whether all further work begins with a record or an observation.
func (s *session) mayRest() bool {
	group := s.group.Load()
	isChanging := len(s.starting) > 0 || time.Since(s.changedAt) < quietTime || group != nil && (group.HasHeirs || len(group.Warmups) > 0)
	if isChanging || !s.hasFirstTasks.Load() || s.config.hooked().ReadsUntil != nil {
		return false
	}
	for _, t := range s.tasks {
		isPaused := slices.ContainsFunc(t.inputs, func(q *inputQueue) bool { return q.paused })
		if isPaused || t.order.Buffered() > 0 || t.rewrite != nil || len(t.clocks[WallClockTime]) > 0 {
			return false
		}
	}
	return true
}

// gather lets records collect at the brokers until shortly before the next commit, while streamhook.Settings postpones that.
// Their results would wait for it anyway, and one fetch costs less than one for each record.
func (s *session) gather(ctx context.Context, p *pace) {
	least := s.config.hooked().LeastCommitInterval
	if least == nil || p.backlog || p.calling {
		return
	}
	if left := least() - roundTime - time.Since(p.committed); left > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(left):
		}
	}
}
