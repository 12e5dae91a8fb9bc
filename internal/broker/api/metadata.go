package api

import (
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/usage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleMetadata describes topics and brokers, and creates missing topics if both the client and
// auto.create.topics.enable allow it (KIP-4, KIP-516).
func handleMetadata(a *API, r *request) {
	req := r.body.(*kmsg.MetadataRequest)
	if code := checkMetadataRequest(req); code != kafka.None {
		answerInvalidMetadata(r, req, code)
		return
	}
	req.Topics = distinct(req.Topics, func(t *kmsg.MetadataRequestTopic) topicReference {
		if t.Topic == nil {
			return topicReference{id: t.TopicID}
		}
		return topicReference{*t.Topic, t.TopicID}
	})
	size := a.metadataSize(req)
	if !r.reserve(size) {
		return
	}
	hasProduced := r.session.usedAPIs[kmsg.Produce] // the answer may come from another goroutine
	producer := r.likelyProducer(req)
	answer := func() { a.build(size, func() { a.answerMetadata(r, req, producer, hasProduced) }) }
	if r.missesTopic(req) {
		a.ActiveController.Barrier(func(bool) { answer() })
		return
	}
	a.Liveness.Settled(answer)
}

// topicReference is how a request identifies a topic: by name or by id.
type topicReference struct {
	name string
	id   kafka.TopicID
}

// missesTopic reports whether the request names a topic that this node does not know. The topic may have just been
// created through another node.
func (r *request) missesTopic(req *kmsg.MetadataRequest) bool {
	image := r.session.api.Image()
	return slices.ContainsFunc(req.Topics, func(t kmsg.MetadataRequestTopic) bool {
		if t.TopicID != [16]byte{} {
			return image.TopicByID(t.TopicID) == nil
		}
		return t.Topic != nil && image.Topic(*t.Topic) == nil && r.may(auth.Describe, auth.Topic, *t.Topic)
	})
}

func (a *API) answerMetadata(r *request, req *kmsg.MetadataRequest, producer *usage.Meter, hasProduced bool) {
	missing := a.toCreate(req)
	// As in Kafka, the response is sent before the missing topics are created. It contains UNKNOWN_TOPIC_OR_PARTITION
	// for them, and clients retry. This way, a client that checks whether a topic was deleted gets the right answer,
	// even if it allows auto-creation.
	resp := a.metadata(r, req)
	if a.Authorizer != nil && len(missing) > 0 {
		missing = r.refuseCreation(resp, missing)
	}
	if len(missing) > 0 {
		missing = a.refuseByPolicy(producer, resp, missing)
		missing = a.refuseCaseCollisions(resp, missing)
	}
	if producer != nil {
		a.noteRefusedTopics(producer, req, resp)
	}
	if hasProduced && len(missing) > 0 {
		a.announceRecreation(resp, missing)
	}
	if wantsAllTopics(req) {
		const perTopic, perPartition = 40, 44 // encoded, with three replicas
		for _, t := range resp.Topics {
			r.frameSize += perTopic + len(*t.Topic) + perPartition*len(t.Partitions)
		}
	}
	r.reply(resp)
	if len(missing) > 0 {
		a.autoCreate(r.session.peer, r.session.caller(), producer, missing)
	}
}

// refuseCreation returns the missing topics that the client may create. For the rest, it sets the error in the response
// to TOPIC_AUTHORIZATION_FAILED.
func (r *request) refuseCreation(resp *kmsg.MetadataResponse, missing []string) []string {
	refused := map[string]bool{}
	missing = slices.DeleteFunc(missing, func(name string) bool {
		refused[name] = !r.may(auth.Describe, auth.Topic, name) || !r.mayCreate(name)
		return refused[name]
	})
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.ErrorCode == kafka.UnknownTopicOrPartition.Code() && t.Topic != nil && refused[*t.Topic] {
			t.ErrorCode = kafka.TopicAuthorizationFailed.Code()
		}
	}
	return missing
}

// metadataSize estimates the size of a response before it is built.
func (a *API) metadataSize(req *kmsg.MetadataRequest) int64 {
	const perTopic, perPartition = 200, 250
	image := a.Image()
	if wantsAllTopics(req) {
		return int64(image.TopicCount()*perTopic + image.PartitionCount()*perPartition)
	}
	size := len(req.Topics) * perTopic
	for i := range req.Topics {
		if t := findTopic(image, &req.Topics[i]); t != nil {
			size += len(t.Partitions) * perPartition
		}
	}
	return int64(size)
}

func wantsAllTopics(req *kmsg.MetadataRequest) bool {
	return req.Topics == nil || req.Version == 0 && len(req.Topics) == 0
}

// findTopic returns the topic that a request refers to by name or id, or nil.
func findTopic(image *metadata.Image, want *kmsg.MetadataRequestTopic) *metadata.Topic {
	switch {
	case want.TopicID != [16]byte{}:
		return image.TopicByID(want.TopicID)
	case want.Topic != nil:
		return image.Topic(*want.Topic)
	}
	return nil
}

// checkMetadataRequest rejects topic ids in versions that do not support them.
func checkMetadataRequest(req *kmsg.MetadataRequest) kafka.ErrorCode {
	for i := range req.Topics {
		t := &req.Topics[i]
		if req.Version < 12 && (t.TopicID != [16]byte{} || t.Topic == nil) {
			return kafka.InvalidRequest
		}
	}
	return kafka.None
}

func answerInvalidMetadata(r *request, req *kmsg.MetadataRequest, code kafka.ErrorCode) {
	resp := kmsg.NewPtrMetadataResponse()
	for _, t := range req.Topics {
		topic := kmsg.NewMetadataResponseTopic()
		topic.Topic, topic.TopicID, topic.ErrorCode = t.Topic, t.TopicID, code.Code()
		if topic.Topic == nil {
			topic.Topic = kmsg.StringPtr("")
		}
		resp.Topics = append(resp.Topics, topic)
	}
	r.reply(resp)
}

// toCreate returns the topics in the request that do not exist and may be created.
func (a *API) toCreate(req *kmsg.MetadataRequest) []string {
	// Versions before 4 always allow auto-creation. They lack the AllowAutoTopicCreation field, so the field is always
	// false for them.
	if req.Version >= 4 && !req.AllowAutoTopicCreation || !a.Layers(a.Image(), "").Bool("auto.create.topics.enable") {
		return nil
	}
	image := a.Image()
	var names []string
	for i := range req.Topics {
		if name := req.Topics[i].Topic; name != nil && image.Topic(*name) == nil && kafka.CheckTopicName(*name) == nil {
			names = append(names, *name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// AutoCreate starts creating a topic that this node needs. An internal topic gets its own configs instead of the given
// ones.
func (a *API) AutoCreate(name string, configs ...kmsg.CreateTopicsRequestTopicConfig) {
	a.autoCreate(server.Peer{}, auth.Identity{}, nil, []string{name}, configs...)
}

// autoCreate starts creating topics. It does not wait, because clients retry until the topics exist. The audit
// log names the client, which is the zero value if this node needs the topics. producer may be nil.
func (a *API) autoCreate(
	peer server.Peer, client auth.Identity, producer *usage.Meter, names []string, configs ...kmsg.CreateTopicsRequestTopicConfig,
) {
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Version, create.TimeoutMillis = 7, int32(forwardTimeout.Milliseconds())
	var created []string
	for _, name := range names {
		internal := config.InternalTopicNamed(name)
		if internal == nil && kafka.IsInternal(name) || a.Replicas.HasStrays(name) || !a.creating.add(name) {
			continue
		}
		if internal != nil {
			a.ensureInternalTopic(peer, internal, func() { a.creating.remove(name) })
			continue
		}
		created = append(created, name)
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor, topic.Configs = name, -1, -1, configs
		create.Topics = append(create.Topics, topic)
	}
	if len(create.Topics) > 0 {
		principal := ""
		if client.Principal != (auth.Principal{}) {
			principal = client.Encode()
		}
		a.askController(peer, principal, create, func(done func()) {
			a.createTopics([16]byte{}, create, func(resp *kmsg.CreateTopicsResponse) {
				if a.Audit != nil && principal != "" {
					s := &session{api: a, peer: peer}
					s.become(client)
					(&request{session: s, body: create}).auditChange(a.Image(), resp)
				}
				a.noteNotCreated(producer, resp)
				done()
			})
		}, func(remote kmsg.Response) {
			if resp, ok := remote.(*kmsg.CreateTopicsResponse); ok {
				a.noteNotCreated(producer, resp)
			}
			a.creating.remove(created...)
		})
	}
}

// nameSet is a set of names that is safe for concurrent use.
type nameSet struct {
	mu    sync.Mutex
	names map[string]bool
}

// add adds a name and reports whether it is new.
func (s *nameSet) add(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.names[name] {
		return false
	}
	if s.names == nil {
		s.names = map[string]bool{}
	}
	s.names[name] = true
	return true
}

func (s *nameSet) remove(names ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range names {
		delete(s.names, name)
	}
}

func (a *API) metadata(r *request, req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	image := a.Image()
	resp := kmsg.NewPtrMetadataResponse()
	for _, e := range a.liveBrokers(image, r.session.peer) {
		b := kmsg.NewMetadataResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = int32(e.Node), e.Host, e.Port, message(e.Rack)
		resp.Brokers = append(resp.Brokers, b)
	}
	resp.ClusterID = kmsg.StringPtr(image.ClusterID())
	// Name this node as the controller: every broker accepts requests for the controller and forwards them.
	resp.ControllerID = int32(a.Node)
	if req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = r.clusterOperations()
	}
	if wantsAllTopics(req) {
		resp.Topics = make([]kmsg.MetadataResponseTopic, 0, image.TopicCount())
		for _, topic := range a.allTopics.of(image) {
			if r.sees(auth.Describe, auth.Topic, *topic.Topic) {
				resp.Topics = append(resp.Topics, r.withOperations(topic, req))
			}
		}
		return resp
	}
	for i := range req.Topics {
		resp.Topics = append(resp.Topics, r.namedTopic(image, &req.Topics[i], req))
	}
	return resp
}

// namedTopic describes a topic that the request refers to by name or id.
func (r *request) namedTopic(image *metadata.Image, want *kmsg.MetadataRequestTopic, req *kmsg.MetadataRequest) kmsg.MetadataResponseTopic {
	found := findTopic(image, want)
	missing := kafka.UnknownTopicOrPartition
	switch {
	case found != nil && r.may(auth.Describe, auth.Topic, found.Name):
		return r.withOperations(topicMetadata(image, found), req)
	case found != nil || want.TopicID == [16]byte{} && want.Topic != nil && !r.may(auth.Describe, auth.Topic, *want.Topic):
		return refusedTopic(want)
	}
	if want.TopicID != [16]byte{} {
		missing = kafka.UnknownTopicID
	} else if want.Topic != nil && kafka.CheckTopicName(*want.Topic) != nil {
		missing = kafka.InvalidTopicException
	} else if want.Topic != nil && r.session.api.isRestoring(*want.Topic) {
		missing = kafka.LeaderNotAvailable // librdkafka drops the records for a topic that is unknown
	}
	topic := kmsg.NewMetadataResponseTopic()
	topic.ErrorCode, topic.Topic, topic.TopicID = missing.Code(), want.Topic, want.TopicID
	if missing == kafka.UnknownTopicID { // if the request has both a name and an id, the name is ignored
		topic.Topic = nil
	}
	if topic.Topic == nil && req.Version < 12 {
		topic.Topic = kmsg.StringPtr("")
	}
	if req.IncludeTopicAuthorizedOperations && topic.Topic != nil && missing != kafka.UnknownTopicID {
		topic.AuthorizedOperations = r.authorizedOperations(auth.Topic, *topic.Topic)
	}
	return topic
}

// refusedTopic returns the response entry for a topic that the client may not describe. The entry is the same whether
// or not the topic exists.
func refusedTopic(want *kmsg.MetadataRequestTopic) kmsg.MetadataResponseTopic {
	topic := kmsg.NewMetadataResponseTopic()
	topic.ErrorCode, topic.TopicID = kafka.TopicAuthorizationFailed.Code(), want.TopicID
	if topic.TopicID == [16]byte{} {
		topic.Topic = want.Topic
	}
	return topic
}

// withOperations adds what the client may do with a topic, if it has asked for that.
func (r *request) withOperations(topic kmsg.MetadataResponseTopic, req *kmsg.MetadataRequest) kmsg.MetadataResponseTopic {
	if req.IncludeTopicAuthorizedOperations {
		topic.AuthorizedOperations = r.authorizedOperations(auth.Topic, *topic.Topic)
	}
	return topic
}

func topicMetadata(image *metadata.Image, t *metadata.Topic) kmsg.MetadataResponseTopic {
	topic := kmsg.NewMetadataResponseTopic()
	topic.Topic, topic.TopicID, topic.IsInternal = kmsg.StringPtr(t.Name), t.ID, kafka.IsInternal(t.Name)
	topic.Partitions = make([]kmsg.MetadataResponseTopicPartition, 0, len(t.Partitions))
	for _, p := range t.Partitions {
		part := kmsg.NewMetadataResponseTopicPartition()
		part.Partition, part.Leader, part.LeaderEpoch = p.Number, int32(p.Leader), p.LeaderEpoch
		part.Replicas, part.ISR = nodeIDs(p.Replicas), nodeIDs(p.ISR)
		part.OfflineReplicas = offlineReplicas(image, p)
		if p.Leader == kafka.NoNode {
			part.ErrorCode = kafka.LeaderNotAvailable.Code()
		}
		topic.Partitions = append(topic.Partitions, part)
	}
	return topic
}

func offlineReplicas(image *metadata.Image, p *metadata.Partition) []int32 {
	offline := []int32{}
	for _, id := range p.Replicas {
		if b := image.Broker(id); b == nil || b.Fenced {
			offline = append(offline, int32(id))
		}
	}
	return offline
}
