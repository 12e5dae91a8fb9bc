package worker

// A table's topic has each row only once, so retention would delete the rows that do not change. A source therefore creates the topic
// compacted. Compaction waits for as long as retention would have, so no record disappears sooner.

import (
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/tabletopic"
	"github.com/gregorhq/gregor/internal/connect/worker/pipeline"
)

// week is how long tombstones stay, and Kafka's default retention.
const week = 7 * 24 * time.Hour

// compactor decides how a source creates the topics of its tables.
type compactor struct {
	config       connect.Config
	client       *kgo.Client
	pipeline     *pipeline.Pipeline
	host         host.Host
	filter       *debezium.Filter
	hasUniqueKey func(table string) bool // for one from message.key.columns
}

func (w *tableTopics) createCompacted(ctx context.Context, name debezium.TableName, r *connect.SourceRecord, k *kgo.Record) error {
	if name.Table == "" {
		return nil
	}
	c := compactor{config: w.config, client: w.client, pipeline: w.task.pipeline, host: w.collisions.Host, filter: w.losses.trials.filter,
		hasUniqueKey: func(table string) bool { return w.losses.checkKey(ctx, table) == uniqueKey }}
	return c.createCompacted(ctx, name, r, k)
}

// createCompacted creates the topic for a table's record, if it does not exist and will hold the table. It leaves a topic that the
// cluster would not have that way to the usual creation.
func (c compactor) createCompacted(ctx context.Context, name debezium.TableName, r *connect.SourceRecord, k *kgo.Record) error {
	settings, addsCompaction, err := c.settings(ctx, name, r, k)
	if !addsCompaction {
		return err
	}
	err = createTopic(ctx, c.client, k.Topic, settings)
	if errors.Is(err, kerr.InvalidConfig) || errors.Is(err, kerr.PolicyViolation) {
		c.host.Logger.Info("cannot create a table's topic compacted", "topic", k.Topic, "reason", err)
		return nil
	}
	return err
}

// settings returns those for the topic of a table's record.
func (c compactor) settings(
	ctx context.Context, name debezium.TableName, r *connect.SourceRecord, k *kgo.Record,
) (_ newTopic, addsCompaction bool, _ error) {
	settings, cluster := topicSettings(c.config, k.Topic), kadm.NewClient(c.client)
	if !c.holdsTable(name.String(), r, k) {
		return settings, false, nil
	}
	for _, option := range []string{"cleanup.policy", "retention.ms", "retention.bytes", "remote.storage.enable"} {
		if settings.configs[option] != nil {
			return settings, false, nil
		}
	}
	if found, err := cluster.ListTopics(ctx, k.Topic); err != nil {
		return settings, false, &kafkaError{err}
	} else if found.Has(k.Topic) {
		return settings, false, nil
	}
	if c.filter.HasCustomKey(name.String()) && !c.hasUniqueKey(name.String()) {
		return settings, false, nil
	}
	answers, err := cluster.ValidateCreateTopics(ctx, settings.partitions, settings.replication, settings.configs, k.Topic)
	usual := answers[k.Topic]
	if err != nil || kerr.IsRetriable(usual.Err) {
		return settings, false, &kafkaError{fmt.Errorf("create topic %s: %w", k.Topic, errors.Join(err, usual.Err))}
	}
	return settings, usual.Err == nil && addCompaction(settings.configs, usual.Configs), nil
}

// addCompaction completes the configs of a topic, unless its usual ones keep all records.
func addCompaction(configs map[string]*string, usual map[string]kadm.Config) bool {
	retention := usual["retention.ms"]
	lag, err := strconv.ParseInt(retention.MaybeValue(), 10, 64)
	if err != nil { // the worker may not describe configs
		lag = week.Milliseconds()
	}
	if policy := usual["cleanup.policy"]; lag < 0 || lag > math.MaxInt64/2 || policy.MaybeValue() == "compact" {
		return false
	}
	configs["cleanup.policy"] = new("compact")
	for option, value := range map[string]int64{
		"min.compaction.lag.ms": lag, "max.compaction.lag.ms": max(2*lag, 1), "delete.retention.ms": week.Milliseconds(),
	} {
		if configs[option] == nil {
			configs[option] = new(strconv.FormatInt(value, 10))
		}
	}
	return true
}

// holdsTable reports whether a record's topic gets all changes of one table, with the table's keys and with tombstones.
func (c compactor) holdsTable(table string, r *connect.SourceRecord, k *kgo.Record) bool {
	skipped, topic := debezium.Mode(c.config, debezium.SkippedOption), debezium.TopicOf(c.config, table)
	hasAllChanges := (skipped == "" || skipped == "t") && c.config.Bool("tombstones.on.delete") && c.config[debezium.PlaceholderOption] == ""
	isMerged := c.host.Route(topic+"0") == k.Topic || tabletopic.IsShared(c.config, k.Topic)
	key, hasKey := r.Key.(*connect.Struct)
	if !hasAllChanges || isMerged || !hasKey || k.Key == nil || c.host.Route(topic) != k.Topic {
		return false
	}
	event := r.Value.(*connect.Struct)
	deleted := &connect.Struct{Schema: event.Schema, Values: slices.Clone(event.Values)}
	deletion, tombstone := r.Record, r.Record
	deletion.Value = deleted.Set("op", "d").Set("before", event.Get("after")).Set("after", nil)
	tombstone.ValueSchema, tombstone.Value = nil, nil
	return slices.ContainsFunc([]connect.Record{tombstone, deletion}, func(probe connect.Record) bool {
		routed, err := c.pipeline.Route(&probe)
		if err != nil || routed == nil || routed.Value != nil || routed.Topic != k.Topic {
			return false
		}
		return reflect.DeepEqual(routed.Key, r.Key) || len(key.Values) == 1 && reflect.DeepEqual(routed.Key, key.Values[0])
	})
}
