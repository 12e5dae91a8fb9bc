package gateway

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Confluent's REST proxy writes with an ordinary producer, so the brokers create a missing topic if
// auto.create.topics.enable is set. The gateway's Kafka clients must not do that by themselves: they also serve the v1
// API, and they would bring a deleted topic back whenever they refresh their metadata. So a writer asks for its topic
// explicitly.

const (
	// createTimeout limits how long a writer waits for a topic. Brokers do not report that they have failed to create it.
	createTimeout = 10 * time.Second
	// createInterval is how often a writer asks whether the topic exists.
	createInterval = 20 * time.Millisecond
	// maxSeen limits the number of topics that a client remembers. A full map is cleared.
	maxSeen = 1000
)

// seenTopics remembers when a client has last seen each topic, so that most requests need no lookup.
type seenTopics struct {
	mu     sync.Mutex
	topics map[string]seenTopic
}

type seenTopic struct {
	id [16]byte
	at time.Time
}

func (s *seenTopics) get(name string) seenTopic {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.topics[name]
}

// set records that a topic exists. It reports whether the topic has replaced another one with the same name.
func (s *seenTopics) set(name string, id [16]byte) (replaced bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before, known := s.topics[name]
	if s.topics == nil || len(s.topics) >= maxSeen {
		s.topics = map[string]seenTopic{}
	}
	s.topics[name] = seenTopic{id, time.Now()}
	return known && before.id != id
}

// creatingWriter returns a writer for the APIs of the REST proxy, which create a topic on its first use.
func (c *call) creatingWriter(topic string) *writer {
	return &writer{call: c, topic: topic, creates: !kafka.IsInternal(topic) && c.gateway.CreatesTopics()}
}

// create waits until the writer's topic exists. It returns an error if brokers refuse to create the topic. If it
// gives up waiting, it returns nil, and the write fails.
func (w *writer) create() error {
	if !w.creates || time.Since(w.own.seen.get(w.topic).at) < lookupInterval {
		return w.refused
	}
	ctx, cancel := context.WithTimeout(w.r.Context(), createTimeout)
	defer cancel()
	request := kmsg.NewPtrMetadataRequest()
	request.Topics, request.AllowAutoTopicCreation = []kmsg.MetadataRequestTopic{{Topic: &w.topic}}, true
	for {
		response, err := request.RequestWith(ctx, w.own.kafka)
		if err != nil || len(response.Topics) != 1 {
			w.creates = false
			return nil
		}
		switch topic := response.Topics[0]; {
		case topic.ErrorCode == 0:
			if w.own.seen.set(w.topic, topic.TopicID) {
				w.own.kafka.PurgeTopicsFromProducing(w.topic) // the Kafka client would keep writing to the old topic
			}
			return nil
		case !kerr.IsRetriable(kerr.ErrorForCode(topic.ErrorCode)):
			w.creates, w.refused = false, kerr.ErrorForCode(topic.ErrorCode)
			return w.refused
		}
		select {
		case <-time.After(createInterval):
		case <-ctx.Done():
		}
	}
}
