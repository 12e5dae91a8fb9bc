package continuous

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Ranges returns a source's topic, and the offsets of its committed records.
func Ranges(ctx context.Context, cluster *tables.Cluster, s *plan.Source) (admin.Topic, []admin.Range, error) {
	topic, err := cluster.Topic(ctx, syntax.Name{Span: s.Syntax.Table.Span, Text: s.Table.Name})
	if err != nil {
		return topic, nil, err
	}
	ranges, err := cluster.Ranges(ctx, topic, admin.Position{Kind: admin.Earliest}, true)
	return topic, ranges, err
}

// examine refuses what the records of an input show to be wrong already. It returns the input and its offsets.
func (c *Completion) examine(ctx context.Context, s *plan.Source) (admin.Topic, []admin.Range, error) {
	topic, ranges, err := Ranges(ctx, c.Cluster, s)
	if _, isMissing := errors.AsType[*syntax.Error](err); isMissing && c.IsTrial {
		return topic, nil, nil
	} else if err != nil {
		return topic, nil, err
	}
	if err := scan.CheckStart(ctx, c.Cluster, s, topic, ranges); err != nil {
		return topic, nil, err
	}
	sample, err := c.Cluster.Sample(ctx, topic)
	if err != nil {
		return topic, nil, err
	}
	return topic, ranges, cmp.Or(c.checkKeys(ctx, s, sample), c.checkOrder(ctx, s, sample))
}

func (c *Completion) checkKeys(ctx context.Context, s *plan.Source, sample []tables.Record) error {
	p, key := c.plan, c.plan.KeyOf(s)
	needsKeys := p.Changes == tree.Retracts && s.Table.Read == tables.CurrentRows && s.PrimaryKey == nil && !s.HasNoKey()
	if key == nil && !needsKeys || p.Settings.SkipsMisfits {
		return nil
	}
	env := &expr.Env{Row: make([]value.Value, p.Slots), Zone: p.Settings.Zone}
	decoder := tables.NewDecoder(s.Table, s.Uses, false, c.Cluster.Schemas, env.Zone)
	var keys *KeyReader
	if key != nil {
		keys = key.NewReader(p.Slots, c.Cluster.Schemas, env.Zone)
	}
	for _, r := range sample {
		env.NextRow()
		event, err := decoder.Decode(ctx, &r, env.Row)
		if err != nil || event == tables.Nothing || s.Compute(env) != nil {
			continue // the task reports that, with the remedies for any record
		}
		if needsKeys && r.Key == nil {
			return syntax.Errorf(s.Syntax.Span, "%s has records without a key, so it is unknown which rows they replace", s.Table.Name).
				Try("if a column identifies the rows, start with CREATE TEMPORARY TABLE %s (PRIMARY KEY (id));", tables.QuoteTopic(s.Table.Name))
		} else if keys == nil {
			continue
		}
		if _, err := keys.Read(ctx, &r, event, env); err != nil {
			return syntax.Errorf(s.Syntax.Span, "offset %d of %s/%d: %v", r.Offset, s.Table.Name, r.Partition, err)
		}
	}
	return nil
}

// KeyOf returns the key by which the query knows a source's rows, or nil.
func (p *Plan) KeyOf(s *plan.Source) *Key {
	if i := slices.IndexFunc(p.Lookups, func(l *Lookup) bool { return l.Source == s }); i >= 0 {
		return p.Lookups[i].Key
	}
	for _, o := range p.Operators {
		if o.TableKey != nil && o.TableKey.Source == s {
			return o.TableKey
		}
	}
	if s == p.Sources[0] {
		return p.RowKey
	}
	return nil
}

// checkOrder refuses a temporal join for which versions that exist already would be too old.
func (c *Completion) checkOrder(ctx context.Context, s *plan.Source, sample []tables.Record) error {
	lookup := slices.IndexFunc(c.plan.Lookups, func(l *Lookup) bool { return l.Source == s && l.IsTemporal() })
	if lookup < 0 {
		return nil
	}
	allowed := c.plan.Lookups[lookup].History
	times := c.plan.NewTimeReader(s, c.Cluster.Schemas)
	now := time.Now()
	var latest, disorder int64
	for i, r := range sample {
		if i > 0 && (r.Partition != sample[i-1].Partition || r.Offset < sample[i-1].Offset) {
			latest = 0
		}
		if ms, hasTime, _ := times.Read(ctx, &r, now); hasTime && ms <= c.plan.ClockAt(now.UnixMilli()) { // the task reports the others
			latest, disorder = max(latest, ms), max(disorder, latest-ms)
		}
	}
	if behind := time.Duration(disorder) * time.Millisecond; behind > allowed {
		return syntax.Errorf(s.Syntax.Span, "records of %s are up to %v out of order, but the query allows %v", s.Table.Name, behind, allowed).
			Try("to allow more, %s", AllowLateness(s, behind))
	}
	return nil
}

// checkWritable takes a topic that may be "".
func (c *Completion) checkWritable(topic string) error {
	owner, _ := wire.QueryApplicationOf(topic)
	isInternal := kafka.IsInternal(topic) || strings.HasPrefix(topic, "_") || slices.Contains(c.StateTopics, topic)
	if isInternal || owner != "" || strings.HasSuffix(topic, "-changelog") || strings.HasSuffix(topic, "-repartition") {
		return refuse("%s has the name of an internal topic; write to another one", topic)
	}
	return nil
}

// checkOutput returns the format of a query that begins.
func (c *Completion) checkOutput(ctx context.Context) (format string, err error) {
	p, o := c.plan, &c.plan.Output
	if err := c.checkWritable(o.Topic); err != nil {
		return "", err
	}
	format = c.usualFormat()
	topics, err := c.Cluster.Admin().Topics(ctx, o.Topic)
	if _, isMissing := errors.AsType[*admin.NotFoundError](err); isMissing || errors.Is(err, kerr.InvalidTopicException) {
		c.isOutputNew = true
		return format, nil
	} else if err != nil {
		return "", err
	}
	ranges, err := c.Cluster.Ranges(ctx, topics[0], admin.Position{Kind: admin.Earliest}, false)
	if err != nil {
		return "", err
	}
	writer := slices.IndexFunc(c.Others, func(other map[string]string) bool { return other[wire.QueryOutputOption] == o.Topic })
	switch isOwn := c.Stored[wire.QueryOutputOption] == o.Topic; {
	case p.Create.IsInsert || isOwn:
	case writer >= 0 && o.IsUpdating:
		return "", refuse("the query %s writes to %s already; choose another name", c.Others[writer]["name"], o.Topic)
	case browse.Length(ranges) > 0 && o.IsUpdating:
		return "", refuse(`the topic %s has records, which would stay among the new rows; choose another name, or run "gregor topic delete %[1]s" first`, o.Topic)
	case writer >= 0:
		return "", refuse("the query %s writes to %s already; to add to that topic, use INSERT INTO", c.Others[writer]["name"], o.Topic)
	case browse.Length(ranges) > 0:
		return "", refuse(`the topic %s has records; to add to them, use INSERT INTO, or else run "gregor topic delete %[1]s" first`, o.Topic)
	}
	existing, err := c.Cluster.Table(ctx, syntax.Name{Text: o.Topic})
	if err == nil {
		err = existing.CheckSample()
	}
	if err != nil {
		return "", err
	}
	if writer >= 0 && existing.SchemaFormat == "" && o.Format == "" {
		format = c.Others[writer][FormatOption]
	}
	hasRecords := browse.Length(ranges) > 0
	c.outputHasRecords = hasRecords
	if mayFollow := p.Create.IsInsert && o.Format == ""; mayFollow && !hasRecords && writer < 0 {
		if existing.SchemaFormat, err = c.registeredFormat(ctx, o.Topic); err != nil {
			return "", err
		}
	}
	return c.suit(existing, format, hasRecords)
}

// registeredFormat returns the format of the latest schema for a topic's values, or "" if there is none.
func (c *Completion) registeredFormat(ctx context.Context, topic string) (schema.Format, error) {
	if c.subjects == nil {
		return "", nil
	}
	found, err := c.subjects.Client.SchemaByVersion(ctx, valueSubject(topic), latestVersion)
	if hasStatus(err, http.StatusNotFound) {
		return "", nil
	} else if err != nil {
		return "", fmt.Errorf("look for a schema of %s: %w", topic, err)
	}
	return schema.Format(found.Type.String()), nil
}

// suit returns the format for an output that exists.
func (c *Completion) suit(existing *tables.Table, format string, hasRecords bool) (string, error) {
	o, isCompacted := &c.plan.Output, existing.Read == tables.CurrentRows
	switch {
	case existing.IsEnvelope:
		return "", refuse("%s has change events, among which plain rows would not fit; write to another topic", o.Topic)
	case o.IsUpdating && !isCompacted && c.plan.FinalRemedy() != "":
		return "", refuse("a window without a WATERMARK corrects its results, but %s is not compacted; write to a new topic, or %s",
			o.Topic, c.plan.FinalRemedy())
	case o.IsUpdating && !isCompacted && o.Sink == nil: // Flink writes to any topic, and the status warns of this one
		return "", refuse("each result replaces an earlier one, but %s is not compacted, so its readers would see them all; write to a new topic", o.Topic)
	case !o.IsUpdating && isCompacted && !o.HasOwnKey:
		return "", refuse("%s is compacted, so it would keep only one result for each key; if you want that, choose the key with WITH ('key' = 'column')", o.Topic)
	case o.Format != "" || !c.plan.Create.IsInsert:
		return format, nil
	case existing.SchemaFormat != "":
		return followPrefix + string(existing.SchemaFormat), nil
	case !hasRecords:
		return format, nil
	}
	return JSON, nil
}

// CreateTopics creates the output and the topic for dead letters, unless they exist.
func (p *Plan) CreateTopics(ctx context.Context, cluster *tables.Cluster, isTrial bool) error {
	topic, _, err := Ranges(ctx, cluster, p.Sources[0])
	if _, isMissing := errors.AsType[*syntax.Error](err); isMissing && isTrial {
		return nil
	} else if err != nil {
		return err
	}
	configs, err := p.outputConfigs(ctx, cluster, topic)
	if err != nil {
		return err
	}
	wanted := []admin.NewTopic{{Name: p.Output.Topic, Partitions: int32(cmp.Or(p.Output.Partitions, len(topic.Partitions))), Configs: configs}}
	if name := p.Settings.DeadLetterTopic; name != "" { // its records have their own timestamps, which can be of any age
		wanted = append(wanted, admin.NewTopic{Name: name, Partitions: 1, Configs: map[string]*string{"message.timestamp.type": new("LogAppendTime")}})
	}
	for _, t := range wanted {
		if _, err := cluster.Admin().Topics(ctx, t.Name); err == nil {
			continue
		}
		t.Replication, t.DryRun = -1, isTrial
		if _, err := cluster.Admin().CreateTopic(ctx, t); kerr.IsRetriable(err) {
			return fmt.Errorf("create the topic %s: %w", t.Name, err)
		} else if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return refuse("cannot create the topic %s: %v", t.Name, err)
		}
	}
	return nil
}

// outputConfigs copies the input's retention, if one is set. The query lengthens it if its results are older than their inputs.
func (p *Plan) outputConfigs(ctx context.Context, cluster *tables.Cluster, input admin.Topic) (map[string]*string, error) {
	configs := map[string]*string{"cleanup.policy": new("compact")}
	if p.Output.Expires || !p.Output.IsUpdating && !p.Output.HasPrimaryKey {
		inputs, err := cluster.Configs(ctx, input.Name)
		if err != nil {
			return nil, err
		}
		isDefault, err := cluster.HasDefaultRetention(ctx, input.Name)
		if err != nil {
			return nil, err
		}
		configs = map[string]*string{"cleanup.policy": new("delete")}
		if !isDefault {
			configs["retention.ms"] = new(inputs["retention.ms"])
		}
		if p.Output.Expires {
			configs["cleanup.policy"] = new("compact,delete")
			setSegmentAge(configs, cmp.Or(p.Output.Configs["retention.ms"], inputs["retention.ms"]))
		}
	}
	for key, text := range p.Output.Configs { // any order
		configs[key] = &text
	}
	return configs, nil
}

// setSegmentAge makes rows leave soon after their retention, since their windows keep their state until then.
func setSegmentAge(configs map[string]*string, retention string) {
	const segments = 8
	if ms, _ := strconv.ParseInt(retention, 10, 64); ms > 0 {
		configs["segment.ms"] = new(strconv.FormatInt(max(ms/segments, time.Minute.Milliseconds()), 10))
	}
}

// noteRetention sets RetentionOption. It must precede the creation of the output.
func (c *Completion) noteRetention(ctx context.Context) error {
	p := c.plan
	if _, isChosen := p.Output.Configs["retention.ms"]; isChosen { // so the query never lengthens it
		return nil
	}
	_, err := c.Cluster.Admin().Topics(ctx, p.Output.Topic)
	if _, isMissing := errors.AsType[*admin.NotFoundError](err); !isMissing || c.IsTrial {
		if c.Stored[wire.QueryOutputOption] == p.Output.Topic {
			c.config[RetentionOption] = c.Stored[RetentionOption]
		}
		return nil
	}
	configs, err := p.outputConfigs(ctx, c.Cluster, admin.Topic{Name: p.Sources[0].Table.Name})
	if retention := configs["retention.ms"]; retention != nil {
		c.config[RetentionOption] = *retention
	}
	return err
}
