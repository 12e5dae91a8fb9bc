package streams

import (
	"bytes"
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/order"
	"github.com/gregorhq/gregor/streams/internal/trim"
)

// Compaction would keep only the last version of each key, so a versioned store cannot leave its changelog to the brokers. Its task
// writes the records that the store still needs to the end of the log again, and then deletes all before them. The same frees a
// changelog of windows that is held up by a row with a time far ahead.
//
// The new records have to be a changelog that Java and earlier releases can restore. These ignore a version that comes after one
// that is a whole history later. So the records keep their order, and the task writes nothing else in between: it pauses.
//
// To keep that pause rare and short, a survey comes first. It reads the log while the task goes on, and keeps the needed records in
// memory as far as they fit. The rewrite follows only if it would halve the log. The next survey waits until the log has grown by
// the size of the store, so the cost for each written record is constant.
//
// Each record of a rewrite says what the store already holds. One that is cut short therefore does no harm.

const (
	// minRewriteRecords is the size below which a changelog is not worth a survey.
	minRewriteRecords = 1000
	// maxSurveyBytes limits the records that a survey keeps. The rewrite reads the others again.
	maxSurveyBytes = 8 << 20
	// surveyTime is the part of a task's turn that a survey may take.
	surveyTime = roundTime / 3
	// longRewriteRecords is the size from which a rewrite is logged, because users may notice the pause.
	longRewriteRecords = 100_000
)

type rewritePhase int

const (
	surveying rewritePhase = iota
	surveyed               // the rewrite begins after the next commit, when the caches are empty
	rewriting
	rewritten // the floor moves with the next commit
	abandoned
)

// logRewrite is the rewrite of one changelog. An instance has one at a time.
type logRewrite struct {
	log   *trimmedLog
	end   *changelogEnd
	phase rewritePhase

	reader  *brokers.RangeReader
	pending []*kgo.Record
	known   trim.RowSet

	to               int64 // where the survey ends
	needed, unneeded int64
	kept             []*kgo.Record
	keptBytes        int
	keptTo           int64 // the offset up to which kept has all needed records

	from            int64 // where the new records begin
	logged, foreign int64 // the counts of the end, if the rewrite is all that gets written
}

func (l *trimmedLog) isWorthSurvey(end int64) bool {
	size := end - l.marks.Floor()
	isHeldUp := l.isVersioned() || l.marks.Stale() >= size/4
	return isHeldUp && size >= minRewriteRecords && end >= *l.surveyAt
}

// beginSurvey reports whether one of the tasks, which have just committed, has begun a survey.
func (tr *changelogTrimmer) beginSurvey(tasks []*runningTask) bool {
	for _, t := range tr.tasks {
		if t.rewrite != nil || tr.isDraining() {
			return false
		}
	}
	for _, t := range tasks {
		for _, end := range t.out.ends {
			l, to := end.trimmed, end.written.Load()
			if l == nil || !l.isWorthSurvey(to) {
				continue
			}
			t.rewrite = &logRewrite{log: l, end: end, to: to, keptTo: to, known: trim.NewRowSet(0)}
			tr.readForRewrite(t, l.marks.Floor(), to)
			return true
		}
	}
	return false
}

// readForRewrite first makes sure that the changelog can be trimmed, or the rewrite would only make it longer.
func (tr *changelogTrimmer) readForRewrite(t *runningTask, from, to int64) {
	changelog := partition{Topic: t.rewrite.log.topic, Number: t.id.Partition}
	mayTrim := func(ctx context.Context) error {
		_, err := tr.brokers.Trim(ctx, map[partition]int64{changelog: 0})
		return err
	}
	if t.rewrite.phase != surveying {
		mayTrim = nil
	}
	t.rewrite.reader = tr.brokers.ReadRange(tr.background, changelog, from, to, mayTrim)
}

// advanceRewrite is called when all that the task has done is committed.
func (tr *changelogTrimmer) advanceRewrite(t *runningTask) {
	w := t.rewrite
	switch {
	case w == nil:
	case tr.isDraining() && w.phase != abandoned:
		t.cancelRewrite()
	case w.phase == abandoned:
		if err := w.reader.Err(); err != nil && !brokers.IsRetriable(err) {
			tr.warnings.Log(cannotTrim, "error", err)
		} else if err != nil {
			tr.warnings.Log("cannot read a changelog to rewrite it, so it keeps growing", "topic", w.log.topic, "error", err)
		}
		t.endRewrite()
	case w.phase == surveyed:
		level := slog.LevelDebug
		if w.needed >= longRewriteRecords {
			level = slog.LevelInfo
		}
		tr.logger.Log(context.Background(), level, "a task pauses to rewrite its changelog", "task", t.id, "topic", w.log.topic,
			"records", w.needed)
		w.phase, w.from, w.logged, w.foreign = rewriting, w.end.written.Load(), w.end.allRecords, w.end.allForeign
		w.pending, w.kept, w.known = w.kept, nil, trim.NewRowSet(w.needed)
		w.log.marks.DropWitnesses()
		tr.readForRewrite(t, w.keptTo, w.from)
	}
}

// finishRewrite moves the floor to the start of a complete rewrite. The brokers have all records of the task.
func (t *runningTask) finishRewrite() {
	w := t.rewrite
	if w == nil || w.phase != rewritten {
		return
	}
	if w.end.allForeign == w.foreign {
		w.log.marks.RaiseFloor(w.from)
	}
	t.endRewrite()
}

// cancelRewrite is for a task that stops. Its next owner begins again at once, or frequent restarts would put off every rewrite.
func (t *runningTask) cancelRewrite() {
	if t.rewrite != nil {
		t.rewrite.reader.Close()
		t.rewrite = nil
	}
}

func (t *runningTask) endRewrite() {
	if w := t.rewrite; w != nil {
		w.reader.Close()
		end := w.to
		if hasWritten := w.from > 0; hasWritten {
			end = w.from + w.needed
		}
		*w.log.surveyAt = end + max(w.needed, minRewriteRecords)
		t.rewrite = nil
	}
}

// continueRewrite is called at the start of the task's turn. It reports whether the task has to pause.
func (t *runningTask) continueRewrite(turn context.Context) (pauses bool, err error) {
	w := t.rewrite
	if w == nil {
		return false, nil
	}
	defer t.recoverError(&err)
	switch w.phase {
	case surveying:
		t.survey(w)
	case rewriting:
		t.writeAgain(turn, w)
	}
	return w.phase == rewriting, nil
}

// next returns the next record of the log. It returns nil if none arrives before stop is closed, or if the phase ends.
func (w *logRewrite) next(stop <-chan struct{}, following rewritePhase) *kgo.Record {
	for len(w.pending) == 0 {
		batch, isOpen := w.reader.Next(stop)
		switch {
		case !isOpen && w.reader.Err() != nil:
			w.phase = abandoned
		case !isOpen:
			w.phase = following
		}
		if len(batch) == 0 {
			return nil
		}
		w.pending = batch
	}
	r := w.pending[0]
	w.pending = w.pending[1:]
	return r
}

func (w *logRewrite) needs(r *kgo.Record) bool {
	timestamp := r.Timestamp.UnixMilli()
	if !w.log.needs(r.Key, r.Value, timestamp) {
		return false
	}
	if !w.log.isVersioned() {
		timestamp = 0 // a window has one row, whatever its records' timestamps
	}
	return w.known.Add(r.Key, timestamp)
}

func (t *runningTask) survey(w *logRewrite) {
	noWait := make(chan struct{})
	close(noWait)
	for start := time.Now(); time.Since(start) < surveyTime; {
		r := w.next(noWait, surveyed)
		if r == nil {
			break
		}
		if !w.needs(r) {
			w.unneeded++
			continue
		}
		w.needed++
		if w.keptBytes >= maxSurveyBytes {
			w.keptTo = min(w.keptTo, r.Offset)
			continue
		}
		// A record shares its memory with its whole batch.
		w.kept = append(w.kept, &kgo.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Timestamp: r.Timestamp})
		w.keptBytes += order.RecordOverhead + len(r.Key) + len(r.Value)
	}
	if w.phase == surveyed && w.unneeded < w.needed {
		w.phase = abandoned
	}
	t.commit = t.commit || w.phase == surveyed
}

func (t *runningTask) writeAgain(turn context.Context, w *logRewrite) {
	if isInterrupted := w.end.allRecords != w.logged; isInterrupted { // a commit has let time pass, and an operator has written
		w.phase = abandoned
		return
	}
	log := changelog{task: t.streamTask, topic: w.log.topic}
	for r := w.next(turn.Done(), rewritten); r != nil; r = w.next(turn.Done(), rewritten) {
		switch timestamp := r.Timestamp.UnixMilli(); {
		case !w.needs(r):
		case w.log.isVersioned():
			log.write(bytes.Clone(r.Key), bytes.Clone(r.Value), timestamp)
		default:
			t.rewrites[log.topic](log, bytes.Clone(r.Key), []int64{timestamp})
		}
		if turn.Err() != nil || t.out.heldBytes > maxHeldBytes {
			break
		}
	}
	w.logged = w.end.allRecords
	t.commit = t.commit || w.phase == rewritten
}
