package api

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group/streams"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleStreamsGroupHeartbeat lets a member join, stay in or leave a streams group (KIP-1071).
func handleStreamsGroupHeartbeat(a *API, r *request) {
	req := r.body.(*kmsg.StreamsGroupHeartbeatRequest)
	if r.refused(auth.Read, auth.Group, req.Group) {
		return
	}
	if a.Authorizer != nil {
		for _, name := range streams.TopologyTopics(req.Topology) {
			if r.refused(auth.Describe, auth.Topic, name) {
				return
			}
		}
	}
	if !r.reserve(a.Groups.StreamsHeartbeatSize(req.Group)) {
		return
	}
	client := streams.Client{Client: r.client()}
	// The client may re-authenticate or disconnect while the topics are being created, so the creator gets its own
	// session.
	creator := &session{api: a, peer: r.session.peer, address: r.session.address}
	creator.become(r.session.caller())
	client.Creator = topicCreator{&request{header: r.header, session: creator}}
	confirmFinal(a, func(done func(*kmsg.StreamsGroupHeartbeatResponse)) {
		a.Groups.StreamsGroupHeartbeat(client, req, done)
	},
		func(resp *kmsg.StreamsGroupHeartbeatResponse, visit func(*int16)) { visit(&resp.ErrorCode) },
		func(resp *kmsg.StreamsGroupHeartbeatResponse) {
			size := int64(0)
			if resp.PartitionsByUserEndpoint != nil {
				size = a.Groups.StreamsHeartbeatSize(req.Group)
			}
			a.build(size, func() { r.reply(resp) })
		})
}

// topicCreator implements streams.TopicCreator. It creates topics as if the client had sent a CreateTopics request, so
// that the client's permissions and quotas apply, and the audit log names the client.
type topicCreator struct{ heartbeat *request }

func (c topicCreator) MayCreate(topic string) bool { return c.heartbeat.mayCreate(topic) }

func (c topicCreator) Create(topics []kmsg.CreateTopicsRequestTopic, done func(failures []string)) {
	s := c.heartbeat.session
	s.api.local.Do(func() {
		create := kmsg.NewPtrCreateTopicsRequest()
		create.Version, create.TimeoutMillis, create.Topics = 7, int32(forwardTimeout.Milliseconds()), topics
		h := wire.Header{Key: create.Key(), Version: create.Version, ClientID: c.heartbeat.header.ClientID}
		s.api.passToController(&request{
			session: s, header: h, body: create, frame: wire.AppendRequest(nil, 0, string(h.ClientID), create)[4:],
			slot: &forwardedSlot{answered: func(frame []byte) { done(creationFailures(create, frame)) }},
		}, s.api.rows[h.Key])
	})
}

// creationFailures describes the errors in the response to a CreateTopics request.
func creationFailures(req *kmsg.CreateTopicsRequest, frame []byte) (failures []string) {
	resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
	if len(frame) < 4 || wire.ReadResponse(frame[4:], 0, resp) != nil {
		return []string{"the controller did not respond"}
	}
	for _, t := range resp.Topics {
		code := kafka.ErrorCode(t.ErrorCode)
		if code == kafka.None || code == kafka.TopicAlreadyExists {
			continue
		}
		why := code.Error()
		if t.ErrorMessage != nil {
			why = *t.ErrorMessage
		}
		failures = append(failures, fmt.Sprintf("%s (%s)", t.Topic, why))
	}
	return failures
}

// handleStreamsGroupDescribe describes streams groups, their topologies and their members (KIP-1071).
func handleStreamsGroupDescribe(a *API, r *request) {
	req := r.body.(*kmsg.StreamsGroupDescribeRequest)
	req.Groups = distinct(req.Groups, func(name *string) string { return *name })
	var refused []kmsg.StreamsGroupDescribeResponseGroup
	refuse := func(id string, code kafka.ErrorCode) kmsg.StreamsGroupDescribeResponseGroup {
		group := kmsg.NewStreamsGroupDescribeResponseGroup()
		group.Group, group.ErrorCode = id, code.Code()
		return group
	}
	req.Groups = permitted(a, req.Groups, func(id *string) bool { return r.may(auth.Describe, auth.Group, *id) },
		func(id *string) { refused = append(refused, refuse(*id, kafka.GroupAuthorizationFailed)) })
	size := a.Groups.DescribeSize(req.Groups)
	if !r.reserve(size) {
		return
	}
	a.Groups.StreamsGroupDescribe(req, func(resp *kmsg.StreamsGroupDescribeResponse) {
		a.build(size, func() { // don't block the coordinator on a large response
			for i := range resp.Groups {
				g := &resp.Groups[i]
				if !r.mayDescribeTopology(g.Group, g.Topology) {
					*g = refuse(g.Group, kafka.TopicAuthorizationFailed)
				}
				if req.IncludeAuthorizedOperations && g.ErrorCode == 0 {
					g.AuthorizedOperations = r.authorizedOperations(auth.Group, g.Group)
				}
			}
			resp.Groups = append(resp.Groups, refused...)
			r.reply(resp)
		})
	})
}

// mayDescribeTopology reports whether the client may describe all topics of a group's topology, which may be nil. A query's
// internal topics are hidden from wildcards, but their names only repeat that of its group.
func (r *request) mayDescribeTopology(group string, t *kmsg.StreamsGroupDescribeResponseGroupTopology) bool {
	if t == nil || r.session.api.Authorizer == nil {
		return true
	}
	hidden := func(topic string) bool {
		query, _ := wire.QueryApplicationOf(topic)
		return query != group && !r.may(auth.Describe, auth.Topic, topic)
	}
	for _, s := range t.Subtopologies {
		if slices.ContainsFunc(slices.Concat(s.SourceTopics, s.RepartitionSinkTopics), hidden) ||
			slices.ContainsFunc(slices.Concat(s.StateChangelogTopics, s.RepartitionSourceTopics),
				func(t kmsg.TopicInfo) bool { return hidden(t.Topic) }) {
			return false
		}
	}
	return true
}

// handleStreamsGroupTopologyDescriptionUpdate responds like a Kafka broker without a topology description plugin, which
// is Kafka's default (KIP-1331). Members send this request only if a heartbeat response asks for it, and Gregor never
// asks.
func handleStreamsGroupTopologyDescriptionUpdate(_ *API, r *request) {
	req := r.body.(*kmsg.StreamsGroupTopologyDescriptionUpdateRequest)
	if r.refused(auth.Read, auth.Group, req.Group) {
		return
	}
	resp := kmsg.NewPtrStreamsGroupTopologyDescriptionUpdateResponse()
	resp.ErrorCode = kafka.UnsupportedVersion.Code()
	resp.ErrorMessage = message("The broker has no streams group topology description plugin configured.")
	r.reply(resp)
}
