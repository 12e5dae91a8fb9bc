package redrive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

// run is what a redrive and a replay share: it turns letters into rounds, and completes those of an interrupted run.
type run struct {
	Options
	Result  Result
	owner   owner
	brokers *admin.Client
	letters admin.Topic    // the topic that is being read
	source  *browse.Source // of that topic
	topics  topics
	seen    seen
	limits  limits
	pace    *pace  // nil for no limit
	again   string // ends an error after which another run can continue

	// trustsIntent means that the brokers still know the producer of a stored intent, so its batches can be sent unseen.
	trustsIntent bool
	// recovered counts the letters that an interrupted run turns out to have returned.
	recovered int64
}

// owner decides about the letters of a run, and keeps its position.
type owner interface {
	// retry handles a letter that the round's position keeps.
	retry(context.Context, *round, *kgo.Record) error
	// setAside notes why a letter is not returned.
	setAside(*position, *letter, *obstacle)
	// noteVanished learns of letters that were deleted before they were returned.
	noteVanished(partition int32, letters span)
	// store makes a position durable. No batch of its intent is sent unless store succeeds.
	store(context.Context, *position) error
}

func newRun(o Options, l limits) *run {
	return &run{Options: o, brokers: admin.New(o.Client, o.Timeout), topics: newTopics(o.Client, o.Timeout), limits: l}
}

func (r *run) errorAt(l *letter, err error) error {
	return fmt.Errorf("offset %d of %s-%d: %w", l.Offset, r.letters.Name, l.Partition, err)
}

// enqueue adds a job to the round, which it first completes if that is full.
func (r *run) enqueue(ctx context.Context, round *round, j *job) error {
	if !round.hasRoom(j, r.limits) || !round.isResumed() && r.pace.isEnough(round.jobs) {
		if err := r.complete(ctx, round); err != nil {
			return err
		}
	}
	round.position.keep(j.letter.Offset) // until it has arrived
	round.add(j)
	return nil
}

// finishEarlierRuns completes the round that was interrupted, if any, and then tries the letters that were kept.
func (r *run) finishEarlierRuns(ctx context.Context, p *position) error {
	if !p.hasUnfinished() {
		return nil
	}
	waiting := slices.Clone(p.kept)
	interrupted, doubtful, err := r.recover(ctx, p)
	if err != nil {
		return err
	}
	for _, s := range doubtful {
		waiting.add(s.from, s.to)
	}
	if err := r.tryAgain(ctx, &round{position: p, resumes: interrupted}, interrupted.letters()); err != nil {
		return err
	}
	return r.tryAgain(ctx, &round{position: p}, waiting)
}

// tryAgain handles some of the letters that the position keeps.
func (r *run) tryAgain(ctx context.Context, round *round, letters offsets) error {
	p := round.position
	for _, s := range letters {
		next := s.from
		forgetUpTo := func(offset int64) {
			if next < offset {
				r.Notice("offsets %d to %d of %s-%d were deleted before they were returned", next, offset-1, r.letters.Name, p.partition)
				r.owner.noteVanished(p.partition, span{next, offset})
				p.finish(next, offset)
			}
		}
		err := r.source.Scan(ctx, p.partition, s.from, s.to, func(record *browse.Record) error {
			forgetUpTo(record.Offset)
			next = record.Offset + 1
			k, err := record.Kafka(r.letters.Name)
			if err != nil {
				return err
			}
			return r.owner.retry(ctx, round, k)
		})
		if err != nil {
			return err
		}
		forgetUpTo(s.to)
	}
	return r.complete(ctx, round)
}

// pace spaces rounds, so that a run keeps to a rate. A nil pace has no limit.
type pace struct {
	rate float64   // records per second
	due  time.Time // of the next round
}

// isEnough reports whether a round has the jobs of a quarter of a second.
func (p *pace) isEnough(jobs int) bool { return p != nil && jobs > 0 && float64(jobs) >= p.rate/4 }

// wait returns when a round is due.
func (p *pace) wait(ctx context.Context, jobs int) error {
	if p == nil {
		return nil
	}
	share := time.Duration(float64(jobs) / p.rate * float64(time.Second))
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(min(time.Until(p.due), max(share, time.Second))): // another node's clock may have set it
	}
	p.due = time.Now().Add(share)
	return nil
}
