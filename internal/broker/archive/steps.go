package archive

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// A node releases itself after minPause. If that spoils cuts, the limit doubles up to maxPause.
	minPause, maxPause = 50 * time.Millisecond, 800 * time.Millisecond
	// idlePoll is how often a node looks whether it has to take steps, and the longest wait after a step that is no cut.
	idlePoll = time.Second
	// answerTime is how long a step waits for the answers that need no disk and no bucket.
	answerTime = 2 * time.Second
)

// steps takes the steps of the backup, while this node's controller is the active one.
type steps struct {
	worker
	state  backup.State
	pause  time.Duration
	cancel func() // stops the timer for the next step
	goals  []*goal

	checkedAt int64 // when checkRecent last looked
}

// step is the step in progress.
type step struct {
	*steps
	backup.Step
	archive metadata.Archive
	began   time.Time
	goals   []*goal // that were there when it began
	nodes   []kafka.NodeID
	marks   map[metadata.PartitionID]mark
	earlier *metadata.Image // from before the pause
	flaw    error           // why it is no cut
	damage  string          // about a tiered object that its restore would lack

	hasLaterTrim bool // it is no cut, although nothing has failed; see isTrimmedLater
}

func (s *steps) begin() {
	if s.stepping.Load() {
		return
	}
	s.cancel()
	a, active := s.Image().Archive(), s.Active()
	if !active {
		s.noteOtherSteps()
	}
	if !active || !a.Running {
		s.state, s.goals, s.cancel = backup.State{}, nil, s.after(idlePoll, s.begin)
		return
	}
	s.stepping.Store(true)
	t := &step{steps: s, archive: a, began: s.Runtime.Now(), goals: slices.Clone(s.goals), marks: map[metadata.PartitionID]mark{}}
	head, ok := backup.ParseCut(a.Head)
	switch err := s.health.writable(a.Claim); {
	case err != nil:
		t.end(err)
	case !ok:
		s.state = backup.State{}
		t.check()
	case head == s.state.Cut:
		t.checkRecent()
	default:
		t.load(head)
	}
}

func (t *step) load(head backup.Cut) {
	var state backup.State
	t.use(func(h bucket.Home) error {
		return t.surely(h, func() (err error) {
			state, err = backup.ReadState(h, head)
			return err
		})
	}, func(err error) {
		if bucket.IsPermanent(err) {
			t.Logger.Error("cannot go on with the backup, copying everything again", "error", err)
		} else if err != nil {
			t.end(err)
			return
		}
		t.state = state
		t.check()
	})
}

// ask sends a question to the step's nodes, and calls done with their answers. The nodes that fail leave the step.
func ask[A any](t *step, q route.Question, done func(map[kafka.NodeID]A)) {
	if len(t.nodes) == 0 {
		t.end(cmp.Or(t.flaw, errors.New("no node is running")))
		return
	}
	q.To, q.Timeout = t.nodes, answerTime
	route.AskAll(t.loop, t.Nodes, q, func(answers []route.Answer[A]) {
		if t.stopped.Load() {
			return
		}
		values := map[kafka.NodeID]A{}
		t.nodes = nil
		for _, a := range answers {
			if a.Err != nil {
				t.flaw = cmp.Or(t.flaw, fmt.Errorf("node %d: %w", a.Node, a.Err))
				continue
			}
			t.nodes = append(t.nodes, a.Node)
			values[a.Node] = a.Value
		}
		done(values)
	})
}

func askQuickly[A any](t *step, call wire.ServiceCall, body any, done func(map[kafka.NodeID]A)) {
	ask(t, route.Question{Call: call, Body: body}, done)
}

// check makes sure that a dead node or a failed bucket does not make the others pause in vain.
func (t *step) check() {
	t.nodes = route.Running(t.steps.Image())
	askQuickly(t, wire.CheckBucket, t.archive.Claim, func(seen map[kafka.NodeID]backup.Number) {
		if t.flaw != nil {
			t.end(t.flaw)
			return
		}
		adopted := backup.Number(t.steps.Image().BucketEpoch().Adopted.Step)
		now := time.UnixMilli(t.stamp())
		t.Number = max(t.state.Cut.Number, adopted, slices.Max(slices.Collect(maps.Values(seen)))).Next(now, t.Runtime.Rand())
		t.Horizon = backup.NumberAt(now.Add(-milliseconds(t.archive.RetentionMs)))
		t.earlier = t.steps.Image()
		askQuickly(t, wire.PauseWatermarks, pauseRequest{t.Number, t.pause}, func(map[kafka.NodeID]struct{}) {
			askQuickly(t, wire.ReleaseWatermarks, t.Number, t.compare)
		})
	})
}

// compare keeps the watermarks that come from the current leaders.
func (t *step) compare(reports map[kafka.NodeID]report) {
	t.confirm(func(image *metadata.Image) {
		if image == nil {
			t.end(kafka.NotController)
			return
		}
		t.Step.Image = withSettings(image, t.nodes, reports)
		limit := t.pause
		t.pause = max(limit-limit/8, minPause)
		for _, id := range t.nodes {
			t.damage = cmp.Or(t.damage, reports[id].Damage)
			if reports[id].Early {
				t.pause, t.flaw = min(2*limit, maxPause), cmp.Or(t.flaw, fmt.Errorf("the nodes took longer than %v to pause", limit))
			}
			for _, m := range reports[id].Marks {
				if p := image.TopicByID(m.ID.Topic).Partition(m.ID.Partition); p != nil && p.Leader == id && p.LeaderEpoch == m.Epoch {
					t.marks[m.ID] = m
				}
			}
		}
		t.copy()
	})
}

func (t *step) copy() {
	tasks, image := t.plan(), t.Step.Image
	body := func(id kafka.NodeID) any {
		return copyRequest{t.Number, tasks[id], milliseconds(t.archive.IntervalMs) / 2}
	}
	stillRuns := func(id kafka.NodeID) bool {
		now, before := t.steps.Image().Broker(id), image.Broker(id)
		return now != nil && before != nil && !now.Fenced && now.Epoch == before.Epoch
	}
	ask(t, route.Question{Call: wire.CopyBatches, BodyFor: body, Extend: stillRuns}, func(results map[kafka.NodeID]copied) {
		t.apply(results)
		if t.Bucket.Secrets != nil {
			t.Secrets = t.Bucket.Secrets()
		}
		switch {
		case t.Prepare(t.Bucket.Key, &t.state):
			t.persist(t.isWanted, t.raiseEpoch, unlessFailed(t.fail, t.write))
		case len(t.goals) > 0: // another copy of the cluster may have written a later state
			t.checkMarkers(unlessFailed(t.fail, func() { t.commit(t.state) }))
		default:
			t.commit(t.state)
		}
	})
}

// isWanted reports whether the step could still be committed.
func (t *step) isWanted() bool {
	a := t.steps.Image().Archive()
	return t.Active() && a.Running && a.Head == t.archive.Head && a.StartedAt == t.archive.StartedAt
}

func (t *step) write() {
	var state backup.State
	previous := t.state
	write := func(h bucket.Home) (err error) {
		state, err = t.Write(h, previous)
		return err
	}
	t.persist(t.isWanted, func(done func(error)) { t.store(write, done) }, func(err error) {
		t.stats.Backups.Requests.Add(t.Requests)
		t.stats.Backups.Bytes.Add(t.Bytes)
		if err != nil {
			t.fail(err)
			return
		}
		t.commit(state)
	})
}

// fail ends a step that could not write to the bucket.
func (t *step) fail(err error) {
	t.health.note(writing, err)
	t.stats.Backups.Errors.Add(1)
	t.end(err)
}

func (t *step) commit(state backup.State) {
	t.health.note(writing, nil)
	a := t.steps.Image().Archive()
	if !a.Running || a.Head != t.archive.Head || a.StartedAt != t.archive.StartedAt {
		t.abandon(state, errors.New("the backup was stopped, or another controller has taken over"))
		return
	}
	if a.Head = state.Cut.Name(); t.Complete {
		a.LastCut, a.Newest = a.Head, t.Number.Time().UnixMilli()
		a.Oldest = cmp.Or(a.Oldest, a.Newest)
	}
	t.changeArchive(a, t.then(func(err error) {
		if err != nil {
			t.abandon(state, err)
			return
		}
		t.state = state
		t.end(nil)
	}))
}

func (t *step) end(err error) {
	interval := milliseconds(t.archive.IntervalMs)
	wait := min(interval, idlePoll)
	switch err = cmp.Or(err, t.flaw); {
	case err == nil && t.Complete:
		t.stats.Cuts.Add(1)
		for _, g := range t.goals {
			g.reach(t.marks)
			g.damage = t.damage
		}
		wait = interval - t.Runtime.Now().Sub(t.began).Abs()
		if slices.ContainsFunc(t.steps.goals, func(g *goal) bool { return !g.done && t.began.Sub(g.askedAt) < goalTime }) {
			wait = 2 * minPause
		}
	case err == nil: // it is catching up
		wait = 0
	}
	t.health.change(func() {
		if t.health.steps.Error = ""; err != nil {
			t.health.steps.Error = err.Error()
		}
	})
	t.stepping.Store(false)
	t.cancel = t.after(max(wait, minPause), t.begin)
}
