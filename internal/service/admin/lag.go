package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Cursor is where a reader stands in a partition.
type Cursor struct {
	TopicPartition
	diagnose.Cursor
}

// LagsAt returns the lag of each cursor.
func (c *GroupClient) LagsAt(ctx context.Context, cursors []Cursor) []diagnose.Amount {
	ranges := make([]Range, len(cursors))
	for i, one := range cursors {
		from, to := one.Unread()
		ranges[i] = Range{TopicPartition: one.TopicPartition, From: from, To: to}
	}
	lags := c.topics.CountRanges(ctx, ranges, true)
	for i, one := range cursors {
		lags[i] = one.Lag(lags[i])
	}
	return lags
}

// Amount returns the group's lag.
func (g Group) Amount() diagnose.Amount {
	return diagnose.Amount{N: g.Lag, UpTo: g.LagUpTo, Unknown: g.LagUnknown}
}

// Amount returns the lag in the partition.
func (o GroupOffset) Amount() diagnose.Amount {
	if o.Lag == nil {
		return diagnose.Amount{Unknown: true}
	}
	return diagnose.Amount{N: *o.Lag, UpTo: o.LagUpTo}
}

// SinkGroup returns the group of a sink connector that reads the topics for which reads returns true. The group need
// not exist.
func (c *GroupClient) SinkGroup(ctx context.Context, connector string, reads func(topic string) bool) (Group, error) {
	return c.ReaderGroup(ctx, diagnose.SinkGroupPrefix+connector, reads)
}

// ReaderGroup is like SinkGroup, for a group of any name.
func (c *GroupClient) ReaderGroup(ctx context.Context, group string, reads func(topic string) bool) (Group, error) {
	g, err := c.describeGroup(ctx, group)
	if missing := (*NotFoundError)(nil); err != nil && !errors.As(err, &missing) {
		return g, err
	}
	g.reads = reads
	groups := []Group{g}
	err = c.addLags(ctx, groups)
	return groups[0], err
}

// addSinks tells the groups of sink connectors which topics they read. The brokers do not know that before a sink's
// first commit.
func (c *GroupClient) addSinks(ctx context.Context, groups []Group) {
	if !slices.ContainsFunc(groups, func(g Group) bool { return strings.HasPrefix(g.Group, diagnose.SinkGroupPrefix) }) {
		return
	}
	connectors, err := c.Connectors(ctx) // without them, the groups are like any other
	sinks := map[string]func(string) bool{}
	for _, one := range connectors {
		sinks[diagnose.SinkGroupPrefix+one.Name] = one.Reads()
	}
	for i := range groups {
		g := &groups[i]
		g.reads = sinks[g.Group]
		g.LagUnknown = err != nil && len(g.Offsets) == 0 && strings.HasPrefix(g.Group, diagnose.SinkGroupPrefix)
	}
}

// addLags gives groups an offset for each partition of their topics, and sets the lags.
func (c *GroupClient) addLags(ctx context.Context, groups []Group) error {
	if err := c.addPartitions(ctx, groups); err != nil {
		return err
	}
	var unlisted []TopicPartition
	for _, g := range groups {
		for _, o := range g.Offsets {
			if o.End == nil && o.Error == "" {
				unlisted = append(unlisted, TopicPartition{Topic: o.Topic, Partition: o.Partition})
			}
		}
	}
	var listed span
	if len(unlisted) > 0 {
		listed, _ = c.topics.span(ctx, Position{}, topicsOf(unlisted)) // each partition gets its own error below
	}
	var cursors []Cursor
	for _, g := range groups {
		for i := range g.Offsets {
			o := &g.Offsets[i]
			if o.End == nil && o.Error == "" {
				if end, err := listed.ends.Of(o.Topic, o.Partition); err != nil {
					o.Error = err.Error()
				} else {
					o.start, o.End = listed.starts.Known(o.Topic, o.Partition), &end
				}
			}
			cursors = append(cursors, Cursor{TopicPartition{Topic: o.Topic, Partition: o.Partition}, diagnose.Cursor{Committed: OrUnknown(o.Committed),
				Start: OrUnknown(o.start), End: OrUnknown(o.End), Share: g.Type == ShareType, Unfinished: o.unfinished}})
		}
	}
	lags := c.LagsAt(ctx, cursors)
	for i := range groups {
		g, total := &groups[i], diagnose.Amount{Unknown: groups[i].LagUnknown}
		for j := range g.Offsets {
			if lag := lags[j]; !lag.Unknown {
				g.Offsets[j].Lag, g.Offsets[j].LagUpTo = &lag.N, lag.UpTo
			}
			total = total.Add(lags[j])
		}
		g.Lag, g.LagUpTo, g.LagUnknown, lags = total.N, total.UpTo, total.Unknown, lags[len(g.Offsets):]
	}
	return nil
}

// addPartitions adds the partitions of the groups' topics that have neither a commit nor a member. It removes those of
// deleted topics.
func (c *GroupClient) addPartitions(ctx context.Context, groups []Group) error {
	var names []string
	for _, g := range groups {
		names = append(names, topicsOf(g.partitions())...)
	}
	if slices.ContainsFunc(groups, func(g Group) bool { return g.reads != nil }) {
		names = nil // all topics
	} else if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	topics, err := c.admin.ListTopicsWithInternal(ctx, slices.Compact(names)...)
	if err != nil {
		return err
	}
	for i := range groups {
		g, has := &groups[i], map[TopicPartition]bool{}
		g.Offsets = slices.DeleteFunc(g.Offsets, func(o GroupOffset) bool {
			t, listed := topics[o.Topic]
			has[TopicPartition{Topic: o.Topic, Partition: o.Partition}] = true
			return !listed || isUnlisted(t.Err)
		})
		own := topicsOf(g.partitions())
		if g.reads != nil {
			own = append(own, slices.DeleteFunc(topics.Names(), func(name string) bool { return !g.reads(name) })...)
		}
		for _, name := range own {
			for number := range topics[name].Partitions { // any order
				if p := (TopicPartition{Topic: name, Partition: number}); !has[p] {
					g.Offsets, has[p] = append(g.Offsets, GroupOffset{Topic: name, Partition: number}), true
				}
			}
		}
		sortByPartition(g.Offsets, func(o GroupOffset) TopicPartition { return TopicPartition{Topic: o.Topic, Partition: o.Partition} })
	}
	return nil
}

// OrUnknown returns an offset, or diagnose.Unknown for nil.
func OrUnknown(offset *int64) int64 {
	if offset == nil {
		return diagnose.Unknown
	}
	return *offset
}

// ErrConnectorsUnknown means that no broker has reported the cluster's connectors.
var ErrConnectorsUnknown = errors.New("no broker reports the states of the connectors")

// maxAskedForConnectors is how many brokers Connectors tries.
const maxAskedForConnectors = 3

// Connectors returns the connectors that the cluster's nodes run, sorted by name. It fails with ErrConnectorsUnknown if
// the brokers are not Gregor's, or if the client may not describe the cluster.
func (c *GroupClient) Connectors(ctx context.Context) ([]diagnose.Connector, error) {
	brokers := append(c.kafka.SeedBrokers()[:1:1], c.kafka.DiscoveredBrokers()...)
	for _, broker := range brokers[:min(len(brokers), 1+maxAskedForConnectors)] {
		request := disksRequest()
		wire.SetTag(&request.UnknownTags, wire.ConnectorsTag, true)
		response, err := request.RequestWith(ctx, broker)
		var connectors []diagnose.Connector
		if err == nil && wire.Tag(&response.UnknownTags, wire.ConnectorsTag, &connectors) {
			return connectors, nil
		} else if err == nil && response.ErrorCode != 0 {
			return nil, fmt.Errorf("%w: %w", ErrConnectorsUnknown, codeError(response.ErrorCode, nil))
		}
	}
	return nil, ErrConnectorsUnknown
}
