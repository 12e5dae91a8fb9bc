package streams

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// The codes of the statuses in a heartbeat response.
const (
	staleTopology int8 = iota
	missingSourceTopics
	incorrectlyPartitionedTopics
	missingInternalTopics
	shutdownApplication
	assignmentDelayed
	missingClientTags
)

type status = kmsg.StreamsGroupHeartbeatResponseStatus

func newStatus(code int8, format string, args ...any) *status {
	return &status{StatusCode: code, StatusDetail: fmt.Sprintf(format, args...)}
}

// layout is the result of comparing a topology with the topics that exist. It is immutable once it has been computed.
type layout struct {
	*topology
	version  int64            // the Topics.Version that it was computed for
	hash     int64            // of the topics that exist
	existing map[string]int32 // the partition count of each topic of the topology; 0 if it does not exist
	internal map[string]int32 // the partition count that each repartition and changelog topic should have

	// At most one of the following is set.
	invalid error                // no member can join with this topology
	problem *status              // the group is not ready
	tasks   []assign.Subtopology // parallel to Subtopologies

	missing []kmsg.TopicInfo // the internal topics that have to be created, sorted
}

// layoutOf returns the layout of a topology. The layout of the group's own topology is cached until the topics change.
func (g *streamsGroup) layoutOf(t *topology) *layout {
	topics := g.machine.Topics
	if g.layout != nil && g.layout.topology == t && g.layout.version == topics.Version() {
		return g.layout
	}
	l := &layout{topology: t, version: topics.Version(), existing: map[string]int32{}, internal: map[string]int32{}}
	for _, name := range TopologyTopics(&kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: t.Subtopologies}) {
		if l.existing[name] = topics.PartitionCount(name); l.existing[name] > 0 {
			l.hash += member.TopicHash(topics.IDOf(name), l.existing[name])
		}
	}
	for _, step := range []func(){l.findSources, l.sizeRepartitionTopics, l.copartition, l.findInternalTopics} {
		if l.invalid == nil && l.problem == nil {
			step()
		}
	}
	if t == g.topology {
		g.layout = l
	}
	return l
}

func (l *layout) ready() bool { return l.invalid == nil && l.problem == nil }

// partitions returns the partition count that a topic has or will have, or 0 if that is not known yet.
func (l *layout) partitions(topic string) int32 { return cmp.Or(l.existing[topic], l.internal[topic]) }

// width returns the largest partition count among the inputs of a subtopology, which is its number of tasks.
func (l *layout) width(s *subtopology) (n int32) {
	for topic := range inputsOf(s) {
		n = max(n, l.partitions(topic))
	}
	return n
}

func (l *layout) findSources() {
	var missing []string
	for _, s := range l.Subtopologies {
		for _, topic := range s.SourceTopics {
			if l.existing[topic] == 0 {
				missing = append(missing, topic)
			}
		}
	}
	if len(missing) > 0 {
		l.problem = newStatus(missingSourceTopics, "Source topics %s are missing.", summarize(member.SortNames(missing)))
	}
}

// summarize lists the first few names.
func summarize(names []string) string {
	const shown = 3
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d additional topics", strings.Join(names[:shown], ", "), len(names)-shown)
}

// sizeRepartitionTopics gives each repartition topic the partition count that the topology asks for, or else one
// partition for each task of the subtopology that writes it.
func (l *layout) sizeRepartitionTopics() {
	// known[i] is true if subtopology i has an input with a known partition count. Tracking this avoids visiting all
	// inputs in each pass, which matters because there can be as many passes as subtopologies.
	known, done := make([]bool, len(l.Subtopologies)), make([]bool, len(l.Subtopologies))
	readers := map[string][]int{}
	for i, s := range l.Subtopologies {
		for _, t := range s.RepartitionSourceTopics {
			l.internal[t.Topic] = max(l.internal[t.Topic], t.NumPartitions)
			readers[t.Topic] = append(readers[t.Topic], i)
		}
	}
	for i := range l.Subtopologies {
		known[i] = l.width(&l.Subtopologies[i]) > 0
	}
	for !slices.Equal(known, done) {
		for i := range l.Subtopologies {
			if !known[i] || done[i] {
				continue
			}
			done[i] = true
			width := l.width(&l.Subtopologies[i])
			for _, topic := range l.Subtopologies[i].RepartitionSinkTopics {
				if l.internal[topic] == 0 {
					l.internal[topic] = width
					for _, reader := range readers[topic] {
						known[reader] = true
					}
				}
			}
		}
	}
	for _, n := range l.internal { // any order
		if n == 0 {
			l.invalid = invalidTopology("Failed to compute number of partitions for all repartition topics. " +
				"A repartition topic is never used as a sink topic, or the topology has a loop.")
		}
	}
}

// copartition gives the topics of each copartition group the same partition count, because a task joins their records.
func (l *layout) copartition() {
	for _, s := range l.Subtopologies {
		for _, group := range s.CopartitionGroups {
			var fixed, flexible []string
			for _, i := range group.SourceTopics {
				fixed = append(fixed, s.SourceTopics[i])
			}
			for _, i := range group.RepartitionSourceTopics {
				if t := s.RepartitionSourceTopics[i]; t.NumPartitions > 0 {
					fixed = append(fixed, t.Topic)
				} else {
					flexible = append(flexible, t.Topic)
				}
			}
			if l.problem = l.align(fixed, flexible); l.problem != nil {
				return
			}
		}
	}
}

// align gives the flexible topics the partition count of the fixed ones, or, if there are no fixed topics, the largest
// count among the flexible ones.
func (l *layout) align(fixed, flexible []string) *status {
	var n int32
	for _, topic := range flexible {
		n = max(n, l.partitions(topic))
	}
	for _, topic := range fixed {
		if n = l.partitions(fixed[0]); l.partitions(topic) != n {
			return newStatus(incorrectlyPartitionedTopics,
				"Following topics do not have the same number of partitions: [{%s=%d, %s=%d}]",
				fixed[0], n, topic, l.partitions(topic))
		}
	}
	for _, topic := range flexible {
		l.internal[topic] = n
	}
	return nil
}

// findInternalTopics gives each changelog a partition per task, and compares the internal topics with those that exist.
func (l *layout) findInternalTopics() {
	var tasks []assign.Subtopology
	var topics []kmsg.TopicInfo
	var inputs int64
	for i := range l.Subtopologies {
		s := &l.Subtopologies[i]
		width := l.width(s)
		tasks = append(tasks, assign.Subtopology{ID: s.SubtopologyID, Tasks: width,
			Stateful: len(s.StateChangelogTopics) > 0})
		topics = append(append(topics, s.RepartitionSourceTopics...), s.StateChangelogTopics...)
		for _, t := range s.StateChangelogTopics {
			l.internal[t.Topic] = max(l.internal[t.Topic], width)
		}
		for topic := range inputsOf(s) {
			inputs += int64(l.partitions(topic))
		}
	}
	if inputs > maxInputs {
		l.problem = newStatus(incorrectlyPartitionedTopics,
			"The topology reads %d partitions, but the limit is %d. Split the application.", inputs, maxInputs)
		return
	}
	slices.SortStableFunc(topics, func(a, b kmsg.TopicInfo) int { return strings.Compare(a.Topic, b.Topic) })
	var names []string
	for _, t := range slices.CompactFunc(topics, func(a, b kmsg.TopicInfo) bool { return a.Topic == b.Topic }) {
		switch t.NumPartitions = l.internal[t.Topic]; l.existing[t.Topic] {
		case t.NumPartitions:
		case 0:
			l.missing, names = append(l.missing, t), append(names, t.Topic)
		default:
			l.missing, l.problem = nil, newStatus(incorrectlyPartitionedTopics,
				"Existing topic %s has different number of partitions: expected %d, found %d",
				t.Topic, t.NumPartitions, l.existing[t.Topic])
			return
		}
	}
	if len(names) > 0 {
		l.problem = newStatus(missingInternalTopics, "Internal topics are missing: %s", summarize(names))
	} else {
		l.tasks = tasks
	}
}

// Client identifies the sender of a heartbeat, and acts with its permissions.
type Client struct {
	member.Client
	Creator TopicCreator
}

// TopicCreator creates the internal topics of a streams group on behalf of a client. The coordinator calls its
// methods on its own goroutine, so they must not block.
type TopicCreator interface {
	MayCreate(topic string) bool
	// Create calls done once, from any goroutine, with a description of each error.
	Create(topics []kmsg.CreateTopicsRequestTopic, done func(failures []string))
}

// topicCreation is a group's latest attempt to create its internal topics.
type topicCreation struct {
	running bool
	retryAt time.Time
	failure string // the error text to send to members; empty unless the attempt failed
}

// createTopics starts to create the missing internal topics, unless an attempt is running or has just failed. It
// returns a description of any failure, which the caller appends to the status that it sends to the member.
func (g *streamsGroup) createTopics(missing []kmsg.TopicInfo, creator TopicCreator) (detail string) {
	host := g.machine.Host
	if g.creation.running || host.Now().Before(g.creation.retryAt) {
		return g.creation.failure
	}
	var topics []kmsg.CreateTopicsRequestTopic
	var refused []string
	for _, t := range missing {
		if !creator.MayCreate(t.Topic) {
			refused = append(refused, t.Topic)
			continue
		}
		topic := kmsg.CreateTopicsRequestTopic{Topic: t.Topic, NumPartitions: t.NumPartitions,
			ReplicationFactor: cmp.Or(t.ReplicationFactor, -1)}
		for _, c := range t.Configs {
			topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: c.Key, Value: &c.Value})
		}
		topics = append(topics, topic)
	}
	if len(refused) > 0 {
		detail = "; Unauthorized to CREATE on topics " + summarize(refused) + "."
	}
	if len(topics) > 0 {
		g.creation.running = true
		creator.Create(topics, func(failures []string) {
			host.Resume(func(*decision) { g.created(failures) }, func(kafka.ErrorCode) {})
		})
	}
	return g.creation.failure + detail
}

func (g *streamsGroup) created(failures []string) {
	g.creation = topicCreation{}
	if len(failures) > 0 {
		g.creation.retryAt = g.machine.Host.Now().Add(2 * g.settings().HeartbeatInterval)
		g.creation.failure = fmt.Sprintf("; Creation failed: %.2000s.", summarize(failures))
	}
}
