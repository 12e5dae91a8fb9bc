package streams

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

type (
	subtopology      = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
	copartitionGroup = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
)

// These are the limits for a topology. A topology must fit into one record, and so must the tasks of a member. The
// coordinator also visits all parts of each topology whenever a topic is created.
const (
	maxSubtopologies  = 1000
	maxSubtopologyID  = 100
	maxTopologyParts  = 50_000 // topics, topic configs and copartition groups with their entries
	maxTopologyBytes  = 800_000
	maxInputs         = 50_000 // the partitions that all tasks read, which also limits the number of tasks
	topologyPartBytes = 200    // the estimated memory for a part, including its share of the layout
)

// topology is the topology of a streams group. It is immutable.
type topology struct {
	Epoch         int32
	Subtopologies []subtopology           // ordered by id; numeric ids are in numeric order
	readers       map[string]*subtopology // by source or repartition topic
	value         string                  // the value of the topology's record
	bytes         int64                   // the estimated memory
}

func newTopology(epoch int32, subtopologies []subtopology) *topology {
	t := &topology{Epoch: epoch, Subtopologies: slices.Clone(subtopologies), readers: map[string]*subtopology{}}
	slices.SortStableFunc(t.Subtopologies, func(a, b subtopology) int { return compareID(a, b.SubtopologyID) })
	for i := range t.Subtopologies {
		for topic := range inputsOf(&t.Subtopologies[i]) {
			t.readers[topic] = &t.Subtopologies[i]
		}
	}
	t.value = string(encodeTopology(epoch, t.Subtopologies))
	t.bytes = int64(2*len(t.value) + topologyPartBytes*(len(subtopologies)+countParts(subtopologies)))
	return t
}

func compareID(s subtopology, id string) int {
	return cmp.Or(len(s.SubtopologyID)-len(id), strings.Compare(s.SubtopologyID, id))
}

// find returns the index of a subtopology.
func (t *topology) find(id string) (int, bool) {
	return slices.BinarySearchFunc(t.Subtopologies, id, compareID)
}

func (g *streamsGroup) setTopology(t *topology) {
	if g.topology != nil {
		g.Use(-g.topology.bytes)
	}
	if t != nil {
		g.Use(t.bytes)
	}
	g.topology, g.layout = t, nil
}

func countParts(subtopologies []subtopology) (n int) {
	for _, s := range subtopologies {
		n += len(s.SourceTopics) + len(s.SourceTopicRegex) + len(s.RepartitionSinkTopics)
		for _, topics := range [][]kmsg.TopicInfo{s.StateChangelogTopics, s.RepartitionSourceTopics} {
			for _, t := range topics {
				n += 1 + len(t.Configs)
			}
		}
		for _, c := range s.CopartitionGroups {
			n += 1 + len(c.SourceTopics) + len(c.SourceTopicRegex) + len(c.RepartitionSourceTopics)
		}
	}
	return n
}

// inputsOf returns the topics that the tasks of a subtopology read.
func inputsOf(s *subtopology) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, topic := range s.SourceTopics {
			if !yield(topic) {
				return
			}
		}
		for _, t := range s.RepartitionSourceTopics {
			if !yield(t.Topic) {
				return
			}
		}
	}
}

// TopologyTopics returns all topics that a topology names, sorted. t may be nil.
func TopologyTopics(t *kmsg.StreamsGroupHeartbeatRequestTopology) (names []string) {
	if t == nil {
		return nil
	}
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		names = append(slices.AppendSeq(names, inputsOf(s)), s.RepartitionSinkTopics...)
		for _, changelog := range s.StateChangelogTopics {
			names = append(names, changelog.Topic)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// checkTopics checks the number and the names of the topics in a request. from may be nil.
func checkTopics(from *kmsg.StreamsGroupHeartbeatRequestTopology) error {
	if from != nil && (len(from.Subtopologies) > maxSubtopologies ||
		countParts(from.Subtopologies) > maxTopologyParts) {
		return invalidTopology("A topology can have at most %d subtopologies, and %d topics, topic configs and "+
			"copartitioned topics. Split the application.", maxSubtopologies, maxTopologyParts)
	}
	for _, name := range TopologyTopics(from) {
		if kafka.IsInternal(name) {
			return invalidTopology("Use of Kafka internal topics %s in a Kafka Streams topology is prohibited.", name)
		} else if kafka.CheckTopicName(name) != nil {
			return invalidTopology("Topic names %.300s are not valid topic names.", name)
		}
	}
	return nil
}

// parseTopology returns the topology in a request. The result shares memory with the request.
func parseTopology(from *kmsg.StreamsGroupHeartbeatRequestTopology) (*topology, error) {
	t := newTopology(from.Epoch, from.Subtopologies)
	if len(t.value) > maxTopologyBytes {
		return nil, invalidTopology("The topology is larger than %d bytes. Split the application.", maxTopologyBytes)
	}
	return t, t.check()
}

func invalidTopology(format string, args ...any) error {
	return kafka.Errorf(kafka.StreamsInvalidTopology, format, args...)
}

// check returns an error if the topology is invalid regardless of which topics exist.
func (t *topology) check() error {
	if t.Epoch < 0 {
		return invalidTopology("The topology epoch must not be negative.")
	}
	for i, s := range t.Subtopologies {
		id := s.SubtopologyID
		switch {
		case len(id) > maxSubtopologyID:
			return invalidTopology("A subtopology id is longer than %d bytes.", maxSubtopologyID)
		case len(s.SourceTopicRegex) > 0:
			return kafka.Errorf(kafka.InvalidRequest, "Regular expressions for source topics are not supported yet.")
		case i > 0 && id == t.Subtopologies[i-1].SubtopologyID:
			return invalidTopology("Two subtopologies have the id %s.", id)
		case len(s.SourceTopics)+len(s.RepartitionSourceTopics) == 0:
			return invalidTopology("Subtopology %s does not contain any source topics.", id)
		case slices.ContainsFunc(s.RepartitionSourceTopics, func(t kmsg.TopicInfo) bool { return t.NumPartitions < 0 }):
			return invalidTopology("A repartition topic of subtopology %s has a negative partition count.", id)
		}
		for _, changelog := range s.StateChangelogTopics {
			if changelog.NumPartitions != 0 {
				return invalidTopology("Changelog topic %s must have an undefined partition count, "+
					"but it is set to %d.", changelog.Topic, changelog.NumPartitions)
			}
		}
		for _, c := range s.CopartitionGroups {
			if !within(c.SourceTopics, len(s.SourceTopics)) || len(c.SourceTopicRegex) > 0 ||
				!within(c.RepartitionSourceTopics, len(s.RepartitionSourceTopics)) {
				return invalidTopology("A copartition group of subtopology %s names a topic that it does not read.", id)
			}
		}
	}
	return nil
}

func within(indexes []int16, length int) bool {
	return !slices.ContainsFunc(indexes, func(i int16) bool { return i < 0 || int(i) >= length })
}
