package serve

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/inventory"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// positionsOf returns the groups that have a position in a topic. That of a share group is its first unfinished record.
func positionsOf(t *backup.TopicState) map[string]inventory.Group {
	var side inventory.Side
	for group, offsets := range t.Offsets {
		for partition, o := range offsets {
			side.SetPosition(group, false, kafka.TopicPartition{Topic: t.Name, Partition: partition}, o.Offset)
		}
	}
	for group, states := range t.Shares {
		for partition, state := range states {
			first, _ := state.Unfinished()
			side.SetPosition(group, true, kafka.TopicPartition{Topic: t.Name, Partition: partition}, first)
		}
	}
	return side.Groups
}

// redelivered returns a difference wherever a share group has finished records beyond its position.
func (c *topicComparison) redelivered() (found []wire.Difference) {
	for _, group := range slices.Sorted(maps.Keys(c.there.Groups)) {
		for _, partition := range slices.Sorted(maps.Keys(c.state.Shares[group])) {
			if first, done := c.state.Shares[group][partition].Unfinished(); done > 0 {
				found = append(found, wire.Difference{Kind: inventory.Position, Topic: c.state.Name, Group: group, Effect: wire.Repeats,
					Name:  kafka.TopicPartition{Topic: c.state.Name, Partition: partition}.String(),
					There: fmt.Sprintf("%d with %s done", first, diagnose.Count(done, "later record")), Here: fmt.Sprint(first)})
			}
		}
	}
	return found
}

// leftBehind returns the positions that a topic with another name does not get. No group reads it yet, so none skips records.
func (c *topicComparison) leftBehind() []wire.Difference {
	if c.planned.Name == c.state.Name {
		return nil
	}
	there := inventory.Side{Groups: positionsOf(c.state)}
	for name, g := range there.Groups {
		g.Positions = map[string]map[int32]int64{c.planned.Name: g.Positions[c.state.Name]}
		there.Groups[name] = g
	}
	found := inventory.Compare(there, inventory.Side{Topics: c.here.Topics})
	for i := range found {
		found[i].Effect = wire.Differs
	}
	return found
}

// restoreGroups sets the positions of the groups.
func (t *restoredTopic) restoreGroups(s *command.Session, state *backup.TopicState) {
	groups := positionsOf(state)
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		positions := groups[group].Positions[t.Topic]
		commits := map[admin.TopicPartition]admin.Commit{}
		var plan []admin.OffsetReset
		var text []byte
		for _, partition := range slices.Sorted(maps.Keys(positions)) {
			offset, metadata := positions[partition], state.Offsets[group][partition].Metadata
			commits[admin.TopicPartition{Topic: t.Topic, Partition: partition}] = admin.Commit{Offset: offset, Metadata: &metadata}
			plan = append(plan, admin.OffsetReset{Topic: t.Topic, Partition: partition, After: offset})
			text = fmt.Appendf(text, " %s:%d=%d", t.Topic, partition, offset)
		}
		var err error
		if groups[group].Share {
			err = s.Admin.Groups.ResetGroup(s.Ctx, group, plan, true)
		} else {
			err = s.Admin.Groups.Commit(s.Ctx, group, commits)
		}
		if err != nil {
			t.SkippedGroups[group] = fmt.Sprintf("%v; its members may skip records, so stop them and reset it to%s", err, text)
		} else {
			t.Groups = append(t.Groups, group)
		}
	}
}
