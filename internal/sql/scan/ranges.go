package scan

import (
	"context"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// reading is what a query reads of one source.
type reading struct {
	source *plan.Source
	topic  admin.Topic
	ranges []admin.Range
	keys   [][]value.Value // instead of ranges; see keys.go
	kept   *keptView       // instead of both; see kept.go

	filter    *expr.Expr          // what takes its rows next, or nil
	visited   int64               // the records that a table's last read has found in the ranges
	isOrdered bool                // a table's ranges are not split
	inserted  map[int32]keyHashes // by partition; nil unless the table SkipsSnapshots
}

func (r *run) locate(ctx context.Context, s *plan.Source) (*reading, error) {
	keys := SeeksOf(r.Query, s).keys
	if of, err := r.locateKept(ctx, s, keys != nil); of != nil || err != nil {
		return of, err
	}
	for _, other := range r.readings {
		if other.topic.Name == s.Table.Name && keys == nil { // both sides of a self-join start with the same ends
			return r.narrow(ctx, &reading{source: s, topic: other.topic, ranges: slices.Clone(other.ranges)})
		}
	}
	topic, err := r.topicOf(ctx, s)
	if err != nil {
		return nil, err
	}
	if keys != nil {
		return &reading{source: s, topic: topic, keys: keys}, r.seeEnds(ctx, topic)
	}
	return r.locateRanges(ctx, s, topic)
}

// topicOf returns the topic of a source. It fails if the columns are those of an earlier one with that name.
func (r *run) topicOf(ctx context.Context, s *plan.Source) (admin.Topic, error) {
	topic, err := r.cluster.Topic(ctx, syntax.Name{Span: s.Syntax.Table.Span, Text: s.Table.Name})
	if err == nil && r.Shared != nil && s.Table.TopicID != "" && s.Table.TopicID != topic.ID {
		err = follow.Event{Kind: follow.Recreated, Topic: topic.Name, Partition: follow.WholeTopic}
	}
	return topic, err
}

// seeEnds shows a topic's present offsets to the snapshot, for a read that does not ask for them.
func (r *run) seeEnds(ctx context.Context, topic admin.Topic) error {
	if r.Snapshot == nil {
		return nil
	}
	ranges, err := r.cluster.Ranges(ctx, topic, admin.Position{Kind: admin.Earliest}, true)
	if err != nil {
		return err
	}
	return r.Snapshot.see(r.statement, topic, ranges)
}

func (r *run) locateRanges(ctx context.Context, s *plan.Source, topic admin.Topic) (*reading, error) {
	ranges, err := r.committedRanges(ctx, topic)
	if err != nil {
		return nil, err
	}
	if err := r.Snapshot.see(r.statement, topic, ranges); err != nil {
		return nil, err
	}
	if err := CheckStart(ctx, r.cluster, s, topic, ranges); err != nil {
		return nil, err
	}
	r.readings = append(r.readings, reading{source: s, topic: topic, ranges: slices.Clone(ranges)})
	return r.narrow(ctx, &reading{source: s, topic: topic, ranges: ranges})
}

// committedRanges returns the offsets up to the present ends. An open transaction hides all records after its first one.
func (r *run) committedRanges(ctx context.Context, topic admin.Topic) ([]admin.Range, error) {
	partitions, err := browse.ChoosePartitions(topic, nil)
	if err != nil {
		return nil, err
	}
	wait, isLive := admin.TransactionWait, r.Syntax.Emit != nil // a live query gets the records when they are committed
	if isLive || slices.Contains(r.heldUp, topic.Name) {
		wait = 0
	}
	stable, hidden, err := r.cluster.Admin().CommittedRanges(ctx, partitions, admin.Position{Kind: admin.Earliest}, nil, wait)
	if len(hidden) > 0 && !isLive {
		r.warn(`the result lacks the last %d offsets of %s, which are in or behind an open transaction; "gregor txn list" shows it`,
			browse.Length(hidden), topic.Name)
	}
	return stable, err
}

// Seeks are the conditions of WHERE that spare reading a part of the first source.
type Seeks struct {
	partitions []*expr.Expr // they use only _partition
	offsets    []*expr.Expr // each compares _offset with a constant
	// since is the earliest _timestamp. There is no latest one, since any later record can have an earlier timestamp.
	since *expr.Expr
	keySeek
}

// SeeksOf returns those of the query that reads a source. Current rows have only those of keys, since any record can replace one that matches.
func SeeksOf(q *plan.Query, s *plan.Source) (seeks Seeks) {
	if q = firstReader(q, s); q == nil {
		return seeks
	} else if s.Table.Read == tables.CurrentRows {
		return Seeks{keySeek: indexSeekOf(s, q.Where.Conjuncts())}
	}
	for _, condition := range q.Where.Conjuncts() {
		isOtherColumn := func(e *expr.Expr) bool { return e.Op == expr.Column && !s.IsExtra(e, tables.PartitionColumn) }
		column, op, _ := comparison(condition)
		switch {
		case !condition.Has(isOtherColumn):
			seeks.partitions = append(seeks.partitions, condition)
		case column == nil, s.Table.SkipsSnapshots(): // any earlier record can have a snapshot's key
		case s.IsExtra(column, tables.OffsetColumn):
			seeks.offsets = append(seeks.offsets, condition)
		case s.IsExtra(column, tables.TimestampColumn) && op[0] != '<':
			seeks.since = condition
		}
	}
	return seeks
}

// firstReader returns the query whose first source is s, or nil. With fewer rows of that, a right join would have more without a match.
func firstReader(q *plan.Query, s *plan.Source) *plan.Query {
	for i, from := range q.From {
		isPadded := slices.ContainsFunc(q.From[1:], func(later *plan.Source) bool { return later.Join.IsRight })
		if from == s && i == 0 && !isPadded {
			return q
		}
		for _, branch := range from.Branches {
			if reader := firstReader(branch, s); reader != nil {
				return reader
			}
		}
	}
	return nil
}

// String returns the conditions, or "".
func (s Seeks) String() string {
	if s.keys != nil {
		return expr.Join(s.conditions) + ", in the key index"
	}
	all := slices.Concat(s.partitions, s.offsets)
	if s.since != nil {
		all = append(all, s.since)
	}
	return expr.Join(all)
}

// comparison reads a condition as column op constant. The column is nil if it has another form.
func comparison(e *expr.Expr) (column *expr.Expr, op string, constant value.Value) {
	mirrored, isComparison := map[string]string{"=": "=", "<": ">", "<=": ">=", ">": "<", ">=": "<="}[e.Op]
	switch {
	case !isComparison:
	case e.Args[0].Op == expr.Column && !e.Args[1].Value.IsNull():
		return e.Args[0], e.Op, e.Args[1].Value
	case e.Args[1].Op == expr.Column && !e.Args[0].Value.IsNull():
		return e.Args[1], mirrored, e.Args[0].Value
	}
	return nil, "", value.Value{}
}

// narrow applies the seeks, and counts what is left to read.
func (r *run) narrow(ctx context.Context, of *reading) (*reading, error) {
	seeks := SeeksOf(r.Query, of.source)
	if seeks.since != nil {
		_, _, since := comparison(seeks.since)
		later, err := r.cluster.Ranges(ctx, of.topic, admin.Position{Kind: admin.AtTime, N: max(since.Millis(), 0)}, false)
		if err != nil {
			return nil, fmt.Errorf("find the offsets of %s: %w", seeks.since, err)
		}
		for i := range of.ranges {
			of.ranges[i].From = max(of.ranges[i].From, later[i].From)
		}
	}
	for i := range of.ranges {
		part := &of.ranges[i]
		for _, condition := range seeks.offsets {
			narrowOffsets(part, condition)
		}
		if part.From = min(part.From, part.To); r.skipsPartition(seeks, part.Partition) {
			part.From = part.To
		}
	}
	r.Progress.Total.Add(browse.Length(of.ranges))
	return of, nil
}

func narrowOffsets(part *admin.Range, condition *expr.Expr) {
	_, op, constant := comparison(condition)
	if constant.Kind() != value.Bigint {
		return
	}
	offset := min(max(constant.Int(), -1), part.To)
	switch op {
	case ">":
		part.From = max(part.From, offset+1)
	case ">=":
		part.From = max(part.From, offset)
	case "<":
		part.To = offset
	case "<=":
		part.To = min(part.To, offset+1)
	default:
		part.From, part.To = max(part.From, offset), min(part.To, offset+1)
	}
}

func (r *run) skipsPartition(seeks Seeks, partition int32) bool {
	if seeks.partitions == nil {
		return false
	}
	env := &expr.Env{Row: slices.Repeat([]value.Value{value.NewBigint(int64(partition))}, r.Slots), Zone: r.Settings.Zone}
	return slices.ContainsFunc(seeks.partitions, func(condition *expr.Expr) bool {
		holds, err := condition.Holds(env)
		return !holds && err == nil // the scan reports an error with its record
	})
}

// split divides ranges so that each worker has work until the end, also with one partition.
func split(ranges []admin.Range, workers int) (parts []admin.Range) {
	const leastOffsets, partsPerWorker = 50_000, 4
	size := max(browse.Length(ranges)/int64(workers*partsPerWorker), leastOffsets)
	for _, r := range ranges {
		for from := r.From; from < r.To; from += size {
			parts = append(parts, admin.Range{TopicPartition: r.TopicPartition, From: from, To: min(from+size, r.To)})
		}
	}
	return parts
}
