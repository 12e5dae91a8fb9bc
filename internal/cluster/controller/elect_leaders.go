package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Election types (KIP-460).
const (
	preferredElection int8 = 0
	uncleanElection   int8 = 1
)

// ElectLeaders runs the elections that a client requests. A preferred election makes the preferred replicas the leaders
// again. An unclean election is for partitions without a leader, and accepts replicas that lack committed records.
func (c *Controller) ElectLeaders(req *kmsg.ElectLeadersRequest, reply func(*kmsg.ElectLeadersResponse)) {
	resp := kmsg.NewPtrElectLeadersResponse()
	resp.Version = req.Version
	if req.Topics != nil && len(req.Topics) == 0 { // there is nothing to do; nil would mean all partitions
		reply(resp)
		return
	}
	if req.ElectionType != preferredElection && req.ElectionType != uncleanElection {
		refuseElection(req, resp)
		reply(resp)
		return
	}
	c.decidePlanned(func(m *machine) []metadata.Record {
		resp.Topics = nil
		if req.Topics != nil {
			return m.electNamed(req, resp)
		}
		return m.electAll(req, resp)
	}, func(err error) {
		if err != nil {
			resp.Topics = nil
			resp.ErrorCode = toAPIError(err).Code.Code()
		}
		reply(resp)
	})
}

// refuseElection rejects a request that has an unknown election type.
func refuseElection(req *kmsg.ElectLeadersRequest, resp *kmsg.ElectLeadersResponse) {
	apiErr := kafka.Errorf(kafka.InvalidRequest, "Unknown election type %d", req.ElectionType)
	resp.ErrorCode = apiErr.Code.Code()
	for _, t := range req.Topics {
		result := kmsg.NewElectLeadersResponseTopic()
		result.Topic = t.Topic
		for _, number := range t.Partitions {
			result.Partitions = append(result.Partitions, electionResult(number, apiErr))
		}
		resp.Topics = append(resp.Topics, result)
	}
}

func (m *machine) electNamed(req *kmsg.ElectLeadersRequest, resp *kmsg.ElectLeadersResponse) (records []metadata.Record) {
	decided := map[metadata.PartitionID]bool{}
	for _, t := range req.Topics {
		result := kmsg.NewElectLeadersResponseTopic()
		result.Topic = t.Topic
		topic := m.image().Topic(t.Topic)
		for _, number := range t.Partitions {
			var record *metadata.PartitionChange
			apiErr := kafka.Errorf(kafka.UnknownTopicOrPartition, "topic %q has no partition %d", t.Topic, number)
			if p := topic.Partition(number); p != nil {
				id := metadata.PartitionID{Topic: topic.ID, Partition: number}
				record, apiErr = m.electRequested(req.ElectionType, topic, p)
				if record != nil && !decided[id] && len(records) == maxRecords {
					apiErr = kafka.Errorf(kafka.PolicyViolation, "the request changes more than %d partitions; split it into smaller requests", maxRecords)
				} else if record != nil && !decided[id] {
					decided[id] = true
					records = append(records, record)
				}
			}
			result.Partitions = append(result.Partitions, electionResult(number, apiErr))
		}
		resp.Topics = append(resp.Topics, result)
	}
	return records
}

// electAll elects leaders for all partitions that need one. The response lists only those partitions.
func (m *machine) electAll(req *kmsg.ElectLeadersRequest, resp *kmsg.ElectLeadersResponse) (records []metadata.Record) {
	m.image().Topics(func(t *metadata.Topic) bool {
		result := kmsg.NewElectLeadersResponseTopic()
		result.Topic = t.Name
		for _, p := range t.Partitions {
			record, apiErr := m.electRequested(req.ElectionType, t, p)
			if apiErr != nil && apiErr.Code == kafka.ElectionNotNeeded {
				continue
			}
			if record != nil {
				records = append(records, record)
			}
			result.Partitions = append(result.Partitions, electionResult(p.Number, apiErr))
		}
		if len(result.Partitions) > 0 {
			resp.Topics = append(resp.Topics, result)
		}
		return len(records) < maxRecords // the client has to repeat the request for the rest
	})
	return records
}

func electionResult(number int32, apiErr *kafka.Error) kmsg.ElectLeadersResponseTopicPartition {
	r := kmsg.NewElectLeadersResponseTopicPartition()
	r.Partition = number
	apiErr.SetOn(&r.ErrorCode, &r.ErrorMessage)
	return r
}

func (m *machine) electRequested(
	electionType int8, t *metadata.Topic, p *metadata.Partition,
) (*metadata.PartitionChange, *kafka.Error) {
	switch electionType {
	case preferredElection:
		preferred := p.Replicas[0]
		if p.Leader == preferred {
			return nil, kafka.Errorf(kafka.ElectionNotNeeded, "the preferred replica, broker %d, is already the leader",
				preferred)
		}
		o := unchanged(p)
		if !m.active(preferred) || !slices.Contains(p.ISR, preferred) {
			return nil, kafka.Errorf(kafka.PreferredLeaderNotAvailable,
				"the preferred replica, broker %d, is not running or not in sync", preferred)
		}
		if m.inMaintenance(preferred) {
			return nil, kafka.Errorf(kafka.ElectionNotNeeded, "the preferred replica, broker %d, is in maintenance", preferred)
		}
		o.leader = preferred
		return changeTo(t.ID, p, o), nil
	case uncleanElection:
		if p.Leader != kafka.NoNode {
			return nil, kafka.Errorf(kafka.ElectionNotNeeded, "the partition has a leader, broker %d", p.Leader)
		}
		if o := elect(p, unchanged(p), m.minISR(t, p), m.active); o.leader != kafka.NoNode {
			return changeTo(t.ID, p, o), nil // a replica with all records has returned
		}
		o, ok := m.electUnclean(t, p, m.active)
		if !ok {
			return nil, kafka.Errorf(kafka.EligibleLeadersNotAvailable, "no replica is running: start one of the brokers %v",
				p.Replicas)
		}
		return changeTo(t.ID, p, o), nil
	}
	return nil, kafka.Errorf(kafka.InvalidRequest, "unknown election type %d", electionType)
}
