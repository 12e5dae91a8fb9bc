package group

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// list returns the groups for ListGroups. Filters ignore case, and empty filters match everything.
func (m *Machine) list(states, kinds []string) []kmsg.ListGroupsResponseGroup {
	allows := func(filter []string, value string) bool {
		return len(filter) == 0 || slices.ContainsFunc(filter, func(s string) bool { return strings.EqualFold(s, value) })
	}
	var listed []kmsg.ListGroupsResponseGroup
	for _, id := range m.GroupIDs() {
		shown := m.Group(id).Listing()
		if allows(states, strings.Replace(shown.State, "NotReady", "not_ready", 1)) && allows(kinds, shown.Kind) {
			resp := kmsg.NewListGroupsResponseGroup()
			resp.Group, resp.ProtocolType, resp.GroupState, resp.GroupType = id, shown.ProtocolType, shown.State, shown.Kind
			listed = append(listed, resp)
		}
	}
	return listed
}

// deleteGroup deletes a group and its offsets.
func (m *Machine) deleteGroup(d *decision, id string) kafka.ErrorCode {
	g := m.Group(id)
	if g == nil {
		return kafka.GroupIDNotFound
	}
	if code := g.CheckDelete(); code != kafka.None {
		return code
	}
	var offsets []member.Record
	for topic, partitions := range m.offsets[id] { // any order: sorted below
		for number := range partitions { // any order: sorted below
			offsets = append(offsets, offsetTombstone(id, kafka.TopicPartition{Topic: topic, Partition: number}))
		}
	}
	slices.SortFunc(offsets, func(a, b member.Record) int { return slices.Compare(a.Key, b.Key) })
	// The group's own tombstones come last. If only some of the batches survive a crash, the group then still exists,
	// so its remaining offsets can still expire or be deleted.
	for _, tombstone := range append(offsets, g.Tombstones()...) {
		if d.Len() == maxTombstones {
			d.EndBatch()
		}
		d.Append(tombstone)
	}
	return kafka.None
}
