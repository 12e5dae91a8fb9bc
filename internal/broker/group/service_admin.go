package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// DeleteGroups deletes groups without members. As in Kafka, the group id may be empty, and a group that appears twice
// in the request is deleted once.
func (s *Service) DeleteGroups(req *kmsg.DeleteGroupsRequest, reply func(*kmsg.DeleteGroupsResponse)) {
	var groups []string
	seen := map[string]bool{}
	for _, id := range req.Groups {
		if !seen[id] {
			seen[id] = true
			groups = append(groups, id)
		}
	}
	statemachine.Gather(len(groups), func(i int, done func(kmsg.DeleteGroupsResponseGroup)) {
		id := groups[i]
		answer := func(code kafka.ErrorCode) {
			resp := kmsg.NewDeleteGroupsResponseGroup()
			resp.Group, resp.ErrorCode = id, code.Code()
			done(resp)
		}
		s.Decide(id, func(m *Machine, d *decision) {
			if g, ok := m.Group(id).(member.Deleter); ok {
				g.Delete(d, answer)
				return
			}
			code := m.deleteGroup(d, id)
			d.Answer(func(err error) {
				if err != nil {
					code = statemachine.CoordinatorError(err)
				}
				answer(code)
			})
		}, answer)
	}, func(all []kmsg.DeleteGroupsResponseGroup) {
		resp := kmsg.NewPtrDeleteGroupsResponse()
		resp.Version, resp.Groups = req.Version, all
		reply(resp)
	})
}

// ListGroups lists the groups that this node coordinates. While some of the groups are still being loaded, it returns
// an error, which makes clients retry.
func (s *Service) ListGroups(req *kmsg.ListGroupsRequest, reply func(*kmsg.ListGroupsResponse)) {
	type listed struct {
		groups []kmsg.ListGroupsResponseGroup
		code   kafka.ErrorCode
	}
	led := s.Led()
	statemachine.Gather(len(led), func(i int, done func(listed)) {
		led[i].Decide(func(m *Machine, d *decision) {
			groups := m.list(req.StatesFilter, req.TypesFilter)
			d.Answer(func(err error) { done(listed{groups, statemachine.CoordinatorError(err)}) })
		}, func(code kafka.ErrorCode) { done(listed{code: code}) })
	}, func(all []listed) {
		resp := kmsg.NewPtrListGroupsResponse()
		resp.Version = req.Version
		for _, l := range all {
			switch l.code {
			case kafka.None:
				resp.Groups = append(resp.Groups, l.groups...)
			case kafka.NotCoordinator: // another node leads the partition now, and lists its groups
			default:
				resp.ErrorCode = l.code.Code()
			}
		}
		if resp.ErrorCode != kafka.None.Code() {
			resp.Groups = nil
		}
		reply(resp)
	})
}
