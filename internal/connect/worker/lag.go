package worker

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// lagTimeout limits how long a request waits for a connector's lag.
const lagTimeout = 8 * time.Second

// lag is the number of records that a connector has yet to copy, from one partition or from all.
type lag struct {
	Records *int64 `json:"records"` // nil if it is unknown
	UpTo    bool   `json:"up_to"`
	Delayed int64  `json:"delayed,omitempty"` // how many of Records are not due yet
	Error   string `json:"error,omitempty"`   // why it is unknown
}

func lagOf(a diagnose.Amount, reason string) *lag {
	if a.Unknown {
		return &lag{Error: reason}
	}
	return &lag{Records: &a.N, UpTo: a.UpTo}
}

// sinkLag returns an entry for each partition that a sink reads, and the total lag. If the lag cannot be found, it
// returns the stored entries.
func (w *Worker) sinkLag(ctx context.Context, name string, config connect.Config, stored []offsetEntry) ([]offsetEntry, *lag) {
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	sink := diagnose.Connector{Topics: config.List("topics"), TopicsRegex: config["topics.regex"]}
	g, err := admin.New(w.client, lagTimeout).Groups.SinkGroup(ctx, name, sink.Reads())
	if err != nil {
		return stored, &lag{Error: admin.Explain(err, "").Error()}
	}
	entries, reason := []offsetEntry{}, ""
	for _, o := range g.Offsets {
		e := offsetEntry{Partition: map[string]any{"kafka_topic": o.Topic, "kafka_partition": o.Partition}, Lag: lagOf(o.Amount(), o.Error)}
		if o.Committed != nil {
			e.Offset = map[string]any{"kafka_offset": *o.Committed}
		}
		if entries = append(entries, e); reason == "" {
			reason = e.Lag.Error
		}
	}
	return entries, lagOf(g.Amount(), reason)
}

// sourceLag asks a source that implements connect.Plugin.Lag. It returns the stored entries and, if all is set, those of
// partitions that have no position yet. In each offset, the field "lag" has the current lag, or null if that is unknown.
func (w *Worker) sourceLag(ctx context.Context, j job, stored []offsetEntry, all bool) ([]offsetEntry, *lag) {
	ctx, cancel := context.WithTimeout(ctx, lagTimeout+2*time.Second) // the job's own timeout gives a better message
	defer cancel()
	entries := map[string]offsetEntry{}
	for _, e := range stored {
		e.Offset["lag"] = nil
		entries[canonical(e.Partition)] = e
	}
	result, err := w.do(ctx, j, nil)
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

// measure runs a job of lagJob.
func (o *Options) measure(ctx context.Context, j job) ([]connect.Lag, error) {
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	ctx, config, plugin, err := o.resolve(ctx, j.Config)
	if err != nil {
		return nil, err
	}
	return plugin.Lag(ctx, config, func(source map[string]any) (position map[string]any) {
		if stored := j.Positions[canonical(source)]; stored != nil {
			_ = parseNumbers(stored, &position) // the worker keeps only valid positions
		}
		return position
	})
}
