package streams

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/deploy"
	"github.com/gregorhq/gregor/streams/internal/trim"
)

// Windows, sessions and old versions expire by event time. Java leaves their changelogs to the brokers, with a retention or a
// compaction lag. But brokers compare timestamps with the wall clock. They delete the open windows of a backfill at once, and
// those of any application that stops for long enough. No setting helps, because the clock goes on while event time stands still.
//
// So these changelogs have no retention, and each task deletes the start of its own partitions, as with repartition topics. It
// keeps a few marks that say how late the rows before an offset are (package trim). Once a commit has made the expiry of those
// rows final, the offset is the changelog's floor, and the records before it go. That costs no read.
//
// A row that outlives its neighbors holds up the floor. That is the rule in a versioned store, whose rows last until they are
// superseded. The task then writes the needed rows again (app_trim_rewrite.go).

// trimmedLog is a changelog that its task trims.
type trimmedLog struct {
	rowLifetime
	topic string
	marks trim.Marks       // the producer adds to them, so others use them only after a flush
	saved *trim.SavedMarks // nil for a store in memory
	proof trim.Proof

	committedFloor int64
	trimmedTo      atomic.Int64
	surveyAt       *int64 // the offset from which the changelog may be worth a rewrite
}

// openTrimmedLogs is called before the task reads its changelogs, with its inputs at their commits.
func (t *runningTask) openTrimmedLogs() {
	if t.trimmed != nil {
		return
	}
	t.trimmed = map[string]*trimmedLog{}
	for topic, lifetime := range t.lifetimes {
		l := &trimmedLog{rowLifetime: lifetime, topic: topic, marks: trim.NewMarks(lifetime.expiry.Retention)}
		l.surveyAt = t.numberOf(t.topology.stores[l.store], "trim survey", 0)
		t.trimmed[topic] = l
		if !t.inDatabase[topic] {
			continue
		}
		l.saved = trim.OpenSavedMarks(t.db, l.store)
		l.saved.Load(&l.marks)
		if offset, hasRows := t.savedOffset(topic); hasRows && offset != l.saved.AsOf() && !l.isVersioned() {
			l.marks.NoteUnseen(max(l.observed(), t.streamTime))
		}
	}
}

// note adds a record that was restored or written. l may be nil.
func (l *trimmedLog) note(r *kgo.Record) {
	if l != nil {
		l.marks.Note(r.Offset, l.timeOf(r.Key), r.Key, r.Value != nil)
	}
}

// skip is called if a changelog starts beyond the next record that its store needs to read. It reports whether the store can go on
// from there. Expired windows do no harm, but a versioned store would keep the keys whose tombstones it has missed.
func (l *trimmedLog) skip(start int64, hasRows bool) (ok bool) {
	if l == nil || l.isVersioned() && hasRows {
		return !hasRows
	}
	l.marks.RaiseFloor(start)
	l.marks.DropWitnesses()
	return true
}

// saveMarks adds the marks to the next commit of the task's database.
func (t *runningTask) saveMarks(offsets map[string]int64) {
	for topic, l := range t.trimmed {
		if offset, isSaved := offsets[topic]; isSaved && l.saved != nil {
			l.saved.Save(&l.marks, offset)
		}
	}
}

// expireChangelogs moves the floors for a commit. The brokers have all records of the task.
func (t *runningTask) expireChangelogs() {
	t.finishRewrite()
	for _, l := range t.trimmed {
		l.marks.Expire(l.expiredBefore())
		l.proof.Set(l.marks.Floor(), l.marks.Witness(l.expiredBefore()), t.streamTime)
	}
}

const (
	// idleTrimInterval applies if Config.RepartitionPurgeInterval is negative. Changelogs have to be trimmed anyway.
	idleTrimInterval = 5 * time.Minute
	// trimTimeout also limits how long a trim delays a stop.
	trimTimeout = 5 * time.Second
	// trimPatience is how long trims may fail with retriable errors without a warning.
	trimPatience = 10 * time.Minute
)

// changelogTrimmer deletes records in the background, because brokers wait for all replicas to do so.
type changelogTrimmer struct {
	*instance
	tasks      taskSet
	background *sync.WaitGroup // has the deletions and the readers of rewrites
	isDraining func() bool     // the session is about to end

	dueAt        time.Time
	isBusy       atomic.Bool
	failingSince time.Time // only the goroutine that has set isBusy uses it
}

// trimChangelogs is called when all that the given tasks have done is committed.
func (tr *changelogTrimmer) trimChangelogs(committed []*runningTask) {
	for _, t := range committed {
		for _, l := range t.trimmed {
			l.committedFloor = l.marks.Floor()
		}
		tr.advanceRewrite(t)
	}
	now, interval := time.Now(), tr.config.RepartitionPurgeInterval
	if interval < 0 {
		interval = idleTrimInterval
		if tr.dueAt.IsZero() {
			tr.dueAt = now.Add(interval)
		}
	}
	if now.Before(tr.dueAt) || tr.isBusy.Load() {
		return
	}
	logs, floors := map[partition]*trimmedLog{}, map[partition]int64{}
	for _, t := range tr.tasks {
		for topic, l := range t.trimmed {
			if p := (partition{Topic: topic, Number: t.id.Partition}); l.committedFloor > l.trimmedTo.Load() {
				logs[p], floors[p] = l, l.committedFloor
			}
		}
	}
	if surveys := tr.beginSurvey(committed); surveys || len(floors) > 0 {
		tr.dueAt = now.Add(interval)
	}
	if len(floors) > 0 {
		tr.isBusy.Store(true)
		tr.background.Go(func() { tr.deleteUpTo(floors, logs) })
	}
}

func (tr *changelogTrimmer) deleteUpTo(floors map[partition]int64, logs map[partition]*trimmedLog) {
	defer tr.isBusy.Store(false)
	ctx, cancel := context.WithTimeout(context.Background(), trimTimeout)
	defer cancel()
	done, err := tr.brokers.Trim(ctx, floors)
	for _, p := range done {
		logs[p].trimmedTo.Store(floors[p])
	}
	if err == nil {
		tr.failingSince = time.Time{}
		return
	}
	if tr.failingSince.IsZero() {
		tr.failingSince = time.Now()
	}
	if !brokers.IsRetriable(err) || time.Since(tr.failingSince) > trimPatience {
		tr.warnings.Log(cannotTrim, "error", err)
	}
}

const cannotTrim = "cannot delete expired rows, so a changelog keeps growing: the application needs Delete on the topic, " +
	"whose cleanup.policy must include delete"

// dropProofs makes room for the times of the operators. It reports whether there were any proofs.
func (t *runningTask) dropProofs() (dropped bool) {
	for _, l := range t.trimmed {
		maps.DeleteFunc(t.times, func(_ string, at *int64) bool { return at == l.proof.Floor || at == l.proof.Witness })
		dropped = dropped || l.proof.Floor != nil
		l.proof = trim.Proof{}
	}
	return dropped
}

// verifyRows returns a [*StateError] if a restored store is sure to lack rows.
func (r *restorer) verifyRows(ctx context.Context, t *runningTask) error {
	for _, topic := range t.Changelogs() {
		l := t.trimmed[topic]
		if l == nil {
			continue
		}
		l.proof.Floor, _ = t.operatorTime(streamcommit.FloorName(l.store), 0)
		l.proof.Witness, _ = t.operatorTime(l.store+"/witness", trim.NoWitness)
		changelog := partition{Topic: topic, Number: t.id.Partition}
		isLost, err := r.hasLostWitness(ctx, changelog, l, t.streamTime)
		if err != nil {
			return err
		} else if !isLost {
			continue
		}
		loss := deploy.Change{Name: l.store,
			Difference: fmt.Sprintf("rows that the store still needs were deleted from partition %d of its changelog %s", changelog.Number, topic),
			Remedy:     "restore the topic from a backup, and keep its retention.ms at -1"}
		if err := refuse(r.config.ApplicationID, []deploy.Change{loss}, r.config.AllowStateChanges); err != nil {
			return err
		}
		r.brokers.Warnings.Logger.Warn("the application allows a change of its state", "name", loss.Name, "difference", loss.Difference,
			"remedy", "remove it from Config.AllowStateChanges after this deploy")
	}
	return nil
}

func (r *restorer) hasLostWitness(ctx context.Context, changelog partition, l *trimmedLog, streamTime int64) (bool, error) {
	floor, witness, ok := l.proof.Get(streamTime)
	hasSkipped := l.marks.Floor() > floor // otherwise, the store has read the records before they were deleted
	if !ok || !hasSkipped {
		return false, nil
	}
	starts, _, err := r.changelogOffsets(ctx, []string{changelog.Topic}, changelog.Number)
	if err != nil || starts[changelog.Topic] <= floor {
		return false, err
	}
	isFound := false
	err = r.brokers.ReadPartition(ctx, changelog, 0, func(record *kgo.Record) bool {
		isFound = trim.HashOfKey(record.Key) == witness
		return !isFound
	})
	return !isFound, err
}
