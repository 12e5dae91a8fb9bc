package simulation

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// operator does what administrators do: it reassigns partitions, cancels reassignments, elects preferred leaders, and
// removes and adds metadata quorum voters.
type operator struct {
	*client
	busy bool
}

func newOperator(s *simulation) *operator { return &operator{client: newClient(s, "operator")} }

func (o *operator) idle() bool { return !o.busy }

func (o *operator) start() {
	if o.busy = false; o.sim.healing {
		return
	}
	o.sim.after(o.sim.between(0, 4000*ms), func() {
		topics := []string{"plain", "plain", "retention", "compaction", kafka.GroupMetadataTopic}
		if o.sim.events != nil {
			topics = append(topics, eventsTopic, eventsTopic, eventsTopic)
		}
		name := topics[o.sim.rand.IntN(len(topics))]
		image := o.sim.anyImage()
		if image == nil || image.Topic(name) == nil || o.sim.healing || o.sim.noManualMoves {
			o.start()
			return
		}
		o.busy = true
		tp := kafka.TopicPartition{Topic: name, Partition: int32(o.sim.rand.IntN(len(image.Topic(name).Partitions)))}
		switch o.sim.rand.IntN(6) {
		case 0:
			o.electLeader(tp)
		case 1:
			o.reassign(tp, nil)
		case 2:
			if o.sim.corrupted != nil || o.sim.diskLoss != nil {
				o.start() // remove no voter now: a host that loses its files must not be the only one
				return
			}
			o.removeVoter(int32(o.sim.rand.IntN(len(o.sim.hosts))))
		case 3:
			o.addVoter(int32(o.sim.rand.IntN(len(o.sim.hosts))))
		default:
			o.reassign(tp, o.drawReplicas())
		}
	})
}

// drawReplicas returns random nodes, one for each replica of a partition.
func (o *operator) drawReplicas() []int32 {
	all := o.sim.joinedNodes()
	o.sim.rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return slices.Clip(all[:o.sim.replicationFactor()])
}

// reassign moves a partition to other nodes. Passing nil cancels the current reassignment.
func (o *operator) reassign(tp kafka.TopicPartition, to []int32) {
	request := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	request.TimeoutMillis = 3000
	part := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	part.Partition, part.Replicas = tp.Partition, to
	topic := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	topic.Topic, topic.Partitions = tp.Topic, append(topic.Partitions, part)
	request.Topics = append(request.Topics, topic)
	o.callAny(request, 0, func(r kmsg.Response) {
		if response, ok := r.(*kmsg.AlterPartitionAssignmentsResponse); ok && response.ErrorCode == 0 {
			switch code := kafka.ErrorCode(response.Topics[0].Partitions[0].ErrorCode); {
			case code == kafka.None:
				o.sim.count("partitions moved", 1)
			case to == nil && (code == kafka.NoReassignmentInProgress || code == kafka.InvalidReplicaAssignment):
			default:
				o.expectError(code.Code(), "AlterPartitionReassignments of %s to %v", tp, to)
			}
		}
		o.start()
	})
}

func (o *operator) electLeader(tp kafka.TopicPartition) {
	request := kmsg.NewPtrElectLeadersRequest()
	request.TimeoutMillis = 3000
	topic := kmsg.NewElectLeadersRequestTopic()
	topic.Topic, topic.Partitions = tp.Topic, []int32{tp.Partition}
	request.Topics = append(request.Topics, topic)
	o.callAny(request, 2, func(r kmsg.Response) {
		if response, ok := r.(*kmsg.ElectLeadersResponse); ok && response.ErrorCode == 0 {
			switch code := kafka.ErrorCode(response.Topics[0].Partitions[0].ErrorCode); code {
			case kafka.None:
				o.sim.count("leaders elected", 1)
			case kafka.ElectionNotNeeded, kafka.PreferredLeaderNotAvailable:
			default:
				o.expectError(code.Code(), "ElectLeaders of %s", tp)
			}
		}
		o.start()
	})
}

// removeVoter removes a node from the metadata quorum. The controller promotes another node in its place. If no node
// can be promoted, the controller may remove a second voter, to keep the number of voters odd.
func (o *operator) removeVoter(node int32) {
	request := kmsg.NewPtrRemoveRaftVoterRequest()
	o.sim.removingVoters++
	request.VoterID = node
	o.callAny(request, 0, func(r kmsg.Response) {
		o.sim.after(3*time.Second, func() { o.sim.removingVoters-- })
		if response, ok := r.(*kmsg.RemoveRaftVoterResponse); ok {
			switch code := kafka.ErrorCode(response.ErrorCode); code {
			case kafka.None:
				o.sim.count("voters removed", 1)
			case kafka.VoterNotFound, kafka.InvalidRequest: // the node is not a voter, or no other node can replace it
			default:
				o.expectError(code.Code(), "RemoveRaftVoter of node %d", node)
			}
		}
		o.start()
	})
}

// addVoter allows a removed node to be a voter again.
func (o *operator) addVoter(node int32) {
	request := kmsg.NewPtrAddRaftVoterRequest()
	request.VoterID = node
	o.callAny(request, 0, func(r kmsg.Response) {
		if response, ok := r.(*kmsg.AddRaftVoterResponse); ok {
			switch code := kafka.ErrorCode(response.ErrorCode); code {
			case kafka.None:
				o.sim.count("voters added", 1)
			case kafka.DuplicateVoter, kafka.VoterNotFound: // the node is a voter, or has not joined yet
			default:
				o.expectError(code.Code(), "AddRaftVoter of node %d", node)
			}
		}
		o.start()
	})
}
