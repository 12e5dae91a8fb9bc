package continuous

// A query's streams begin at their earliest offsets, unless the option sql.from or the startup mode of Flink's table says otherwise. The
// worker then stores the offsets, so that they hold after a reset too, and for a replacement that asks for the same start.

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/sql/flink"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// StartOf returns where a source begins. from is the value of FromOption.
func StartOf(s *plan.Source, from string) flink.Start {
	switch {
	case s.Table.Read == tables.CurrentRows:
	case from == Latest:
		return flink.Start{Mode: flink.Latest}
	case s.Table.Flink != nil:
		return s.Table.Flink.Start
	}
	return flink.Start{Mode: flink.Earliest}
}

// startupModes has those of Flink's tables that are not the earliest offsets.
func (p *Plan) startupModes() (all []string) {
	for _, s := range p.Sources {
		if start := StartOf(s, Earliest); start.Mode != flink.Earliest {
			all = append(all, s.Table.Name+" "+start.String())
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(all)))
}

// startEntry returns a source's part of startOption, or "" if it begins at the earliest offsets.
func (c *Completion) startEntry(ctx context.Context, s *plan.Source, topic admin.Topic, ranges []admin.Range) (string, error) {
	start := StartOf(s, c.config[FromOption])
	if isAwaited := topic.Name == ""; start.Mode == flink.Earliest || isAwaited {
		return "", nil
	}
	if isKept, err := c.keepsStart(ctx, s.Table.Name, start); isKept || err != nil {
		return c.storedStartEntry(topic), err
	}
	offsets, err := c.startOffsets(ctx, start, topic)
	if err != nil {
		return "", err
	}
	texts := make([]string, len(ranges))
	for i, r := range ranges {
		offset, isKnown := offsets[r.Partition]
		switch {
		case isKnown && start.Mode != flink.AtTime && offset < r.From && c.config[LossOption] != Continue:
			return "", syntax.Errorf(s.Syntax.Span, "the query would start at offset %d of %s/%d, but the records before %d are gone",
				offset, topic.Name, r.Partition, r.From).Try("to do without them, start with SET '%s' = '%s';", LossOption, Continue)
		case start.Mode == flink.AtOffsets && start.Offsets[r.Partition] > r.To:
			return "", syntax.Errorf(s.Syntax.Span, "the query would start at offset %d of %s/%d, which ends at %d", offset, topic.Name, r.Partition, r.To)
		case isKnown:
		case start.Mode == flink.Latest, start.Reset == Latest:
			offset = r.To
		case start.Reset == Earliest:
			offset = r.From
		default:
			return "", syntax.Errorf(s.Syntax.Span, "neither the table nor its group has an offset for %s/%d", topic.Name, r.Partition).
				Try("add the option 'properties.auto.offset.reset' = 'earliest'")
		}
		texts[i] = strconv.FormatInt(offset, 10)
	}
	return Identity(topic) + ":" + strings.Join(texts, ","), nil
}

// keepsStart reports whether the stored query reads a topic with the same start.
func (c *Completion) keepsStart(ctx context.Context, topic string, start flink.Start) (bool, error) {
	if c.Stored == nil {
		return false, nil
	}
	earlier, err := c.loadStored(ctx)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(earlier.Sources, func(s *plan.Source) bool {
		return s.Table.Name == topic && StartOf(s, c.Stored[FromOption]).String() == start.String()
	}), nil
}

// storedStartEntry returns "" for a topic that is newer than the stored query, since that skips none of its records.
func (c *Completion) storedStartEntry(topic admin.Topic) string {
	for entry := range strings.FieldsSeq(c.Stored[startOption]) {
		if strings.HasPrefix(entry, Identity(topic)+":") {
			return entry
		}
	}
	return ""
}

// startOffsets returns those that a mode names, by partition.
func (c *Completion) startOffsets(ctx context.Context, start flink.Start, topic admin.Topic) (map[int32]int64, error) {
	offsets := map[int32]int64{}
	switch start.Mode {
	case flink.Latest:
		return nil, nil
	case flink.AtTime:
		ranges, err := c.Cluster.Ranges(ctx, topic, admin.Position{Kind: admin.AtTime, N: start.Millis}, false)
		for _, r := range ranges {
			offsets[r.Partition] = r.From
		}
		return offsets, err
	}
	var committed map[admin.TopicPartition]int64
	if start.Group != "" {
		var err error
		if committed, err = c.Cluster.Admin().Groups.Committed(ctx, start.Group); err != nil {
			return nil, fmt.Errorf("read the offsets of the group %s: %w", start.Group, err)
		}
	}
	for _, p := range topic.Partitions {
		if offset, isNamed := start.Offsets[p.Partition]; isNamed && start.Mode == flink.AtOffsets {
			offsets[p.Partition] = offset
		} else if offset, isCommitted := committed[admin.TopicPartition{Topic: topic.Name, Partition: p.Partition}]; isCommitted && offset >= 0 {
			offsets[p.Partition] = offset
		}
	}
	return offsets, nil
}
