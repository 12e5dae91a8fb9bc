package api

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleFindCoordinator returns the node that coordinates a group, a transactional id or a share partition (KIP-699).
// The first request creates the coordinator's state topic.
func handleFindCoordinator(a *API, r *request) {
	req := r.body.(*kmsg.FindCoordinatorRequest)
	topic := config.CoordinatorTopic(req.CoordinatorType)
	keys := req.CoordinatorKeys
	if req.Version < 4 {
		keys = []string{req.CoordinatorKey}
	}
	mayFind := func(key string) bool { return r.checkCoordinator(req.CoordinatorType, key) == kafka.None }
	if topic == nil || a.Image().Topic(topic.Name) != nil || !slices.ContainsFunc(keys, mayFind) {
		// If a broker is suspected of having failed, delay the response until that is resolved. A client that is sent
		// to a dead coordinator would back off before it retries.
		a.Liveness.Settled(func() { r.reply(a.coordinators(r, req)) })
		return
	}
	a.ensureInternalTopic(r.session.peer, topic, func() { r.reply(a.coordinators(r, req)) })
}

// ensureInternalTopic asks the active controller to create an internal topic if it does not exist. It calls done once
// the topic is in this node's metadata or creation has failed. If the active controller is on another node, this node
// sends it a FindCoordinator request, which makes it create the topic.
func (a *API) ensureInternalTopic(peer server.Peer, topic *config.InternalTopic, done func()) {
	request := kmsg.NewPtrFindCoordinatorRequest()
	request.Version, request.CoordinatorType = 3, topic.Coordinator
	a.askController(peer, "", request, func(done func()) { a.createInternalTopic(topic, done) }, func(kmsg.Response) { done() })
}

func (a *API) createInternalTopic(topic *config.InternalTopic, done func()) {
	if a.Replicas.HasStrays(topic.Name) { // see admitTopic
		done()
		return
	}
	l := a.Layers(a.Image(), "")
	spec := controller.TopicSpec{
		Name: topic.Name, Partitions: int32(l.Int(topic.Partitions)), ReplicationFactor: int16(l.Int(topic.ReplicationFactor)),
	}
	for _, c := range topic.Configs(l) {
		spec.Configs = append(spec.Configs, metadata.ConfigEntry{Key: c[0], Value: c[1]})
	}
	a.Controller.EnsureTopic(spec, func(error) { a.AfterApplied(done) })
}

func (a *API) coordinators(r *request, req *kmsg.FindCoordinatorRequest) *kmsg.FindCoordinatorResponse {
	resp := kmsg.NewPtrFindCoordinatorResponse()
	if req.Version < 4 {
		c := a.coordinator(r, req, req.CoordinatorKey)
		resp.ErrorCode, resp.ErrorMessage, resp.NodeID, resp.Host, resp.Port = c.ErrorCode, c.ErrorMessage, c.NodeID, c.Host, c.Port
		return resp
	}
	for _, key := range req.CoordinatorKeys {
		resp.Coordinators = append(resp.Coordinators, a.coordinator(r, req, key))
	}
	return resp
}

func (a *API) coordinator(r *request, req *kmsg.FindCoordinatorRequest, key string) kmsg.FindCoordinatorResponseCoordinator {
	c := kmsg.NewFindCoordinatorResponseCoordinator()
	c.Key, c.NodeID, c.Port = key, -1, -1
	fail := func(code kafka.ErrorCode, why string) kmsg.FindCoordinatorResponseCoordinator {
		c.ErrorCode, c.ErrorMessage = code.Code(), message(why)
		return c
	}
	if code := r.checkCoordinator(req.CoordinatorType, key); code != kafka.None {
		if code == kafka.TransactionalIDAuthorizationFailed {
			a.noteRefusedStart(r.receipt.meter, wire.LossTransactionDenied)
		}
		return fail(code, "")
	}
	internal := config.CoordinatorTopic(req.CoordinatorType)
	var number int32
	switch req.CoordinatorType {
	case config.GroupCoordinator:
		number = a.Groups.PartitionFor(key)
	case config.TransactionCoordinator:
		number = a.Transactions.PartitionFor(key)
	case config.ShareCoordinator:
		partition, err := kafka.ParseSharePartition(key)
		if req.Version < 6 {
			return fail(kafka.InvalidRequest, "share coordinators require version 6 of the request")
		} else if err != nil {
			return fail(kafka.InvalidRequest, err.Error())
		}
		number = a.ShareStates.PartitionFor(partition.String())
	default:
		return fail(kafka.InvalidRequest, fmt.Sprintf("unknown coordinator type %d", req.CoordinatorType))
	}
	image := a.Image()
	p := image.Partition(internal.Name, number)
	if p == nil || p.Leader == kafka.NoNode {
		return fail(kafka.CoordinatorNotAvailable, "")
	}
	e, ok := a.endpoint(image, r.session.peer, p.Leader)
	if !ok {
		return fail(kafka.CoordinatorNotAvailable, "")
	}
	c.NodeID, c.Host, c.Port = int32(e.Node), e.Host, e.Port
	return c
}

// checkCoordinator returns an error if the client may not look up the coordinator for a key.
func (r *request) checkCoordinator(coordinatorType int8, key string) kafka.ErrorCode {
	operation, resource := auth.Describe, auth.Group
	switch coordinatorType {
	case config.TransactionCoordinator:
		resource = auth.TransactionalID
	case config.ShareCoordinator:
		operation, resource, key = auth.ClusterAction, auth.Cluster, auth.ClusterName
	}
	if !r.may(operation, resource, key) {
		return notAuthorized[resource]
	}
	return kafka.None
}
