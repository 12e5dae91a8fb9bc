package api

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleCreateTopics creates topics. The request's idempotency token ensures that the topics are created only once,
// even if the request reaches two controllers.
func handleCreateTopics(a *API, r *request) {
	req := *r.body.(*kmsg.CreateTopicsRequest)
	var refused []kmsg.CreateTopicsResponseTopic
	repeated := repeats(a, req.Topics, func(t *kmsg.CreateTopicsRequestTopic) string { return t.Topic })
	refuse := func(code kafka.ErrorCode, text string) func(*kmsg.CreateTopicsRequestTopic) {
		return func(t *kmsg.CreateTopicsRequestTopic) {
			topic := kmsg.NewCreateTopicsResponseTopic()
			topic.Topic, topic.ErrorCode, topic.ErrorMessage = t.Topic, code.Code(), message(text)
			refused = append(refused, topic)
		}
	}
	req.Topics = permitted(a, req.Topics, func(t *kmsg.CreateTopicsRequestTopic) bool { return r.mayCreate(t.Topic) || repeated(t) },
		refuse(kafka.TopicAuthorizationFailed, "Authorization failed."))
	adopting := r.adoptions()
	allowed := make([]kmsg.CreateTopicsRequestTopic, 0, len(req.Topics))
	for _, t := range req.Topics {
		if err := a.admitTopic(adopting, &t); err != nil && !repeated(&t) {
			refuse(kafka.AsErrorCode(err), err.Error())(&t)
		} else {
			allowed = append(allowed, t)
		}
	}
	req.Topics = allowed
	m := r.mutations(6, req.ValidateOnly)
	req.Topics = admitted(m, req.Topics, a.newPartitions, refuse(kafka.ThrottlingQuotaExceeded, tooManyMutations))
	var letters letterTopics
	for _, t := range req.Topics {
		for _, c := range t.Configs {
			letters.note(kmsg.ConfigResourceTypeTopic, t.Topic, c.Name, c.Value)
		}
	}
	a.createTopics(r.token, &req, func(resp *kmsg.CreateTopicsResponse) {
		for i := range resp.Topics {
			t := &resp.Topics[i]
			if letters.result(kmsg.ConfigResourceTypeTopic, t.Topic, t.ErrorCode); t.ErrorCode != 0 {
				continue
			}
			m.succeeded(t.Topic)
			adopting.succeeded(t.Topic)
			if !r.sees(auth.DescribeConfigs, auth.Topic, t.Topic) {
				t.ConfigErrorCode, t.NumPartitions, t.ReplicationFactor, t.Configs = kafka.TopicAuthorizationFailed.Code(), -1, -1, nil
			}
		}
		resp.Topics, resp.ThrottleMillis = append(resp.Topics, refused...), m.finish()
		letters.reply(r, req.ValidateOnly, resp)
	})
}

// newPartitions returns a topic's name, and the number of partitions that creating it would add.
func (a *API) newPartitions(t *kmsg.CreateTopicsRequestTopic) (topic string, partitions int) {
	switch image := a.Image(); {
	case image.Topic(t.Topic) != nil:
		return t.Topic, 0
	case len(t.ReplicaAssignment) > 0:
		return t.Topic, len(t.ReplicaAssignment)
	case t.NumPartitions == -1:
		return t.Topic, int(a.Layers(image, "").Int("num.partitions"))
	}
	return t.Topic, int(t.NumPartitions)
}

// mayCreate reports whether the client may create a topic.
func (r *request) mayCreate(topic string) bool {
	return r.seesByCluster(auth.Create, topic) || r.may(auth.Create, auth.Topic, topic)
}

// handleCreatePartitions adds partitions to topics (KIP-195).
func handleCreatePartitions(a *API, r *request) {
	req := *r.body.(*kmsg.CreatePartitionsRequest)
	var refused []kmsg.CreatePartitionsResponseTopic
	repeated := repeats(a, req.Topics, func(t *kmsg.CreatePartitionsRequestTopic) string { return t.Topic })
	req.Topics = permitted(a, req.Topics, func(t *kmsg.CreatePartitionsRequestTopic) bool {
		return r.may(auth.Alter, auth.Topic, t.Topic) || repeated(t)
	}, func(t *kmsg.CreatePartitionsRequestTopic) {
		refused = append(refused, kmsg.CreatePartitionsResponseTopic{Topic: t.Topic, ErrorCode: kafka.TopicAuthorizationFailed.Code()})
	})
	adopting := r.adoptions()
	req.Topics = slices.DeleteFunc(slices.Clone(req.Topics), func(t kmsg.CreatePartitionsRequestTopic) bool {
		err := adopting.admit(t.Topic, &t.UnknownTags)
		if err == nil {
			err = a.authorizeAdoptedPartitions(r, &t)
		}
		if err == nil || repeated(&t) {
			return false
		}
		code, text := kafka.ErrorFields(err)
		refused = append(refused, kmsg.CreatePartitionsResponseTopic{Topic: t.Topic, ErrorCode: code, ErrorMessage: text})
		return true
	})
	m := r.mutations(3, req.ValidateOnly)
	req.Topics = admitted(m, req.Topics, func(t *kmsg.CreatePartitionsRequestTopic) (string, int) {
		if topic := a.Image().Topic(t.Topic); topic != nil {
			return t.Topic, int(t.Count) - len(topic.Partitions)
		}
		return t.Topic, 0
	}, func(t *kmsg.CreatePartitionsRequestTopic) {
		refused = append(refused, kmsg.CreatePartitionsResponseTopic{Topic: t.Topic, ErrorCode: kafka.ThrottlingQuotaExceeded.Code(), ErrorMessage: message(tooManyMutations)})
	})
	a.Controller.CreatePartitions(&req, func(resp *kmsg.CreatePartitionsResponse) {
		for _, t := range resp.Topics {
			if t.ErrorCode == 0 {
				m.succeeded(t.Topic)
				adopting.succeeded(t.Topic)
			}
		}
		resp.Topics, resp.ThrottleMillis = append(resp.Topics, refused...), m.finish()
		r.replyApplied(resp)
	})
}

// handleDeleteTopics deletes topics by name or id, unless delete.topic.enable is false.
func handleDeleteTopics(a *API, r *request) {
	req := *r.body.(*kmsg.DeleteTopicsRequest)
	if !a.Layers(a.Image(), "").Bool("delete.topic.enable") {
		code := kafka.TopicDeletionDisabled
		if req.Version < 3 { // older clients do not know it
			code = kafka.InvalidRequest
		}
		r.reply(refuseDeleteTopics(&req, code))
		return
	}
	if r.garblesPermanence(&req.UnknownTags) {
		r.reply(refuseDeleteTopics(&req, kafka.InvalidRequest))
		return
	}
	m := r.mutations(5, false)
	refused := r.admitDeletions(m, &req)
	a.Controller.DeleteTopicsAs(r.actor(), &req, func(topic string) (describe, remove bool) {
		if r.seesByCluster(auth.Delete, topic) {
			return true, true
		}
		return r.sees(auth.Describe, auth.Topic, topic), r.may(auth.Delete, auth.Topic, topic)
	}, func(resp *kmsg.DeleteTopicsResponse) {
		for _, t := range resp.Topics {
			if t.ErrorCode == 0 && t.Topic != nil {
				m.succeeded(*t.Topic)
			}
		}
		resp.Topics, resp.ThrottleMillis = append(resp.Topics, refused...), m.finish()
		r.replyApplied(resp)
	})
}

// admitDeletions removes the topics that exceed the client's quota from a request, and returns their results.
func (r *request) admitDeletions(m *mutations, req *kmsg.DeleteTopicsRequest) (refused []kmsg.DeleteTopicsResponseTopic) {
	image := r.session.api.Image()
	cost := func(t *metadata.Topic) (string, int) {
		if t == nil || !r.seesByCluster(auth.Delete, t.Name) && !r.sees(auth.Delete, auth.Topic, t.Name) {
			return "", 0 // charging the quota would reveal whether the topic exists
		}
		return t.Name, len(t.Partitions)
	}
	refuse := func(name *string, id kafka.TopicID) {
		refused = append(refused, kmsg.DeleteTopicsResponseTopic{Topic: name, TopicID: id,
			ErrorCode: kafka.ThrottlingQuotaExceeded.Code(), ErrorMessage: message(tooManyMutations)})
	}
	req.TopicNames = admitted(m, req.TopicNames, func(name *string) (string, int) { return cost(image.Topic(*name)) },
		func(name *string) { refuse(name, kafka.TopicID{}) })
	req.Topics = admitted(m, req.Topics, func(t *kmsg.DeleteTopicsRequestTopic) (string, int) {
		if t.Topic != nil {
			return cost(image.Topic(*t.Topic))
		}
		return cost(image.TopicByID(t.TopicID))
	}, func(t *kmsg.DeleteTopicsRequestTopic) { refuse(t.Topic, t.TopicID) })
	return refused
}

func refuseDeleteTopics(req *kmsg.DeleteTopicsRequest, code kafka.ErrorCode) *kmsg.DeleteTopicsResponse {
	resp := kmsg.NewPtrDeleteTopicsResponse()
	refuse := func(name *string, id kafka.TopicID) {
		t := kmsg.NewDeleteTopicsResponseTopic()
		t.Topic, t.TopicID, t.ErrorCode = name, id, code.Code()
		resp.Topics = append(resp.Topics, t)
	}
	for i := range req.TopicNames {
		refuse(&req.TopicNames[i], kafka.TopicID{})
	}
	for _, t := range req.Topics {
		refuse(t.Topic, t.TopicID)
	}
	return resp
}

// handleDeleteRecords deletes records before an offset (KIP-107). It responds once every live or electable replica has
// deleted them, or when the request times out.
func handleDeleteRecords(a *API, r *request) {
	req := r.body.(*kmsg.DeleteRecordsRequest)
	if r.garblesPermanence(&req.UnknownTags) {
		refused, _ := refuseChanges(req)
		r.reply(refused)
		return
	}
	resp := kmsg.NewPtrDeleteRecordsResponse()
	var left atomic.Int64
	left.Store(1) // delays the response until the loop below is done
	done := func() {
		if left.Add(-1) == 0 {
			r.reply(resp)
		}
	}
	var deletions []*replica.Deletion
	by := r.actor()
	for _, t := range req.Topics {
		var trimmer *replica.Trimmer
		if !by.Permanent {
			trimmer = a.Trash.Trimmer(t.Topic, by.User)
		}
		topic := kmsg.NewDeleteRecordsResponseTopic()
		topic.Topic = t.Topic
		topic.Partitions = make([]kmsg.DeleteRecordsResponseTopicPartition, len(t.Partitions))
		for i, want := range t.Partitions {
			part := &topic.Partitions[i]
			*part = kmsg.NewDeleteRecordsResponseTopicPartition()
			part.Partition, part.LowWatermark = want.Partition, -1
			p, code := r.partition(auth.Delete, t.Topic, want.Partition)
			if code != kafka.TopicAuthorizationFailed && kafka.IsInternal(t.Topic) {
				code = kafka.InvalidTopicException
			}
			if code != kafka.None {
				part.ErrorCode = code.Code()
				continue
			}
			left.Add(1)
			deleted := func(low int64, code kafka.ErrorCode) {
				part.LowWatermark, part.ErrorCode = low, code.Code()
				done()
			}
			deletions = append(deletions, &replica.Deletion{Partition: p, Offset: want.Offset, Trimmer: trimmer, Done: deleted})
		}
		resp.Topics = append(resp.Topics, topic)
	}
	a.Replicas.DeleteRecords(deletions, time.Duration(max(req.TimeoutMillis, 0))*time.Millisecond)
	done()
}

// handleElectLeaders elects preferred or unclean leaders (KIP-460).
func handleElectLeaders(a *API, r *request) {
	a.Controller.ElectLeaders(r.body.(*kmsg.ElectLeadersRequest), func(resp *kmsg.ElectLeadersResponse) { r.replyApplied(resp) })
}

// handleAlterPartition changes the ISR of a partition at its leader's request (KIP-497).
func handleAlterPartition(a *API, r *request) {
	a.Controller.AlterPartition(r.body.(*kmsg.AlterPartitionRequest), func(resp *kmsg.AlterPartitionResponse) { r.reply(resp) })
}

// handleAlterPartitionReassignments moves replicas to other brokers, or cancels such moves (KIP-455).
func handleAlterPartitionReassignments(a *API, r *request) {
	a.Controller.AlterPartitionReassignments(r.body.(*kmsg.AlterPartitionAssignmentsRequest), func(resp *kmsg.AlterPartitionAssignmentsResponse) { r.replyApplied(resp) })
}

// handleListPartitionReassignments lists the replicas that are being moved (KIP-455). A controller that has been
// replaced but does not know it yet would return stale data, so a majority of the quorum must first confirm that this
// controller is still the active one.
func handleListPartitionReassignments(a *API, r *request) {
	a.ActiveController.ConfirmLocal(func(active bool) {
		if !active {
			resp := kmsg.NewPtrListPartitionReassignmentsResponse()
			resp.ErrorCode = kafka.NotController.Code()
			r.reply(resp)
			return
		}
		a.Controller.ListPartitionReassignments(r.body.(*kmsg.ListPartitionReassignmentsRequest), func(resp *kmsg.ListPartitionReassignmentsResponse) { r.reply(resp) })
	})
}
