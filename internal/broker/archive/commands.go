package archive

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// The defaults and bounds of the backup's settings.
const (
	defaultInterval, minInterval, maxInterval    = 5 * time.Second, 100 * time.Millisecond, time.Hour
	defaultRetention, minRetention, maxRetention = 7 * 24 * time.Hour, time.Second, 30 * 365 * 24 * time.Hour
)

const (
	// goalTime is how long a goal is kept after its client has last asked.
	goalTime = 10 * time.Second
	maxGoals = 100
)

// Command carries out an operator's command on the active controller's node.
func (s *Service) Command(c wire.BackupCommand, done func(wire.Outcome)) {
	route.Relay(s.env.Nodes, wire.RelayCommand, c, func(o wire.Outcome, err error) {
		if err != nil {
			o = wire.Outcome{Error: err.Error(), Again: !errors.Is(err, kafka.InvalidConfig)}
		}
		done(o)
	})
}

func (s *Service) execute(c wire.BackupCommand, answer func(wire.Outcome, error)) {
	e := s.env
	if c.Action == wire.ResumeCluster && e.Active() {
		s.resumer.do(func() { s.resume(c, answer) })
		return
	}
	next, err := applyCommand(e.Image(), c, e.stamp())
	if next.Running && err == nil && c.Action == wire.StartBackup {
		if err = e.health.writable(next.Claim); err != nil && err != errUnchecked {
			err = kafka.Errorf(kafka.InvalidConfig, "cannot use the bucket: %v", err)
		}
	}
	switch {
	case !e.Active():
		answer(wire.Outcome{}, kafka.NotController)
	case err != nil:
		answer(wire.Outcome{}, err)
	case (c.Action == wire.BackUpNow || c.Action == wire.AdoptBucket) && s.Remote == nil:
		answer(wire.Outcome{}, errNoBucket)
	case c.Action == wire.ForgetBucket:
		s.forget(c, answer)
	case c.Action == wire.AdoptBucket:
		s.adopter.loop.Do(func() { answer(s.adopter.execute(c), nil) })
	case c.Action == wire.BackUpNow:
		s.steps.loop.Do(func() {
			outcome := s.steps.pursue(c.Ticket)
			outcome.Backup = s.Backup()
			answer(outcome, nil)
		})
	default:
		e.changeArchive(next, func(err error) { answer(wire.Outcome{Backup: s.Backup()}, err) })
	}
}

// applyCommand returns the state after a command.
func applyCommand(image *metadata.Image, c wire.BackupCommand, now int64) (metadata.Archive, error) {
	a, lacking := image.Archive(), image.WithoutBucket()
	refuse := func(format string, args ...any) (metadata.Archive, error) {
		return a, kafka.Errorf(kafka.InvalidConfig, format, args...)
	}
	needsBucket := c.Action == wire.StartBackup || c.Action == wire.BackUpNow
	if reason := image.BucketEpoch().Behind; reason != "" && needsBucket {
		return refuse("%v", behindError(reason))
	}
	switch c.Action {
	case wire.AdoptBucket, wire.ForgetBucket:
		return a, nil
	case wire.StopBackup:
		a.Running, a.Head = false, ""
		return a, nil
	case wire.BackUpNow:
		if !a.Running {
			return refuse("the backup is not running: start it with \"gregor backup start\"")
		}
		return a, nil
	case wire.StartBackup:
		if lacking != kafka.NoNode {
			return refuse("node %d: %v", lacking, errNoBucket)
		}
	default:
		return refuse("unknown action %q", c.Action)
	}
	a.IntervalMs = cmp.Or(c.IntervalMs, a.IntervalMs, defaultInterval.Milliseconds())
	a.RetentionMs = cmp.Or(c.RetentionMs, a.RetentionMs, defaultRetention.Milliseconds())
	switch {
	case a.IntervalMs < minInterval.Milliseconds() || a.IntervalMs > maxInterval.Milliseconds():
		return refuse("the interval must be between %v and an hour", minInterval)
	case a.RetentionMs < minRetention.Milliseconds() || a.RetentionMs > maxRetention.Milliseconds():
		return refuse("the retention must be between %v and 30 years", minRetention)
	case !a.Running:
		a.Running, a.StartedAt = true, now
	}
	return a, nil
}

// goal is a BackUpNow command. Records with acks=1 are acknowledged before they are committed, so it waits for a cut that
// has everything that was written by the first cut after it.
type goal struct {
	ticket  uint64
	askedAt time.Time
	written map[metadata.PartitionID]mark
	done    bool
	damage  string // that of the last cut
}

func (g *goal) reach(marks map[metadata.PartitionID]mark) {
	if g.written == nil {
		g.written = maps.Clone(marks)
	}
	maps.DeleteFunc(g.written, func(id metadata.PartitionID, first mark) bool {
		return marks[id].End >= min(first.Written, marks[id].Written)
	})
	g.done = len(g.written) == 0
}

func (g *goal) outcome() wire.Outcome {
	if g.done && g.damage != "" {
		return wire.Outcome{Error: "the new records are backed up, but a restore would lack older ones: " + g.damage + "; see \"gregor status\""}
	}
	return wire.Outcome{Again: !g.done}
}

// pursue reports on the goal with a ticket. It adds the goal if it is new.
func (s *steps) pursue(ticket uint64) wire.Outcome {
	now := s.Runtime.Now()
	s.goals = slices.DeleteFunc(s.goals, func(g *goal) bool { return now.Sub(g.askedAt) > goalTime })
	if i := slices.IndexFunc(s.goals, func(g *goal) bool { return g.ticket == ticket }); i >= 0 {
		s.goals[i].askedAt = now
		return s.goals[i].outcome()
	}
	if len(s.goals) < maxGoals {
		if s.goals = append(s.goals, &goal{ticket: ticket, askedAt: now}); !s.stepping.Load() {
			s.begin()
		}
	}
	return wire.Outcome{Again: true}
}
