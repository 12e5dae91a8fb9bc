package streams

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/gregorhq/gregor/streams/internal/order"
)

// Commits carry the tasks' times, so they must not be rare. But they flush caches, and programs choose how often. So between
// the commits of all tasks, those without cached changes commit each markInterval, and all publish their progress more often
// still. In a transaction, neither would help: its records become visible only together.
const markInterval = time.Second

// commitInterval returns the time between commits of all tasks.
func (s *session) commitInterval() time.Duration {
	interval := s.config.CommitInterval
	if !s.watch.isNeeded() {
		return interval
	}
	onlyCommitsHelp := s.config.ExactlyOnce || s.watch.Plan().WaitsForCaches()
	if short, hurry := s.watch.ProgressInterval(s.orderedTasks()); hurry && onlyCommitsHelp {
		return min(interval, short)
	}
	for _, t := range s.tasks {
		if len(t.caches) > 0 {
			return interval
		}
	}
	return min(interval, markInterval)
}

// publishIfDue is called in each round without a commit of all tasks.
func (s *session) publishIfDue(ctx context.Context, p *pace) error {
	if !s.watch.isNeeded() || s.config.ExactlyOnce || s.aborted {
		return nil
	}
	interval, hurry := s.watch.ProgressInterval(s.orderedTasks())
	if min(time.Since(p.committed), time.Since(p.published)) < interval {
		return nil
	}
	defer func() { p.published = time.Now() }()
	marksAreDue := min(time.Since(p.committed), time.Since(p.marked)) >= markInterval
	if marksAreDue {
		defer func() { p.marked = time.Now() }()
		if err := s.commitTasks(ctx, slices.DeleteFunc(s.allTasks(), (*runningTask).hasCachedChanges)); err != nil || s.aborted {
			return err
		}
	}
	return s.abortOn(s.publishProgress(ctx, slices.DeleteFunc(s.allTasks(), func(t *runningTask) bool {
		wouldStallCalls := len(t.calls) > 0 && !marksAreDue && !hurry
		return wouldStallCalls || !s.watch.Plan().IsWatched(t.id.Subtopology)
	})))
}

// publishProgress writes out the tasks' results, and repeats their last commits with how far they have come since.
func (s *session) publishProgress(ctx context.Context, tasks []*runningTask) error {
	commits := map[*inputQueue]order.Commit{}
	for _, t := range tasks {
		if err := t.finishResults(); err != nil {
			return err
		}
		for _, q := range t.queues {
			metadata := t.order.WithProgress(q.Queue, q.lastCommit())
			if metadata != q.metadata && len(metadata) <= maxCommitMetadata && !q.missing {
				commits[q] = order.Commit{Offset: q.committed, Metadata: metadata}
			}
		}
	}
	if len(commits) == 0 {
		return nil
	}
	if err := s.awaitWrites(ctx, tasks); err != nil {
		return err
	}
	if !s.verifyCommits(ctx) || s.failure != nil {
		return s.failure
	}
	deleted, err := s.commitOffsets(ctx, s.commitRequest(commits))
	if errors.Is(err, errPostponed) {
		return nil
	} else if err != nil {
		return err
	}
	s.noteCommitted(tasks, commits, deleted)
	return nil
}

// finishResults passes on all results of the records so far, but those in caches.
func (t *runningTask) finishResults() (err error) {
	defer t.recoverError(&err)
	if err := t.moveHorizon(t.order.Horizon(), false); err != nil {
		return err
	}
	t.finishCalls()
	return nil
}
