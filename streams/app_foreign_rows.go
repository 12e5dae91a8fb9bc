package streams

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Without transactions, a row of a task's former owner can reach a changelog late, whatever package lease does. It then
// follows the rows of the present owner, and compaction keeps only the stale one. So no restore can skip it: the owner has to
// write the key again, from its store.
//
// An owner knows up to where it has restored, and the offset of each row that it has written since. All other offsets are
// foreign. It sees them between its acknowledgements at no cost, and asks for the ends of its changelogs to see those after.
//
// A former owner sees the same, with the roles swapped. So the order is: find the offsets, then have a new heartbeat accepted,
// and only then write. A member loses no task without knowing, so it was the owner when it found them. All that precedes the
// commit of the offsets and of the state directory, which therefore never passes a successor's rows.

const (
	// foreignCheckInterval is the least time between two requests for the ends of a task's changelogs.
	foreignCheckInterval = time.Second
	// foreignCheckShare limits those requests to one part in so many of the time, if a broker is slow or silent.
	foreignCheckShare = 20
)

// offsetRange is the offsets [from, to).
type offsetRange struct{ from, to int64 }

// noteOffset notes that the changelog has reached an offset without further rows of this task.
func (e *changelogEnd) noteOffset(offset int64) {
	if written := e.written.Load(); e.isGuarded && offset > written {
		e.foreign = append(e.foreign, offsetRange{written, offset})
		e.allForeign++
		e.written.Store(offset)
	}
}

// guardChangelogs is called before a task's first write. A client without acknowledgements does not learn its offsets.
func (w *writer) guardChangelogs(t *runningTask) {
	if !w.config.AtLeastOnce || w.producer.OptValue(kgo.RequiredAcks) == kgo.NoAck() {
		return
	}
	for _, end := range t.out.ends {
		end.isGuarded = t.rewrites[end.topic] != nil
	}
}

// commitLast is the commit before tasks close, which is their last chance to rewrite a row.
func (s *session) commitLast(ctx context.Context) error {
	for _, t := range s.tasks {
		t.out.foreignCheckDue = time.Time{}
	}
	return s.commit(ctx)
}

// rewriteForeignRows is called when the brokers have all rows of the tasks, and their caches are empty.
func (w *writer) rewriteForeignRows(ctx context.Context, tasks []*runningTask) error {
	w.checkChangelogEnds(ctx, tasks)
	hasForeign := func(e *changelogEnd) bool { return len(e.foreign) > 0 }
	if !slices.ContainsFunc(tasks, func(t *runningTask) bool { return slices.ContainsFunc(t.out.ends, hasForeign) }) {
		return nil
	}
	if err := w.lease.Confirm(ctx); err != nil {
		return err
	}
	for _, t := range tasks {
		for _, end := range t.out.ends {
			if err := w.rewriteKeys(ctx, t, end); err != nil {
				return err
			}
		}
	}
	return w.sendRows(ctx, tasks)
}

func (w *writer) checkChangelogEnds(ctx context.Context, tasks []*runningTask) {
	start := time.Now()
	due := slices.DeleteFunc(slices.Clone(tasks), func(t *runningTask) bool { return start.Before(t.out.foreignCheckDue) })
	changelogs := map[partition]*changelogEnd{}
	for _, t := range due {
		for _, end := range t.out.ends {
			if end.isGuarded {
				changelogs[partition{Topic: end.topic, Number: t.id.Partition}] = end
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, min(w.config.SessionTimeout, lastWriteTimeout)/2)
	defer cancel()
	offsets := map[partition]int64{}
	w.brokers.AddEnds(ctx, offsets, slices.Collect(maps.Keys(changelogs)), false)
	for p, end := range changelogs {
		end.noteOffset(offsets[p])
	}
	next := start.Add(max(foreignCheckInterval, foreignCheckShare*time.Since(start)))
	for _, t := range due {
		t.out.foreignCheckDue = next
	}
}

// rewriteKeys logs the task's own rows for the keys of a changelog's foreign rows.
func (w *writer) rewriteKeys(ctx context.Context, t *runningTask, end *changelogEnd) error {
	if len(end.foreign) == 0 {
		return nil
	}
	times, err := w.readForeignRows(ctx, t, end)
	if err != nil && ctx.Err() == nil {
		w.warnings.Log("cannot read the foreign rows in a changelog: the next commit tries again", "topic", end.topic, "error", err)
	}
	for _, key := range slices.Sorted(maps.Keys(times)) {
		if err := t.Rewrite(end.topic, []byte(key), times[key]); err != nil {
			return err
		}
	}
	if len(times) > 0 {
		w.counts.rewritten += int64(len(times))
		w.logger.Warn("a former owner or another program has written to a changelog: writing those keys again from the store",
			"task", t.id, "topic", end.topic, "keys", len(times))
	}
	return nil
}

// readForeignRows returns the timestamps of each key's foreign rows. After an error, the unread offsets stay noted.
func (w *writer) readForeignRows(ctx context.Context, t *runningTask, end *changelogEnd) (map[string][]int64, error) {
	ctx, cancel := w.lease.Limit(ctx)
	defer cancel()
	times := map[string][]int64{}
	changelog := partition{Topic: end.topic, Number: t.id.Partition}
	err := w.brokers.ReadPartition(ctx, changelog, end.foreign[0].from, func(r *kgo.Record) bool {
		for len(end.foreign) > 0 && r.Offset >= end.foreign[0].to {
			end.foreign = end.foreign[1:]
		}
		if len(end.foreign) == 0 || r.Offset < end.foreign[0].from {
			return len(end.foreign) > 0
		}
		end.foreign[0].from = r.Offset + 1
		times[string(r.Key)] = append(times[string(r.Key)], r.Timestamp.UnixMilli())
		if isErasure := r.Value == nil && r.ProducerID < 0; isErasure { // the broker has written it, and the value must not return
			delete(times, string(r.Key))
		}
		return true
	})
	if err == nil {
		end.foreign = nil
	}
	return times, err
}
