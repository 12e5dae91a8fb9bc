package streams

import (
	"context"
	"errors"
	"time"

	"github.com/gregorhq/gregor/streams/internal/order"
)

// Commits carry the tasks' times, so they must not be rare. But they flush caches, and programs choose how often. So between
// the commits of all tasks, those without cached changes commit, and the others publish their progress. A commit is better: after a
// crash, a task repeats the records since then, and its readers may have gone on. In a transaction, neither would help, because its
// records become visible only together.

// markInterval is the time between the commits of tasks that no other waits for, and of those with concurrent calls.
const markInterval = time.Second

// handoverCommitInterval applies while a task of this instance warms up elsewhere. Rows reach the changelogs only with a commit,
// and the task stands still while its next owner reads those of the last one.
const handoverCommitInterval = time.Second

// commitInterval returns the time between commits of all tasks.
func (s *session) commitInterval() time.Duration {
	interval := s.config.CommitInterval
	if least := s.config.hooked().LeastCommitInterval; least != nil {
		interval = max(interval, least())
	}
	if g := s.group.Load(); g != nil && g.HasHeirs {
		interval = min(interval, handoverCommitInterval)
	}
	if !s.watch.isNeeded() {
		return interval
	}
	onlyCommitsHelp := !s.config.AtLeastOnce || s.watch.Plan().WaitsForCaches()
	if short, hurry := s.watch.ProgressInterval(s.tasks.ordered()); hurry && onlyCommitsHelp {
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
	if !s.watch.isNeeded() || !s.config.AtLeastOnce || s.aborted {
		return nil
	}
	interval, hurry := s.watch.ProgressInterval(s.tasks.ordered())
	if min(time.Since(p.committed), time.Since(p.published)) < interval {
		return nil
	}
	defer func() { p.published = time.Now() }()
	marksAreDue := min(time.Since(p.committed), time.Since(p.marked)) >= markInterval
	if marksAreDue {
		defer func() { p.marked = time.Now() }()
	}
	var flushed, cached []*runningTask
	for _, t := range s.tasks.sorted() {
		isWatched := s.watch.Plan().IsWatched(t.id.Subtopology)
		isDue := marksAreDue || isWatched && (len(t.calls) == 0 || hurry)
		if isDue && !t.hasCachedChanges() {
			flushed = append(flushed, t)
		} else if isDue && isWatched {
			cached = append(cached, t)
		}
	}
	if err := s.commitTasks(ctx, flushed); err != nil || s.aborted {
		return err
	}
	return s.abortOn(s.publishProgress(ctx, cached))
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
	if err := s.writer.awaitWrites(ctx, tasks); err != nil {
		return err
	}
	if !s.verifyCommits(ctx) || s.failure != nil {
		return s.failure
	}
	deleted, err := s.offsets.commitOffsets(ctx, s.client, s.commitRequest(commits))
	if errors.Is(err, errPostponed) {
		return nil
	} else if err != nil {
		return err
	}
	s.offsets.noteCommitted(tasks, commits, deleted)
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
