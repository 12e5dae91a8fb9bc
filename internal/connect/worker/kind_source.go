package worker

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// sourceKind copies records from an external system to Kafka. Its offsets are positions in the offsets topic.
type sourceKind struct{}

func (sourceKind) name() string { return "source" }

func (sourceKind) run(ctx context.Context, t *task, config connect.Config, plugin *connect.Plugin) error {
	return t.source(ctx, config, plugin)
}

func (sourceKind) keepsStateDir(map[string]string) bool { return false }

// release aborts the open transactions of tasks.
func (sourceKind) release(ctx context.Context, store *offsetStore, tasks []taskID) {
	if !store.options.ExactlyOnce {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, abortTimeout)
	defer cancel()
	for _, id := range tasks {
		store.abortTransaction(ctx, store.options.transactionalID(id))
	}
}

func (sourceKind) offsets(_ context.Context, _ *offsetStore, c progress) ([]offsetEntry, error) {
	return c.entries(), nil
}

// entries returns the positions that a connector has in the offsets topic. The result is never nil.
func (c progress) entries() []offsetEntry {
	entries := []offsetEntry{}
	for _, key := range slices.Sorted(maps.Keys(c.positions)) {
		if p := c.positions[key]; p.position != nil {
			entries = append(entries, offsetEntry{Partition: p.source, Offset: withoutPrivate(p.position)})
		}
	}
	return entries
}

// lag asks a source that implements connect.Plugin.Lag. It returns the stored entries and, if all is set, those of
// partitions that have no position yet. In each offset, the field "lag" has the current lag, or null if that is unknown.
func (sourceKind) lag(ctx context.Context, store *offsetStore, c progress, stored []offsetEntry, all bool) ([]offsetEntry, *lag) {
	if p := store.options.plugin(c.config); p == nil || p.Lag == nil {
		return stored, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lagTimeout+2*time.Second) // the job's own timeout gives a better message
	defer cancel()
	entries := map[string]offsetEntry{}
	for _, e := range stored {
		e.Offset["lag"] = nil
		entries[canonical(e.Partition)] = e
	}
	result, err := store.do(ctx, lagJobOf(c), nil)
	total, reason := diagnose.Amount{Unknown: err != nil}, errorText(err)
	var delayed int64
	for _, one := range result.Lags {
		amount := diagnose.Amount{N: one.Records, UpTo: one.UpTo, Unknown: one.Unknown != ""}
		e, ok := entries[canonical(one.Source)]
		if !ok {
			e = offsetEntry{Partition: one.Source, Offset: map[string]any{}}
		}
		e.Lag = lagOf(amount, one.Unknown)
		e.Lag.Delayed, delayed = one.Delayed, delayed+one.Delayed
		if e.Offset["lag"] = e.Lag.Records; ok || all {
			entries[canonical(one.Source)] = e
		}
		if total = total.Add(amount); reason == "" {
			reason = one.Unknown
		}
	}
	list := make([]offsetEntry, 0, len(entries))
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		list = append(list, entries[key])
	}
	sum := lagOf(total, reason)
	sum.Delayed = delayed
	return list, sum
}

// lagJobOf returns the job that finds the lag of a source at its stored positions.
func lagJobOf(c progress) job {
	j := job{Kind: lagJob, Task: taskID{Connector: c.name}, Config: c.config, Positions: map[string][]byte{}}
	for key, p := range c.positions {
		if p.position != nil {
			j.Positions[key] = p.value
		}
	}
	return j
}

// prepareChange fences the tasks, and then reads the positions that they have committed. A worker that has not read the stop
// command yet could otherwise still commit positions, and so undo the change.
func (sourceKind) prepareChange(ctx context.Context, store *offsetStore, c progress) error {
	if err := c.checkStopped(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	if err := store.fence(ctx, c.name, c.tasks); err != nil {
		return err
	}
	return store.topics.Sync(ctx)
}

func (sourceKind) changeOffsets(ctx context.Context, store *offsetStore, connector string, entries []offsetEntry) error {
	return store.changePositions(ctx, connector, entries)
}
