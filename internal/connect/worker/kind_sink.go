package worker

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// sinkKind copies records from Kafka to an external system. Its offsets are those of its consumer group.
type sinkKind struct{}

func (sinkKind) name() string { return "sink" }

func (sinkKind) run(ctx context.Context, t *task, config connect.Config, plugin *connect.Plugin) error {
	return t.sink(ctx, config, plugin)
}

func (sinkKind) keepsStateDir(map[string]string) bool { return false }

func (sinkKind) release(context.Context, *offsetStore, []taskID) {}

// offsets includes the positions of an earlier source with the same name.
func (sinkKind) offsets(ctx context.Context, store *offsetStore, c progress) ([]offsetEntry, error) {
	committed, err := kadm.NewClient(store.client).FetchOffsets(ctx, "connect-"+c.name)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, admin.Explain(err, "")
	}
	entries := c.entries()
	for _, o := range committed.Sorted() {
		partition := map[string]any{"kafka_topic": o.Topic, "kafka_partition": o.Partition}
		entries = append(entries, offsetEntry{Partition: partition, Offset: map[string]any{"kafka_offset": o.At}})
	}
	return entries, nil
}

// lag returns an entry for each partition that a sink reads, and the total lag. If the lag cannot be found, it
// returns the stored entries.
func (sinkKind) lag(ctx context.Context, store *offsetStore, c progress, stored []offsetEntry, all bool) ([]offsetEntry, *lag) {
	if !all {
		return stored, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	config := connect.Config(c.config)
	sink := diagnose.Connector{Topics: config.List("topics"), TopicsRegex: config["topics.regex"]}
	g, err := admin.New(store.client, lagTimeout).Groups.SinkGroup(ctx, c.name, sink.Reads())
	if err != nil {
		return stored, &lag{Error: admin.Explain(err, "").Error()}
	}
	return groupLag(g)
}

// groupLag returns an entry for each partition of a group, and the total.
func groupLag(g admin.Group) ([]offsetEntry, *lag) {
	entries, reason := []offsetEntry{}, ""
	for _, o := range g.Offsets {
		partition := map[string]any{"kafka_topic": o.Topic, "kafka_partition": o.Partition}
		e := offsetEntry{Partition: partition, Lag: lagOf(o.Amount(), o.Error)}
		if o.Committed != nil {
			e.Offset = map[string]any{"kafka_offset": *o.Committed}
		}
		if entries = append(entries, e); reason == "" {
			reason = e.Lag.Error
		}
	}
	return entries, lagOf(g.Amount(), reason)
}

func (sinkKind) prepareChange(_ context.Context, _ *offsetStore, c progress) error {
	return c.checkStopped()
}

func (sinkKind) changeOffsets(ctx context.Context, store *offsetStore, connector string, entries []offsetEntry) error {
	group := "connect-" + connector
	set, remove := kadm.Offsets{}, kadm.TopicsSet{}
	for _, e := range entries {
		topic, isText := e.Partition["kafka_topic"].(string)
		partition, err := number(e.Partition["kafka_partition"])
		if !isText || err != nil {
			return httpapi.Errorf(http.StatusBadRequest, "a sink partition must include kafka_topic and kafka_partition")
		}
		if e.Offset == nil {
			remove.Add(topic, int32(partition))
			continue
		}
		offset, err := number(e.Offset["kafka_offset"])
		if err != nil {
			return httpapi.Errorf(http.StatusBadRequest, "a sink offset must include kafka_offset")
		}
		set.AddOffset(topic, int32(partition), offset, -1)
	}
	cluster := kadm.NewClient(store.client)
	if len(set) > 0 {
		if err := cluster.CommitAllOffsets(ctx, group, set); err != nil {
			return admin.Explain(err, "")
		}
	}
	if len(remove) > 0 {
		removed, err := cluster.DeleteOffsets(ctx, group, remove)
		if err == nil {
			err = removed.Error()
		}
		if err != nil {
			return admin.Explain(err, "")
		}
	}
	return nil
}

// number converts a value to an integer. It returns an error if the value is not a number, or has a fractional part.
func number(value any) (int64, error) {
	switch n := value.(type) {
	case float64:
		if n == float64(int64(n)) {
			return int64(n), nil
		}
	case int32:
		return int64(n), nil
	case int64:
		return n, nil
	}
	return 0, fmt.Errorf("%v is not an integer", value)
}
