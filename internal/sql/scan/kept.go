package scan

// A dashboard reads the same table every few seconds, and a scan costs by all the records that compaction has left. So with
// Options.Shared, each viewer's last record of each key stays in memory, undecoded, and a statement reads only what has come since.
//
// No consumer follows the topic: it would not know when it is up to date, and would need a client while its user has no session.
// Instead, each statement needs a round that began after it arrived. A round is one committed fetch from each leader, with the client of
// the statement that runs it. Statements that arrive during a round share the next one. The answers prove all that the table rests on:
//
//   - The user may still read the topic, and it still has its id.
//   - Each leader still has the epoch that it had before the load. So no log has been cut back, and no follower has answered. A new
//     leader's high watermark can lag, but the load has read up to the ends from ListOffsets, which waits for that (KIP-207).
//   - No log has lost its start.
//   - No offset since the last round is empty. Otherwise, the cleaner may have removed a tombstone that the table has not read.
//   - There is no further partition, because the fetch also asks for the next number.
//
// After any other answer, the table is loaded anew. An erasure needs nothing else, since it writes a tombstone. That can lie behind an
// open transaction, however. So a statement waits until the table has reached the high watermarks of its first round, and scans the topic
// if that takes too long.
//
// The last record of a key must be all that matters for its row. That is not so for a declared key, a history, a key in two partitions or
// encodings, an update that lacks a value, or a truncation. current.go has the rules for those, so such a table is scanned.

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/kit/direct"
	"github.com/gregorhq/gregor/internal/service/kit/transfer"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

const (
	// roundBytes limits a leader's answer. A table that is further behind reads on like a scan.
	roundBytes = 256 << 10
	// maxRoundWait is how long a leader may be silent before the table asks who leads now.
	maxRoundWait = 5 * time.Second
	// maxKeptAge makes a table forget its deleted keys, as compaction does.
	maxKeptAge = 24 * time.Hour
	// A table that cannot be kept is tried again after leastRefusal, or after refusalFactor times as long as the attempt has taken.
	leastRefusal, refusalFactor = time.Minute, 100
)

var (
	// errNotKept means that a table is too large, or needs more than the last record of each key.
	errNotKept = errors.New("the table cannot be kept in memory")
	// errOutdated means that a round has failed to prove that a table continues its topic.
	errOutdated = errors.New("the table must be loaded anew")
)

// keptTable is what one viewer has read of a topic.
type keptTable struct {
	key keptKey
	tenancy
	isLoaded atomic.Bool
	rounds   atomic.Int64 // how many have begun

	advancing    gate         // guards the rest
	records      *keptRecords // nil unless it is loaded
	refusedUntil time.Time
	topic        admin.Topic
	ranges       []admin.Range // that it has read. The slice is replaced, and never changed.
	highs        []int64       // the high watermarks of the last round
	lastRound    int64         // its number, or 0 if it has failed
	loadedAt     time.Time
}

// keptState is a kept table at the end of a round.
type keptState struct {
	*keptView
	topic  admin.Topic
	ranges []admin.Range
	highs  []int64
}

// reaches takes an offset for each partition.
func reaches(ranges []admin.Range, ends []int64) bool {
	return slices.EqualFunc(ranges, ends, func(r admin.Range, end int64) bool { return r.To >= end })
}

func (t *keptTable) drop() {
	if t.records != nil {
		t.records.release()
	}
	t.records = nil
	t.isLoaded.Store(false)
}

// current returns the state after a round that began after the call. The caller must release it. If it is nil, the
// topic must be scanned.
func (t *keptTable) current(ctx context.Context, r *run, s *plan.Source) (*keptState, error) {
	arrived := t.rounds.Load()
	if err := t.advancing.enter(ctx); err != nil {
		return nil, err
	}
	defer t.advancing.leave()
	if t.records != nil && time.Since(t.loadedAt) > maxKeptAge {
		t.drop()
	}
	if t.records == nil || t.lastRound <= arrived {
		if err := t.refresh(ctx, r, s); err != nil || t.records == nil {
			return nil, err
		}
	}
	return &keptState{t.records.view(), t.topic, t.ranges, t.highs}, nil
}

// refresh advances or loads the table. Without an error, it may still have no records.
func (t *keptTable) refresh(ctx context.Context, r *run, s *plan.Source) (err error) {
	began := time.Now()
	if began.Before(t.refusedUntil) {
		return nil
	}
	f := &feeder{table: t, run: r, source: &plan.Source{Table: s.Table, Syntax: s.Syntax}}
	if t.records != nil {
		err = f.round(ctx)
	}
	if t.records == nil || errors.Is(err, errOutdated) {
		t.drop()
		err = f.load(ctx)
	}
	if err == nil || ctx.Err() != nil && t.isLoaded.Load() { // the next round repeats the records of a canceled one
		return err
	}
	t.drop()
	switch {
	case errors.Is(err, errNotKept):
		t.refusedUntil = time.Now().Add(max(leastRefusal, refusalFactor*time.Since(began)))
		return nil
	case errors.Is(err, errOutdated):
		return nil
	}
	return err
}

// feeder advances a table for one statement.
type feeder struct {
	table  *keptTable
	run    *run
	source *plan.Source // it uses no columns

	putting sync.Mutex // guards the table's records
}

func (f *feeder) load(ctx context.Context) (err error) {
	t, began := f.table, time.Now()
	if t.topic, err = f.run.topicOf(ctx, f.source); err != nil {
		return err
	}
	ranges, err := f.run.cluster.Ranges(ctx, t.topic, admin.Position{Kind: admin.Earliest}, true)
	if err != nil {
		return err
	}
	t.records, t.loadedAt = newKeptRecords(f.run.Shared), began
	of := &reading{source: f.source, topic: t.topic, ranges: ranges, isOrdered: true}
	if err := f.run.tableRecords(ctx, of, f.put); err != nil {
		return err
	}
	t.ranges = of.ranges
	if err := f.round(ctx); err != nil {
		return err
	}
	t.isLoaded.Store(true)
	return nil
}

func (f *feeder) round(ctx context.Context) error {
	t := f.table
	number := t.rounds.Add(1)
	t.lastRound = 0
	answers, err := f.fetch(ctx)
	if err != nil {
		return err
	}
	ranges, highs := slices.Clone(t.ranges), make([]int64, len(answers))
	var behind []int
	for i, answer := range answers {
		if highs[i] = answer.HighWatermark; answer.LastStableOffset > ranges[i].To {
			ranges[i].To, behind = answer.LastStableOffset, append(behind, i)
		}
	}
	err = f.run.parallel(ctx, f.source, len(behind), func(w *worker, job int) error {
		i := behind[job]
		return f.readOn(w, answers[i], t.ranges[i].To, ranges[i].To)
	})
	if err == nil {
		t.ranges, t.highs, t.lastRound = ranges, highs, number
	}
	return err
}

// fetch returns an answer for each partition, or errOutdated.
func (f *feeder) fetch(ctx context.Context) ([]direct.Fetched, error) {
	t, client := f.table, f.run.cluster.Client
	byLeader := map[int32][]direct.Want{}
	for i, p := range t.topic.Partitions {
		at := direct.Partition{Topic: t.topic.Name, TopicID: browse.TopicID(t.topic), Number: p.Partition, Leader: p.Leader}
		byLeader[p.Leader] = append(byLeader[p.Leader], direct.Want{Partition: at, Offset: t.ranges[i].To, MaxBytes: roundBytes,
			Epoch: &t.topic.Partitions[i].LeaderEpoch})
	}
	limited, cancel := transfer.WithTimeout(ctx, client, min(f.run.cluster.Timeout, maxRoundWait))
	defer cancel()
	all := make([]direct.Fetched, len(t.ranges))
	ask := func(wants []direct.Want) error {
		further := direct.Want{Partition: wants[0].Partition}
		further.Number = int32(len(all))
		answers, err := direct.FetchCommitted(limited, client, append(wants, further), roundBytes)
		if err != nil || len(answers) <= len(wants) || answers[len(wants)].ErrorCode != kerr.UnknownTopicOrPartition.Code {
			return cmp.Or(ctx.Err(), errOutdated)
		}
		for i, want := range wants {
			if answers[i].ErrorCode != 0 || answers[i].LogStartOffset != t.ranges[want.Number].From {
				return errOutdated
			}
			all[want.Number] = answers[i]
		}
		return nil
	}
	var leaders errgroup.Group
	for _, wants := range byLeader { // any order
		if len(byLeader) == 1 {
			return all, ask(wants)
		}
		leaders.Go(func() error { return ask(wants) })
	}
	return all, leaders.Wait()
}

// readOn puts the records of a partition between two offsets. The answer of the round has the first ones.
func (f *feeder) readOn(w *worker, answer direct.Fetched, from, to int64) (err error) {
	source, visit, next := f.run.newSource(&reading{topic: f.table.topic}), w.visitor(f.put), from
	if len(answer.RecordBatches) > 0 {
		next, err = source.Visit(w.ctx, answer, from, to, visit)
	}
	if err == nil {
		err = source.Scan(w.ctx, answer.Partition, next, to, visit)
	}
	if err == nil && source.Found < to-from {
		return errOutdated
	}
	return err
}

// put takes the records of each partition in order.
func (f *feeder) put(w *worker, record *tables.Record) (err error) {
	if record.Key == nil || record.MayLackValues() {
		return errNotKept
	}
	if event, err := w.decoder.Decode(w.ctx, record, nil); event == tables.Nothing || err != nil && !isMisfit(err) {
		return cmp.Or(w.ctx.Err(), errNotKept)
	}
	if w.key, err = w.decoder.AppendIdentity(w.ctx, w.key[:0], record.Key); err != nil {
		return cmp.Or(w.ctx.Err(), errNotKept)
	}
	f.putting.Lock()
	defer f.putting.Unlock()
	if err := f.table.records.put(w.key, record); err != nil {
		return err
	}
	f.table.records, err = f.table.records.settle()
	return err
}
