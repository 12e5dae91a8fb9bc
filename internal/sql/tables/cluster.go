package tables

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// The limits of a sample. It has equal parts from both ends of its partitions.
const (
	sampleRecords    = 10_000
	sampleBytes      = 8 << 20
	samplePartitions = 64
	sampleReaders    = 4
)

// Cluster is the Catalog of a Kafka cluster. It sees what its client may see.
type Cluster struct {
	Client  *kgo.Client
	Timeout time.Duration  // of each request, with its retries
	Schemas browse.Schemas // nil without a registry; it must be safe for concurrent use
	Masks   []browse.MaskRule
	// Expected returns the table that a continuous query writes to a topic, or nil. It may be nil itself.
	Expected func(ctx context.Context, topic string) *Table
	// ViewColumns returns the names of a view's columns, and of those that it has lost in rebuilds. It may be nil.
	ViewColumns func(ctx context.Context, topic string) (present, dropped []string)
	// Example returns what a source writes to a topic. It is asked only if that has no records, and may be nil.
	Example func(ctx context.Context, topic string) wire.Example
	// Planned has the topics that are about to change, by name.
	Planned map[string]PlannedTopic
	// Recent spares a statement the sample that the same Viewer has just taken. It may be nil.
	Recent *Recent
	Viewer string
	// Stamp returns a text that changes when a recent table of a topic may no longer be used. It may be nil.
	Stamp func(ctx context.Context, topic string) string
	// KeepsResultTypes gives a query's output the types that are Expected, also where its JSON would suggest others.
	KeepsResultTypes bool

	reuse *Reuse // nil without NoteReuse
}

// Admin returns a client for the cluster's metadata.
func (c *Cluster) Admin() *admin.Client { return admin.New(c.Client, c.Timeout) }

// Table samples a topic.
func (c *Cluster) Table(ctx context.Context, name syntax.Name) (*Table, error) {
	if t := c.uncheckedTable(ctx, name.Text); t != nil {
		return t, nil
	}
	topic, err := c.Topic(ctx, name)
	if err != nil {
		return c.foresee(ctx, name, err)
	}
	return c.recentTable(ctx, topic)
}

// sampleTable takes the committed offsets of a topic.
func (c *Cluster) sampleTable(ctx context.Context, key recentKey, topic admin.Topic, ranges []admin.Range) (*Table, error) {
	sample, err := c.sampleOf(ctx, topic, ranges)
	if err != nil {
		return nil, err
	}
	t, err := c.infer(ctx, topic, sample)
	if err != nil {
		return nil, err
	}
	if len(sample) == 0 {
		if err := c.noteOpenTransaction(ctx, topic, t); err != nil {
			return nil, err
		}
		t = c.expect(ctx, t)
	} else {
		t.findKeyCopies(ctx, sample, c.Schemas)
		t = c.asPlanned(t)
		c.takeResultTypes(ctx, t)
	}
	t.Hide(browse.MaskedFields(c.Masks, topic.Name))
	configs, err := c.Configs(ctx, topic.Name)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		configs, err = c.Configs(ctx, topic.Name, "cleanup.policy") // Gregor tells any reader that
	}
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		t.IsPolicyUnknown, t.isTableByEvents = !t.IsEnvelope, false
	case err != nil:
		return nil, err
	case IsCompacted(configs):
		t.Read, t.isTableByEvents = CurrentRows, false
		expires := strings.Contains(configs["cleanup.policy"], "delete")
		t.MayLackStart = t.MayLackStart || expires && len(sample) > 0 && c.isResult(ctx, topic.Name, &sample[0])
		if c.ViewColumns != nil && !t.IsEnvelope {
			t.followView(c.ViewColumns(ctx, topic.Name))
		}
	}
	t.TopicID, t.Offsets = topic.ID, browse.Length(ranges)
	if hasKeyIndex(configs) {
		t.findIndex(ctx, sample, c.Schemas, func() bool { return c.Expected != nil && c.Expected(ctx, topic.Name) != nil })
	}
	c.Recent.keep(key, t, ranges)
	t.surveyKeys(ctx, sample, c.Schemas) // last, so that Recent does not keep the sample
	return t, nil
}

// followView gives a sampled table the columns of its view, in their order. The outdated records in the sample have earlier ones.
func (t *Table) followView(present, dropped []string) {
	t.Columns = slices.DeleteFunc(t.Columns, func(column Column) bool { return slices.Contains(dropped, column.Name) })
	place := func(column Column) int {
		if i := slices.Index(present, column.Name); i >= 0 {
			return i
		}
		return len(present)
	}
	slices.SortStableFunc(t.Columns, func(a, b Column) int { return place(a) - place(b) })
}

// takeResultTypes matters where a type decides an answer: in PostgreSQL, half of a count of 3 is 1, and half of JSON's 3 is 1.5.
func (c *Cluster) takeResultTypes(ctx context.Context, t *Table) {
	if !c.KeepsResultTypes || t.SchemaFormat != "" || t.IsEnvelope || t.hasTypes {
		return
	}
	expected := c.Expected(ctx, t.Name)
	if expected == nil {
		return
	}
	for _, known := range expected.Columns {
		isPlain := !known.IsExtra && known.Type.Kind != value.Null && known.Type.Kind.IsScalar()
		if column := t.Column(known.Name); isPlain && column != nil && !column.IsExtra {
			column.Type = known.Type.Widened()
		}
	}
}

// isResult reports whether a continuous query has written a record as a row of a table. If such rows expire, the others are still right.
func (c *Cluster) isResult(ctx context.Context, topic string, r *Record) bool {
	if key := new(convert.TypeReader).Types(topic, r.Types, r.Key, r.Value).Key; key != nil {
		return key.Name == wire.QueryKeyType
	}
	form := new(KeyIndex).formOf(ctx, topic, r.Key, c.Schemas)
	return form.schema != nil && form.schema.Format() == schema.Avro && form.schema.Avro().Name() == wire.QueryKeyType
}

// noteOpenTransaction adds a caveat if an open transaction hides records of a topic whose sample is empty.
func (c *Cluster) noteOpenTransaction(ctx context.Context, topic admin.Topic, t *Table) error {
	earliest := admin.Position{Kind: admin.Earliest}
	ends, err := c.Ranges(ctx, topic, earliest, false)
	if err != nil {
		return err
	}
	stable, err := c.Ranges(ctx, topic, earliest, true)
	if err != nil {
		return err
	}
	for i := range stable {
		if stable[i].To < ends[i].To {
			t.Caveats = append(t.Caveats, t.transactionCaveat())
			break
		}
	}
	return nil
}

func (t *Table) transactionCaveat() string {
	const caveat = `no columns can be taken from the records of %s, which are in or behind an open transaction; "gregor txn list" shows it`
	return fmt.Sprintf(caveat, t.Name)
}

// IsBehindTransaction reports whether the sample is empty because of an open transaction.
func (t *Table) IsBehindTransaction() bool { return slices.Contains(t.Caveats, t.transactionCaveat()) }

// Configs returns the configs of a topic that have a value: those with the given keys, or else all.
func (c *Cluster) Configs(ctx context.Context, topic string, keys ...string) (map[string]string, error) {
	all, err := c.Admin().NamedConfigs(ctx, admin.TopicResource(topic), keys)
	if err != nil {
		return nil, fmt.Errorf("read the configs of %s: %w", topic, err)
	}
	configs := map[string]string{}
	for _, one := range all {
		if one.Value != nil {
			configs[one.Key] = *one.Value
		}
	}
	return configs, nil
}

// HasDefaultRetention reports whether no retention.ms is set for a topic anywhere. Its records then last from their arrival, however
// old their timestamps are.
func (c *Cluster) HasDefaultRetention(ctx context.Context, topic string) (bool, error) {
	all, err := c.Admin().Configs(ctx, admin.TopicResource(topic))
	if err != nil {
		return false, fmt.Errorf("read the configs of %s: %w", topic, err)
	}
	return slices.ContainsFunc(all, func(one admin.Config) bool { return one.Key == "retention.ms" && one.Source == "default" }), nil
}

// IsCompacted reports whether a topic with these configs is compacted.
func IsCompacted(configs map[string]string) bool {
	return strings.Contains(configs["cleanup.policy"], "compact")
}

// Topic returns the topic that a statement's name stands for.
func (c *Cluster) Topic(ctx context.Context, name syntax.Name) (admin.Topic, error) {
	list := c.Admin().Topics
	if c.Recent.keepsAll() { // the client outlives many statements, and so does its cache
		list = c.Admin().FreshTopics
	}
	topics, err := list(ctx, name.Text)
	missing, isMissing := errors.AsType[*admin.NotFoundError](err)
	if !isMissing && !errors.Is(err, kerr.InvalidTopicException) {
		if err != nil {
			return admin.Topic{}, err
		}
		return topics[0], nil
	}
	unknown := syntax.Errorf(name.Span, "the topic %s does not exist", name.Text).
		Try("SHOW TABLES lists the topics").WithCode(syntax.UndefinedTable)
	if !isMissing {
		return admin.Topic{}, unknown
	}
	if i := name.Find(missing.Known); i >= 0 && missing.Known[i] != name.Text {
		name.Text = missing.Known[i]
		return c.Topic(ctx, name)
	}
	if nearest := config.Nearest(name.Text, missing.Known); nearest != "" {
		unknown.Remedy = "did you mean " + QuoteTopic(nearest) + "?"
	}
	return admin.Topic{}, unknown
}

// Ranges returns the offsets of a topic from a position to its last stable offsets.
func (c *Cluster) Ranges(ctx context.Context, topic admin.Topic, from admin.Position, committed bool) ([]admin.Range, error) {
	partitions, err := browse.ChoosePartitions(topic, nil)
	if err != nil {
		return nil, err
	}
	return c.Admin().Ranges(ctx, partitions, from, nil, committed)
}

// Sample returns committed records from both ends of a topic, the newest of each partition first. Each part is in the order of its offsets.
func (c *Cluster) Sample(ctx context.Context, topic admin.Topic) ([]Record, error) {
	ranges, err := c.Ranges(ctx, topic, admin.Position{Kind: admin.Earliest}, true)
	if err != nil {
		return nil, err
	}
	return c.sampleOf(ctx, topic, ranges)
}

func (c *Cluster) sampleOf(ctx context.Context, topic admin.Topic, ranges []admin.Range) ([]Record, error) {
	ranges = slices.DeleteFunc(slices.Clone(ranges), func(r admin.Range) bool { return r.From >= r.To })
	ranges = ranges[:min(len(ranges), samplePartitions)]
	parts := make([][]Record, 2*len(ranges))
	var total atomic.Int64
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(sampleReaders)
	for i, r := range ranges {
		readers.Go(func() (err error) {
			defer Survive(&err)
			source, records, bytes := browse.NewSource(c.Client, topic, c.Timeout), sampleRecords/len(parts), sampleBytes/len(parts)
			source.Mask = browse.NewGuard(c.Masks, topic.Name)
			oldest, newest := r, r
			newest.From = max(r.From, r.To-int64(records))
			oldest.To = newest.From
			if parts[2*i], err = samplePart(ctx, source, newest, records, bytes, &total); err == nil {
				parts[2*i+1], err = samplePart(ctx, source, oldest, records, bytes, &total)
			}
			return err
		})
	}
	err := readers.Wait()
	return slices.Concat(parts...), err
}

// Survive, when deferred, turns a panic into an error that quotes no data. In the console, a query shares its process with the broker.
func Survive(err *error) {
	switch failure := recover().(type) {
	case nil:
	case runtime.Error:
		*err = fmt.Errorf("the query has met a bug in Gregor: %w", failure)
	default:
		*err = fmt.Errorf("the query has met a bug in Gregor: a panic with a %T", failure)
	}
}

// samplePart can exceed its bytes by one record. total keeps all parts together from doing that more than once.
func samplePart(ctx context.Context, source *browse.Source, r admin.Range, records, bytes int, total *atomic.Int64) (part []Record, err error) {
	if total.Load() > sampleBytes {
		return nil, nil
	}
	err = source.Scan(ctx, r.Partition, r.From, r.To, func(found *browse.Record) error {
		if found.Transaction != "" {
			return nil
		}
		taken := Record{Partition: r.Partition, Offset: found.Offset, Timestamp: found.Timestamp}
		taken.NoteHeadersOf(found)
		taken.Key, taken.Value, taken.Types = slices.Clone(found.Key), slices.Clone(found.Value), slices.Clone(taken.Types)
		part = append(part, taken)
		total.Add(int64(len(found.Key) + len(found.Value)))
		if bytes -= len(found.Key) + len(found.Value); len(part) == records || bytes < 0 {
			return browse.ErrStop
		}
		return nil
	})
	return part, err
}
