package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/broker/group/share"
)

// A request of a few bytes can produce a response that lists every group, or every offset of many groups. The functions
// below estimate how many bytes such a response uses while it is built and sent, so that the caller can wait until
// there is enough memory. They may be called from any goroutine.
//
// The constants cover both the response struct, whose slices double in size when they grow, and its encoded bytes.
const (
	fetchedGroupBytes  = 250
	fetchedTopicBytes  = 250
	fetchedOffsetBytes = 250
	// describedGroupBytes and describedRatio apply to group descriptions. A description can take up to describedRatio
	// times the memory charged for the group's members: the group is charged a fixed size per assigned partition, but
	// the description repeats the topic name, which can be longer.
	describedGroupBytes = 350
	describedRatio      = 4
)

// ListGroupsSize estimates the size of the response to ListGroups. It ignores the request's filters.
func (s *Service) ListGroupsSize() (bytes int64) {
	for _, p := range s.Led() {
		bytes += p.Machine().ListSize()
	}
	return bytes
}

// OffsetFetchSize estimates the size of the response to an OffsetFetch request.
func (s *Service) OffsetFetchSize(req *kmsg.OffsetFetchRequest) (bytes int64) {
	groups := req.Groups
	if req.Version < 8 {
		groups = []kmsg.OffsetFetchRequestGroup{singleGroup(req)}
	}
	for i := range groups {
		bytes += fetchedGroupBytes + int64(len(groups[i].Group))
		if p := s.Partition(groups[i].Group); p != nil {
			bytes += p.Machine().offsetsSize(req.Version, &groups[i])
		}
	}
	return bytes
}

// offsetsSize estimates the size of the offsets that fetchOffsets returns for a group.
func (m *Machine) offsetsSize(version int16, req *kmsg.OffsetFetchRequestGroup) (bytes int64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	topics := m.offsets[req.Group]
	if req.Topics == nil {
		for name, partitions := range topics { // any order
			bytes += fetchedTopicBytes + int64(len(name))
			for _, stored := range partitions { // any order
				bytes += fetchedOffsetBytes + stored.committed.metadataSize()
			}
		}
		return bytes
	}
	for _, rt := range req.Topics {
		name, _ := member.TopicName(m.Topics, version >= 10, rt.Topic, rt.TopicID)
		bytes += fetchedTopicBytes + int64(len(name))
		for _, number := range rt.Partitions {
			bytes += fetchedOffsetBytes + topics[name][number].committed.metadataSize()
		}
	}
	return bytes
}

// metadataSize returns the length of the metadata string that was committed with the offset, or 0 if o is nil.
func (o *offset) metadataSize() int64 {
	if o == nil {
		return 0
	}
	return int64(len(o.metadata))
}

// DescribeSize estimates the size of the response to a request that describes groups.
func (s *Service) DescribeSize(groups []string) (bytes int64) {
	for _, id := range groups {
		bytes += describedGroupBytes + describedRatio*int64(len(id))
		if p := s.Partition(id); p != nil {
			bytes += describedRatio * p.Machine().membersSize(id)
		}
	}
	return bytes
}

func (m *Machine) membersSize(group string) int64 {
	if g := m.Peek(group); g != nil {
		return g.Used()
	}
	return 0
}

// SharedPartitions returns an upper bound on the number of partitions for which a share group has state.
func (s *Service) SharedPartitions(group string) int64 {
	if p := s.Partition(group); p != nil {
		return p.Machine().membersSize(group) / share.PartitionBytes
	}
	return 0
}

// StreamsHeartbeatSize estimates the size of the endpoints in the response to a StreamsGroupHeartbeat request.
func (s *Service) StreamsHeartbeatSize(group string) int64 {
	if p := s.Partition(group); p != nil {
		return p.Machine().streams.EndpointsSize(group)
	}
	return 0
}
