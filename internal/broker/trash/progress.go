package trash

// This file steers a restore that has begun. Each round orders the leaders to go on, and checks that their sources are still
// there. Once all are done, it takes three steps, each of which is safe to repeat: the groups get their positions, the erasures
// whose tombstones are left are repeated, and the topic opens.

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	progressInterval = 200 * time.Millisecond
	// sourcePatience is how long a restore waits for the node with a source, before it starts again from another copy. It cannot go on
	// from there, because replicas differ in what they have compacted, and in their last records.
	sourcePatience = 20 * time.Second
	// stallTime is longer than the usual timeout of a transaction, for whose end a restore may wait.
	stallTime = 2 * time.Minute
	maxNotes  = 10
)

// progress is what the steering node knows about a restore.
type progress struct {
	order
	copiedBytes int64
	problem     string
	movedAt     time.Time // when copiedBytes last changed, or the restore last had no problem
	silentSince time.Time // of a source's node; zero if all answer
}

// progressOf returns the progress of a running restore, and steers that unless this node already does.
func (s *Service) progressOf(e *metadata.TrashEntry) *progress {
	if s.restores[e.ID] == nil {
		p := &progress{order: order{Entry: e.ID}}
		s.restores[e.ID] = p
		s.tasks.Start(func(t *loop.Task) { s.steerRestore(t, p) })
	}
	return s.restores[e.ID]
}

func (s *Service) describeRestore(e *metadata.TrashEntry) *wire.TrashRestore {
	r := e.Restore
	if r == nil {
		return nil
	}
	described := &wire.TrashRestore{Topic: r.Topic, Stage: r.Stage, Bytes: r.Bytes, Problem: r.Problem, Groups: r.Groups, Notes: r.Notes,
		TopicID: r.TopicID.String(), Replaced: r.Replaced, Incomplete: r.Incomplete}
	switch r.Stage {
	case wire.RestoreRunning:
		p := s.progressOf(e)
		described.CopiedBytes, described.Problem = p.copiedBytes, p.problem
	case wire.RestoreDone:
		described.CopiedBytes = r.Bytes
	}
	return described
}

// Stalled returns the restores that this node steers, and that have been waiting for long.
func (s *Service) Stalled() []wire.StalledRestore {
	asOfLastRound := *cmp.Or(s.stalled.Load(), new([]wire.StalledRestore))
	return slices.DeleteFunc(slices.Clone(asOfLastRound), func(r wire.StalledRestore) bool {
		e := s.Image().TrashEntry(r.Entry)
		return e == nil || !e.Restoring()
	})
}

func (s *Service) noteStalled() {
	var all []wire.StalledRestore
	for _, e := range s.Image().TrashRestores() {
		p := s.restores[e.ID]
		if p == nil || p.movedAt.IsZero() {
			continue
		}
		if waited := s.Runtime.Now().Sub(p.movedAt); waited > stallTime {
			all = append(all, wire.StalledRestore{Entry: e.ID, Topic: e.Restore.Topic, WaitedMs: waited.Milliseconds(), Problem: p.problem})
		}
	}
	s.stalled.Store(&all)
}

func (s *Service) outcome(e *metadata.TrashEntry) wire.TrashOutcome {
	o := wire.TrashOutcome{Again: e.Restoring(), Restore: s.describeRestore(e)}
	if o.Restore.Stage == wire.RestoreFailed {
		o.Error = "the restore has failed: " + o.Restore.Problem
	}
	return o
}

func (s *Service) steerRestore(t *loop.Task, p *progress) {
	defer delete(s.restores, p.Entry)
	for {
		image, err := s.current(t)
		if err != nil {
			return // the next controller goes on
		}
		e := image.TrashEntry(p.Entry)
		if e == nil || !e.Restoring() {
			return
		}
		if p.Topic != e.Restore.TopicID {
			*p = progress{order: order{Entry: e.ID, Topic: e.Restore.TopicID}}
		}
		before := p.copiedBytes
		err = s.advance(t, image, e, p)
		if p.problem = ""; err != nil {
			p.problem = err.Error()
		}
		if err == nil || p.copiedBytes != before || p.movedAt.IsZero() {
			p.movedAt = s.Runtime.Now()
		}
		t.Sleep(progressInterval)
	}
}

// advance runs one round. Its error says what the restore waits for.
func (s *Service) advance(t *loop.Task, image *metadata.Image, e *metadata.TrashEntry, p *progress) (problem error) {
	topic := image.TopicByID(p.Topic)
	if topic == nil {
		return s.fail(t, p, "its topic was deleted")
	}
	reports := s.ask(t, image, question{Entries: []string{e.ID}, Restore: new(p.order)})
	states := statesOf(topic, reports)
	var unfinished []int32
	p.copiedBytes = 0
	for n, state := range states {
		source := e.Restore.Sources[n]
		p.copiedBytes += copiedBytes(source, state)
		if state.Lost {
			return s.fail(t, p, fmt.Sprintf("partition %d: %s", n, state.Problem))
		}
		if state.Problem != "" && problem == nil {
			problem = fmt.Errorf("partition %d: %s", n, state.Problem)
		}
		if !state.Done && state.End < source.To {
			unfinished = append(unfinished, int32(n))
		}
	}
	if err := s.checkSources(t, e, p, reports, unfinished); err != nil {
		return err
	}
	if deleted := image.TrashedTopic(e.TopicID); deleted != nil && slices.ContainsFunc(states, func(c copied) bool { return c.Unsettled }) {
		_, err := s.askCoordinators(t, image, wire.CheckTransactions, deleted.ID, kafka.TransactionStateTopic)
		p.Settled = err == nil // the next round has the metadata with the outcomes
		return err
	}
	if slices.ContainsFunc(states, func(c copied) bool { return !c.Done }) {
		return problem
	}
	return s.finish(t, image, e, p, states)
}

// statesOf returns what the leader of each partition has reported.
func statesOf(topic *metadata.Topic, reports reports) []copied {
	states := make([]copied, len(topic.Partitions))
	for n := range states {
		states[n].Problem = "it has no working leader"
	}
	for _, node := range reports.nodes {
		for _, state := range reports.byNode[node].Copied {
			if p := topic.Partition(state.Partition); p != nil && p.Leader == node && p.LeaderEpoch == state.Epoch {
				states[state.Partition] = state
			}
		}
	}
	return states
}

func copiedBytes(source metadata.TrashSource, state copied) int64 {
	if state.Done || state.End >= source.To {
		return source.Bytes
	}
	return int64(float64(source.Bytes) * float64(max(state.End-source.From, 0)) / float64(max(source.To-source.From, 1)))
}

// checkSources starts the restore again, or fails it, if the source of an unfinished partition is lost.
func (s *Service) checkSources(t *loop.Task, e *metadata.TrashEntry, p *progress, reports reports, unfinished []int32) error {
	var waiting error
	lost := false
	for _, n := range unfinished {
		source := e.Restore.Sources[n]
		own, _ := reports.copyOn(source.Node, e.ID, n)
		left, wanted := sourceFrom(e, n, source.Node, own), storage.Span{From: source.From, To: source.To}
		switch {
		case source.Node == kafka.NoNode || source.From >= source.To:
		case slices.Contains(reports.silent, source.Node):
			waiting = fmt.Errorf("node %d, which has the records of partition %d, is down or does not answer", source.Node, n)
		case left.From > wanted.From || left.To < wanted.To || left.Local > source.Local:
			lost = true
		}
	}
	if waiting == nil {
		p.silentSince = time.Time{}
	} else if p.silentSince.IsZero() {
		p.silentSince = s.Runtime.Now()
	}
	if !lost && (waiting == nil || s.Runtime.Now().Sub(p.silentSince) < sourcePatience) {
		return waiting
	}
	found := s.stockWithBucket(t, reports, e)
	switch refused := found.check(e.Restore.Partial); {
	case len(found.lacking) > 0 && found.mayCome && (refused != nil || !lost):
		return errors.New(found.why)
	case refused != nil:
		return s.fail(t, p, refused.Error())
	}
	return s.whileRunning(t, p, func(editor *controller.Editor, d *decision, e *metadata.TrashEntry) error {
		configs := maps.Collect(d.image.Configs(metadata.TopicResource, e.Restore.Topic).All)
		editor.Add(&metadata.RemoveTopic{ID: p.Topic})
		_, err := d.startCopy(editor, e, *e.Restore, configs, found, reports)
		return err
	})
}

// whileRunning changes the metadata, unless the restore has ended or started again.
func (s *Service) whileRunning(t *loop.Task, p *progress, decide func(*controller.Editor, *decision, *metadata.TrashEntry) error) error {
	id := p.Topic
	_, err := s.edit(t, func(editor *controller.Editor, d *decision) error {
		e := d.image.RestoreInto(id)
		if e == nil {
			return errChanged
		}
		return decide(editor, d, e)
	})
	return err
}

func (s *Service) fail(t *loop.Task, p *progress, problem string) error {
	s.Logger.Error("a restore from the trash has failed", "entry", p.Entry, "problem", problem)
	return s.whileRunning(t, p, func(_ *controller.Editor, d *decision, e *metadata.TrashEntry) error {
		d.failRestore(e, problem)
		return nil
	})
}

// askCoordinators sends a call to all nodes. It fails unless they have handled all partitions of some internal topics.
func (s *Service) askCoordinators(t *loop.Task, image *metadata.Image, call wire.ServiceCall, entry string, topics ...string) (
	all wire.RestoredPositions, _ error,
) {
	covered := map[kafka.TopicPartition]bool{}
	q := route.Question{To: route.Running(image), Call: call, Body: wire.PositionsQuery{Offset: image.Offset(), Entry: entry}, Timeout: answerTime}
	for _, a := range route.AwaitAll[wire.RestoredPositions](t, s.Cluster, q) {
		if len(a.Value.Pending) > 0 {
			return all, errors.New(a.Value.Pending[0])
		}
		all.Groups, all.Notes = append(all.Groups, a.Value.Groups...), append(all.Notes, a.Value.Notes...)
		for _, topic := range topics {
			for _, n := range a.Value.Covered[topic] {
				covered[kafka.TopicPartition{Topic: topic, Partition: n}] = true
			}
		}
	}
	for _, topic := range topics {
		for _, p := range cmp.Or(image.Topic(topic), new(metadata.Topic)).Partitions {
			if tp := (kafka.TopicPartition{Topic: topic, Partition: p.Number}); !covered[tp] {
				return all, fmt.Errorf("the coordinator of %s is not ready", tp)
			}
		}
	}
	return all, nil
}

func (s *Service) finish(t *loop.Task, image *metadata.Image, e *metadata.TrashEntry, p *progress, states []copied) (err error) {
	var positions wire.RestoredPositions
	if e.Cause == wire.TopicDeleted && e.Restore.Topic == e.Topic {
		positions, err = s.askCoordinators(t, image, wire.RestorePositions, e.ID, kafka.GroupMetadataTopic, kafka.ShareGroupStateTopic)
	}
	if err == nil {
		err = s.repeatErasures(t, image, e)
	}
	if err != nil {
		return err
	}
	notes := slices.Compact(slices.Sorted(slices.Values(positions.Notes)))
	if len(notes) > maxNotes {
		notes = append(notes[:maxNotes], fmt.Sprintf("There are %d more such notes.", len(notes)-maxNotes))
	}
	if e.Cause == wire.TopicDeleted && e.Restore.Topic == e.Topic && image.WasSucceeded(e.ID) {
		notes = append(notes, "Restart the consumers that choose their own partitions: they may keep their positions in the replaced topic.")
	}
	unknown, expired := 0, int64(0)
	for _, state := range states {
		unknown += state.Unknown
		expired += state.Expired
	}
	if expired > 0 {
		retention := duration(retentionOf(s.Configs(image, e.Restore.Topic)).Ms)
		notes = append(notes, fmt.Sprintf("The topic's retention of %s will soon delete up to %s. To keep them, restore the entry "+
			"again with --as NAME --set retention.ms=-1.", retention, diagnose.Count(expired, "record")))
	}
	if unknown > 0 {
		notes = append(notes, fmt.Sprintf("The outcome of %s is not known. Only consumers that read uncommitted records get those.",
			diagnose.Count(unknown, "open transaction")))
	}
	return s.whileRunning(t, p, func(editor *controller.Editor, d *decision, e *metadata.TrashEntry) error {
		done, r := *e, *e.Restore
		r.Stage, r.Sources, r.Notes = wire.RestoreDone, nil, slices.Concat(r.Notes, notes)
		r.Groups = len(slices.Compact(slices.Sorted(slices.Values(positions.Groups))))
		done.Restore, done.RestoredAs = &r, slices.Compact(slices.Sorted(slices.Values(append([]string{r.Topic}, e.RestoredAs...))))
		d.changed[e.ID] = &done
		for n, closed := range d.image.TopicByID(r.TopicID).Partitions {
			open := *closed
			open.LeaderEpoch, open.PartitionEpoch = max(replica.RestoredEpoch, r.Epoch, e.Partitions[n].Epoch+1), closed.PartitionEpoch+1
			editor.Add(&metadata.PartitionRecord{Topic: r.TopicID, Partition: open})
		}
		editor.Add(&metadata.ConfigRecord{Resource: metadata.Resource{Type: metadata.TopicResource, Name: r.Topic}, Key: config.Restoring})
		return nil
	})
}

// repeatErasures makes the tombstones of erased keys go from the new topic when they would have gone from the old one.
func (s *Service) repeatErasures(t *loop.Task, image *metadata.Image, e *metadata.TrashEntry) error {
	var all []wire.EraseBefore
	for erasure := range image.FinishedErasures {
		if erasure.Topic != e.TopicID {
			continue
		}
		c, _ := erasure.ForCopy(e.Restore.Topic)
		maps.DeleteFunc(c.Tombstones, func(n int32, offset int64) bool {
			return int(n) >= len(e.Restore.Sources) || offset >= e.Restore.Sources[n].To
		})
		if len(c.Tombstones) > 0 {
			all = append(all, c)
		}
	}
	for _, c := range all {
		state, _ := loop.Await(t, func(done func(wire.Erased, error)) {
			s.RepeatErasure(c, func(state wire.Erased) { done(state, nil) })
		})
		if !state.Recorded && state.Refused != wire.NoTombstone {
			return fmt.Errorf("an erasure cannot be repeated yet: %s", cmp.Or(append(state.Waiting, state.Refused)...))
		}
	}
	return nil
}
