package consumer

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// DescribeGroups describes groups and their members. As in Kafka, the group id may be empty.
func (s *Service) DescribeGroups(req *kmsg.DescribeGroupsRequest, reply func(*kmsg.DescribeGroupsResponse)) {
	statemachine.Gather(len(req.Groups), func(i int, done func(kmsg.DescribeGroupsResponseGroup)) {
		id := req.Groups[i]
		fail := func(code kafka.ErrorCode) { done(describeFailed(req.Version, id, code)) }
		s.decide(id, func(m *Machine, d *decision) {
			resp := m.describe(req.Version, id)
			d.Answer(func(err error) {
				if err != nil {
					fail(statemachine.CoordinatorError(err))
					return
				}
				done(resp)
			})
		}, fail)
	}, func(all []kmsg.DescribeGroupsResponseGroup) {
		resp := kmsg.NewPtrDescribeGroupsResponse()
		resp.Version, resp.Groups = req.Version, all
		reply(resp)
	})
}

// describe describes a group for DescribeGroups.
func (m *Machine) describe(version int16, id string) kmsg.DescribeGroupsResponseGroup {
	g, ok := m.Group(id).(*classicGroup)
	if !ok {
		resp := describeFailed(version, id, kafka.GroupIDNotFound)
		if m.Group(id) != nil && resp.ErrorMessage != nil {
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
