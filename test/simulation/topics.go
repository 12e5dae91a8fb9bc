package simulation

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// permanentTopics are the topics that exist until the end of a run.
var permanentTopics = map[string]struct {
	policy  policy
	configs map[string]string
}{
	"plain":        {keepAll, nil},
	"transactions": {keepAll, nil},
	"retention":    {deleteOldest, map[string]string{"retention.bytes": "3000"}},
	"compaction":   {compact, map[string]string{"cleanup.policy": "compact"}},
}

// setup creates the permanent topics, one after the other, and waits for a group coordinator.
type setup struct {
	*client
	names      []string
	partitions map[string]int
}

func newSetup(s *simulation, partitions map[string]int) *setup {
	return &setup{client: newClient(s, "setup"), names: sortedKeys(partitions), partitions: partitions}
}

func (s *setup) idle() bool { return s.sim.model.hasCoordinator }

func (s *setup) start() {
	if len(s.names) == 0 {
		s.findCoordinator()
		return
	}
	name := s.names[0]
	s.createTopic(name, s.partitions[name], s.sim.topicConfigs(name), func(id kafka.TopicID) {
		s.sim.model.topics[name] = &topic{name: name, id: id, partitions: int32(s.partitions[name])}
		s.names = s.names[1:]
		s.start()
	})
}

// findCoordinator retries FindCoordinator until there is a coordinator. The first request creates __consumer_offsets.
func (s *setup) findCoordinator() {
	request := kmsg.NewPtrFindCoordinatorRequest()
	request.CoordinatorKey = "team"
	s.callAny(request, int16(s.sim.rand.IntN(4)), func(r kmsg.Response) {
		response, ok := r.(*kmsg.FindCoordinatorResponse)
		if ok && response.ErrorCode == 0 {
			s.sim.model.hasCoordinator = true
			return
		}
		if ok {
			s.expectError(response.ErrorCode, "FindCoordinator")
		}
		s.retry(s.findCoordinator)
	})
}

// createTopic creates a topic, and retries until it exists.
func (c *client) createTopic(name string, partitions int, configs map[string]string, done func(id kafka.TopicID)) {
	configs = c.sim.expiry.ownRetention(name, configs)
	// A node that forwards the request to the controller may send it twice, as in Kafka. Even the first response that
	// the client receives can therefore be TOPIC_ALREADY_EXISTS.
	c.tryCreateTopic(name, partitions, configs, c.sim.multiNode(), done)
}

// tryCreateTopic sends a CreateTopics request. mayExist is set if an earlier request may have created the topic
// already.
func (c *client) tryCreateTopic(name string, partitions int, configs map[string]string, mayExist bool, done func(id kafka.TopicID)) {
	request := kmsg.NewPtrCreateTopicsRequest()
	request.TimeoutMillis = 5000
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, int32(partitions), int16(c.sim.replicationFactor())
	for _, key := range sortedKeys(configs) {
		config := kmsg.NewCreateTopicsRequestTopicConfig()
		config.Name, config.Value = key, kmsg.StringPtr(configs[key])
		topic.Configs = append(topic.Configs, config)
	}
	request.Topics = append(request.Topics, topic)
	c.callAny(request, int16(2+c.sim.rand.IntN(6)), func(r kmsg.Response) {
		retry := func(mayExist bool) {
			c.retry(func() { c.tryCreateTopic(name, partitions, configs, mayExist, done) })
		}
		response, ok := r.(*kmsg.CreateTopicsResponse)
		if !ok {
			retry(true)
			return
		}
		switch code := kafka.ErrorCode(response.Topics[0].ErrorCode); {
		case code == kafka.None, code == kafka.TopicAlreadyExists && mayExist:
			c.topicID(name, partitions, done)
		case code == kafka.RequestTimedOut:
			retry(true)
		default:
			c.expectError(code.Code(), "CreateTopics of %s", name)
			retry(mayExist)
		}
	})
}

// topicID looks up the id of a topic that has been created.
func (c *client) topicID(name string, partitions int, done func(id kafka.TopicID)) {
	c.describeTopics([]string{name}, func(topics []kmsg.MetadataResponseTopic) {
		t := topics[0]
		tryAgain := func() { c.topicID(name, partitions, done) }
		if c.expectEventually(t.ErrorCode == 0 && len(t.Partitions) == partitions, tryAgain,
			"%s: created topic %s with %d partitions, but Metadata returned %v and %d partitions",
			c.name, name, partitions, kafka.ErrorCode(t.ErrorCode), len(t.Partitions)) {
			done(t.TopicID)
		}
	})
}

// describeTopics sends a Metadata request for the named topics, or for all topics if names is nil. It retries until it
// receives a response.
func (c *client) describeTopics(names []string, done func([]kmsg.MetadataResponseTopic)) {
	request := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		topic := kmsg.NewMetadataRequestTopic()
		topic.Topic = kmsg.StringPtr(name)
		request.Topics = append(request.Topics, topic)
	}
	if len(names) == 0 {
		request.Topics = nil
	}
	c.callAny(request, int16(10+c.sim.rand.IntN(4)), func(r kmsg.Response) {
		response, ok := r.(*kmsg.MetadataResponse)
		if !ok {
			c.retry(func() { c.describeTopics(names, done) })
			return
		}
		done(response.Topics)
	})
}

// checkAllTopics compares a random node's topics with the model, and retries until they match.
func (c *client) checkAllTopics(done func()) {
	existing := sortedKeys(c.sim.model.topics)
	c.describeTopics(nil, func(topics []kmsg.MetadataResponseTopic) {
		got := map[kafka.TopicID]bool{}
		for _, t := range topics {
			got[t.TopicID] = true
		}
		difference := c.sim.model.checkTopics(existing, got)
		if c.expectEventually(difference == "", func() { c.checkAllTopics(done) }, "%s", difference) {
			done()
		}
	})
}
