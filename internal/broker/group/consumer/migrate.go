package consumer

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// A classic group becomes a consumer group when the first member that uses the consumer protocol joins. It becomes a
// classic group again when the last such member leaves and classic members remain. group.consumer.migration.policy can
// forbid either conversion. For each conversion, a single decision deletes the group's old records and writes the
// new ones.

// upgrade returns a consumer group with the members and assignments of a classic group, and the records that replace
// the classic group. The returned group is temporary: replaying the records creates the permanent one.
func (old *classicGroup) upgrade() (*consumerGroup, []member.Record, error) {
	if err := old.checkUpgrade(); err != nil {
		return nil, nil, err
	}
	g := newConsumerGroup(old.machine, old.id)
	g.epoch, g.assignmentEpoch = old.generation, old.generation
	members := make([]*consumerMember, len(old.members))
	for i, m := range old.members {
		converted, err := g.convert(m)
		if err != nil {
			return nil, nil, err
		}
		members[i] = converted
	}
	records := old.Tombstones()
	write := func(r member.Record) {
		records = append(records, r)
		g.replay(r)
	}
	for _, m := range members {
		write(g.memberRecord(m))
	}
	write(g.epochRecord(g.epoch, g.change().metadataHash()))
	for _, m := range members {
		write(g.memberTargetRecord(m.id, m.target))
	}
	write(g.targetRecord(g.epoch, 0))
	for _, m := range members {
		write(g.assignmentRecord(m.id, m.memberAssignment))
	}
	return g, records, nil
}

func (old *classicGroup) checkUpgrade() error {
	why := ""
	switch config := old.machine.config; {
	case !config.Upgrade:
		why = "the migration policy does not allow it"
	case old.protocolType != consumerProtocol:
		why = "the group does not use the consumer embedded protocol"
	case len(old.members) > config.MaxSize:
		why = "the group is too large"
	default:
		return nil
	}
	return kafka.Errorf(kafka.GroupIDNotFound, "Cannot upgrade classic group %s to consumer group because %s.", old.id, why)
}

// convert converts a classic group member to a consumer group member.
func (g *consumerGroup) convert(m *classicMember) (*consumerMember, error) {
	var subscription kmsg.ConsumerMemberMetadata
	var assignment kmsg.ConsumerMemberAssignment
	if subscription.ReadFrom(m.protocols[0].metadata) != nil || len(m.assignment) > 0 && assignment.ReadFrom(m.assignment) != nil {
		return nil, kafka.Errorf(kafka.GroupIDNotFound, "Cannot upgrade classic group %s to consumer group because the metadata of member %s is invalid.", g.id, m.id)
	}
	if len(assignment.UserData) > 0 {
		return nil, kafka.Errorf(kafka.GroupIDNotFound, "Cannot upgrade classic group %s to consumer group because an unsupported custom assignor is in use.", g.id)
	}
	converted := newConsumerMember(m.id, g.subscriptionOf(subscription.Topics, ""))
	if m.instanceID != nil {
		converted.instanceID = *m.instanceID
	}
	if subscription.Rack != nil {
		converted.rackID = *subscription.Rack
	}
	converted.clientID, converted.clientHost = m.clientID, m.host
	converted.rebalanceTimeoutMs = int32(m.rebalanceTimeout.Milliseconds())
	converted.classic = &classicMetadata{int32(m.sessionTimeout.Milliseconds()), m.protocols}
	for _, t := range assignment.Topics {
		if id := g.machine.Topics.IDOf(t.Topic); !id.IsZero() {
			for _, n := range t.Partitions {
				converted.target = append(converted.target, assign.Partition{Topic: id, Number: n})
			}
		}
	}
	converted.target = slices.Compact(member.SortPartitions(converted.target))
	converted.epoch, converted.previousEpoch = g.epoch, g.epoch
	for _, p := range converted.target {
		converted.assigned = append(converted.assigned, ownedPartition{p, g.epoch})
	}
	return converted, nil
}

// downgrade replaces the group with a classic group if all remaining members use the classic protocol and the
// configuration allows it. Otherwise, it returns false. If rebalance is set, the new classic group starts a rebalance,
// so its members have to rejoin.
func (c *consumerChange) downgrade(d *decision, rebalance bool) bool {
	g, members := c.group, c.members()
	config := g.machine.config
	if !config.Downgrade || len(members) == 0 || len(members) > config.Classic.MaxSize ||
		slices.ContainsFunc(members, func(m *consumerMember) bool { return m.classic == nil }) {
		return false
	}
	classic := newClassicGroup(g.machine, g.id)
	classic.generation = g.epoch
	for _, m := range members {
		classic.addMember(g.convertBack(m), consumerProtocol)
	}
	classic.protocol = classic.vote()
	classic.readTopics()
	classic.setState(stable)
	stored := classic.groupRecord(nil)
	if len(stored.Value) > member.BatchBytes { // a classic group is stored in one record
		classic.Release()
		return false
	}
	c.records = append(g.Tombstones(), stored)
	c.commit(d)
	g.machine.DropGroup(g.id)
	g.machine.AddGroup(classic)
	classic.Loaded()
	if rebalance {
		classic.prepareRebalance(d)
	}
	return true
}

// settled reports whether all members have reached the latest target assignment.
func (c *consumerChange) settled() bool {
	return !slices.ContainsFunc(c.members(), func(m *consumerMember) bool { return m.state != member.Stable || m.epoch != c.epoch })
}

// convertBack converts a consumer group member that uses the classic protocol to a member of a classic group.
func (g *consumerGroup) convertBack(m *consumerMember) *classicMember {
	return &classicMember{
		id: m.id, instanceID: member.Nullable(m.instanceID), clientID: m.clientID, host: m.clientHost,
		sessionTimeout: member.Milliseconds(m.classic.sessionTimeoutMs), rebalanceTimeout: member.Milliseconds(m.rebalanceTimeoutMs),
		protocols: m.classic.protocols, assignment: g.encodeAssignment(m),
	}
}
