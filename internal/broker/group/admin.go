package group

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// describe describes a group for DescribeGroups.
func (m *Machine) describe(version int16, id string) kmsg.DescribeGroupsResponseGroup {
	g, ok := m.groups[id].(*classicGroup)
	if !ok {
		resp := describeFailed(version, id, kafka.GroupIDNotFound)
		if m.groups[id] != nil && resp.ErrorMessage != nil {
			resp.ErrorMessage = kmsg.StringPtr(fmt.Sprintf("Group %s is not a classic group.", id)) // as in Kafka
		}
		return resp
	}
	resp := kmsg.NewDescribeGroupsResponseGroup()
	resp.Group, resp.State, resp.ProtocolType = g.id, g.state.String(), g.protocolType
	if g.state == stable { // as in Kafka, the response omits the protocol in other states
		resp.Protocol = g.protocol
	}
	for _, member := range g.members {
		described := kmsg.NewDescribeGroupsResponseGroupMember()
		described.MemberID, described.InstanceID = member.id, member.instanceID
		described.ClientID, described.ClientHost = member.clientID, member.host
		described.ProtocolMetadata, described.MemberAssignment = []byte{}, append([]byte{}, member.assignment...)
		if g.state == stable { // as in Kafka, the response omits member metadata in other states
			described.ProtocolMetadata = member.metadata(g.protocol)
		}
		resp.Members = append(resp.Members, described)
	}
	return resp
}

// describeFailed returns the response for a group that cannot be described. Before v6, a group that does not exist
// is reported as Dead, with no error (KIP-1043).
func describeFailed(version int16, id string, code kafka.ErrorCode) kmsg.DescribeGroupsResponseGroup {
	resp := kmsg.NewDescribeGroupsResponseGroup()
	resp.Group = strings.Clone(id)
	if code != kafka.GroupIDNotFound {
		resp.ErrorCode = code.Code()
		return resp
	}
	resp.State = "Dead"
	if version >= 6 {
		resp.ErrorCode, resp.ErrorMessage = code.Code(), kmsg.StringPtr(fmt.Sprintf("Group %s not found.", id)) // as in Kafka
	}
	return resp
}

// list returns the groups for ListGroups. Filters ignore case, and empty filters match everything.
func (m *Machine) list(states, kinds []string) []kmsg.ListGroupsResponseGroup {
	allows := func(filter []string, value string) bool {
		return len(filter) == 0 || slices.ContainsFunc(filter, func(s string) bool { return strings.EqualFold(s, value) })
	}
	var listed []kmsg.ListGroupsResponseGroup
	for _, id := range m.groupIDs() {
		shown := m.groups[id].listing()
		if allows(states, strings.Replace(shown.state, "NotReady", "not_ready", 1)) && allows(kinds, shown.kind) {
			resp := kmsg.NewListGroupsResponseGroup()
			resp.Group, resp.ProtocolType, resp.GroupState, resp.GroupType = id, shown.protocolType, shown.state, shown.kind
			listed = append(listed, resp)
		}
	}
	return listed
}

// deleteGroup deletes a group and its offsets.
func (m *Machine) deleteGroup(d *decision, id string) kafka.ErrorCode {
	g := m.groups[id]
	if g == nil {
		return kafka.GroupIDNotFound
	}
	if code := g.checkDelete(); code != kafka.None {
		return code
	}
	var offsets []Record
	for topic, partitions := range m.offsets[id] { // any order: sorted below
		for number := range partitions { // any order: sorted below
			offsets = append(offsets, offsetTombstone(id, kafka.TopicPartition{Topic: topic, Partition: number}))
		}
	}
	slices.SortFunc(offsets, func(a, b Record) int { return slices.Compare(a.Key, b.Key) })
	// The group's own tombstones come last. If only some of the batches survive a crash, the group then still exists,
	// so its remaining offsets can still expire or be deleted.
	for _, tombstone := range append(offsets, g.tombstones()...) {
		if d.Len() == maxTombstones {
			d.EndBatch()
		}
		d.Append(tombstone)
	}
	return kafka.None
}
