package simulation

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// topicAdmin creates and deletes topics, adds partitions and changes configs. After each change, it checks the result.
type topicAdmin struct {
	*client
	created   int
	busy      bool
	topic     string
	id        kafka.TopicID
	parts     int
	retention string // the value of retention.ms; "" for the default
	// sent contains all values of retention.ms that were sent for the topic. A node that forwards a request may send it
	// twice, and the second copy may arrive after later changes.
	sent []string
}

func newTopicAdmin(s *simulation) *topicAdmin {
	return &topicAdmin{client: newClient(s, "topic-admin")}
}

func (a *topicAdmin) idle() bool { return !a.busy }

func (a *topicAdmin) start() { a.schedule(a.create) }

// schedule runs the next step after a pause. Once the simulation has stopped injecting faults, it starts no more steps.
func (a *topicAdmin) schedule(step func()) {
	if a.busy = false; a.sim.healing {
		return
	}
	a.sim.after(a.sim.between(0, 2000*ms), func() {
		if !a.sim.healing {
			a.busy = true
			step()
		}
	})
}

func (a *topicAdmin) create() {
	a.created++
	a.topic, a.parts, a.retention = fmt.Sprintf("short-lived-%d", a.created%3), 1+a.sim.rand.IntN(3), ""
	a.sent = nil
	a.createTopic(a.topic, a.parts, nil, func(id kafka.TopicID) {
		_, used := a.sim.model.deletedTopics[id]
		a.sim.expect(!used, "topic id %v was used before", id)
		a.id = id
		a.sim.count("topics created", 1)
		a.schedule(a.change)
	})
}

func (a *topicAdmin) change() {
	switch a.sim.rand.IntN(4) {
	case 0:
		a.addPartitions(a.parts + 1)
	case 1:
		a.setRetention(strconv.Itoa(60000 + a.sim.rand.IntN(1000)))
	case 2:
		a.check()
	default:
		a.delete(a.sim.multiNode()) // a node that forwards the request may send it twice
	}
}

// check compares the topic with what was acknowledged, then schedules the next change.
func (a *topicAdmin) check() {
	a.describeTopics([]string{a.topic}, func(topics []kmsg.MetadataResponseTopic) {
		t := topics[0]
		if a.expectEventually(t.ErrorCode == 0 && kafka.TopicID(t.TopicID) == a.id && len(t.Partitions) == a.parts, a.check,
			"topic %s must have id %v and %d partitions, but Metadata returned %v, id %v and %d partitions",
			a.topic, a.id, a.parts, kafka.ErrorCode(t.ErrorCode), kafka.TopicID(t.TopicID), len(t.Partitions)) {
			a.checkRetention()
		}
	})
}

func (a *topicAdmin) checkRetention() {
	if a.retention == "" {
		a.schedule(a.change)
		return
	}
	request := kmsg.NewPtrDescribeConfigsRequest()
	resource := kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType, resource.ResourceName, resource.ConfigNames = kmsg.ConfigResourceTypeTopic, a.topic, []string{"retention.ms"}
	request.Resources = append(request.Resources, resource)
	a.callAny(request, int16(1+a.sim.rand.IntN(4)), func(r kmsg.Response) {
		response, ok := r.(*kmsg.DescribeConfigsResponse)
		if !ok {
			a.retry(a.checkRetention)
			return
		}
		got := response.Resources[0]
		if !a.expectEventually(got.ErrorCode == 0 && len(got.Configs) == 1, a.checkRetention,
			"DescribeConfigs of %s: %v", a.topic, kafka.ErrorCode(got.ErrorCode)) {
			return
		}
		value := got.Configs[0].Value
		valid := value != nil && (*value == a.retention || a.sim.multiNode() && slices.Contains(a.sent, *value))
		if a.expectEventually(valid, a.checkRetention, "retention.ms of %s is not %s", a.topic, a.retention) {
			a.schedule(a.change)
		}
	})
}

func (a *topicAdmin) addPartitions(to int) {
	request := kmsg.NewPtrCreatePartitionsRequest()
	request.TimeoutMillis = 5000
	topic := kmsg.NewCreatePartitionsRequestTopic()
	topic.Topic, topic.Count = a.topic, int32(to)
	request.Topics = append(request.Topics, topic)
	a.callAny(request, int16(a.sim.rand.IntN(4)), func(r kmsg.Response) {
		response, ok := r.(*kmsg.CreatePartitionsResponse)
		if ok {
			code := kafka.ErrorCode(response.Topics[0].ErrorCode)
			// INVALID_PARTITIONS means that an earlier request, whose response was lost, has already added the
			// partitions.
			if code == kafka.None || code == kafka.InvalidPartitions {
				a.parts = to
				a.check()
				return
			}
			a.expectError(code.Code(), "CreatePartitions of %s", a.topic)
		}
		a.retry(func() { a.addPartitions(to) })
	})
}

func (a *topicAdmin) setRetention(value string) {
	a.sent = append(a.sent, value)
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	resource := kmsg.NewIncrementalAlterConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeTopic, a.topic
	config := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	config.Name, config.Op, config.Value = "retention.ms", kmsg.IncrementalAlterConfigOpSet, kmsg.StringPtr(value)
	resource.Configs = append(resource.Configs, config)
	request.Resources = append(request.Resources, resource)
	a.callAny(request, int16(a.sim.rand.IntN(2)), func(r kmsg.Response) {
		response, ok := r.(*kmsg.IncrementalAlterConfigsResponse)
		if ok && response.Resources[0].ErrorCode == 0 {
			a.retention = value
			a.sim.count("configs set", 1)
			a.check()
			return
		}
		if ok {
			a.expectError(response.Resources[0].ErrorCode, "IncrementalAlterConfigs of %s", a.topic)
		}
		a.retry(func() { a.setRetention(value) })
	})
}

// delete deletes the topic. mayBeGone is set if an earlier request may have deleted it already.
func (a *topicAdmin) delete(mayBeGone bool) {
	request := kmsg.NewPtrDeleteTopicsRequest()
	request.TimeoutMillis, request.TopicNames = 5000, []string{a.topic}
	topic := kmsg.NewDeleteTopicsRequestTopic()
	topic.Topic = kmsg.StringPtr(a.topic)
	request.Topics = append(request.Topics, topic)
	a.callAny(request, int16(1+a.sim.rand.IntN(6)), func(r kmsg.Response) {
		response, ok := r.(*kmsg.DeleteTopicsResponse)
		if !ok {
			a.retry(func() { a.delete(true) })
			return
		}
		code := kafka.ErrorCode(response.Topics[0].ErrorCode)
		if code == kafka.None || code == kafka.UnknownTopicOrPartition && mayBeGone {
			a.sim.model.deletedTopics[a.id] = a.topic
			a.sim.count("topics deleted", 1)
			a.checkAllTopics(func() { a.schedule(a.create) })
			return
		}
		// The response comes from the active controller, which must know every topic that it has created.
		a.sim.expect(code != kafka.UnknownTopicOrPartition,
			"delete topic %s: it was created but does not exist", a.topic)
		a.expectError(code.Code(), "DeleteTopics of %s", a.topic)
		a.retry(func() { a.delete(mayBeGone || code == kafka.RequestTimedOut) })
	})
}
