package api

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// The endpoint types of KIP-919. All Gregor listeners are of type endpointBrokers.
const (
	endpointBrokers     = 1
	endpointControllers = 2
)

// handleDescribeCluster returns the cluster's id and brokers (KIP-700, KIP-919, KIP-1073).
func handleDescribeCluster(a *API, r *request) {
	req := r.body.(*kmsg.DescribeClusterRequest)
	resp := kmsg.NewPtrDescribeClusterResponse()
	if req.Version >= 1 && req.EndpointType != endpointBrokers {
		code, why := kafka.MismatchedEndpointType, "this listener is for brokers, not for controllers"
		if req.EndpointType != endpointControllers {
			code, why = kafka.UnsupportedEndpointType, fmt.Sprintf("unknown endpoint type %d", req.EndpointType)
		}
		resp.ErrorCode, resp.ErrorMessage = code.Code(), message(why)
		r.reply(resp)
		return
	}
	image := a.Image()
	resp.ClusterID = image.ClusterID()
	resp.ControllerID = int32(a.Node) // any broker can forward requests to the controller
	for _, e := range a.liveBrokers(image, r.session.peer) {
		b := kmsg.NewDescribeClusterResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = int32(e.Node), e.Host, e.Port, message(e.Rack)
		resp.Brokers = append(resp.Brokers, b)
	}
	if req.IncludeFencedBrokers {
		image.Brokers(func(b *metadata.Broker) bool {
			if !b.Fenced || b.ID == a.Node {
				return true
			}
			if e, ok := a.endpoint(image, r.session.peer, b.ID); ok {
				fenced := kmsg.NewDescribeClusterResponseBroker()
				fenced.NodeID, fenced.Host, fenced.Port = int32(b.ID), e.Host, e.Port
				fenced.Rack, fenced.IsFenced = message(e.Rack), true
				resp.Brokers = append(resp.Brokers, fenced)
			}
			return true
		})
	}
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = r.clusterOperations()
	}
	tagNodes(&resp.UnknownTags, wire.OtherListenersTag, a.onOtherListeners(image, r.session.peer))
	r.reply(resp)
}

// handleBrokerRequest handles the requests that brokers send to the active controller: registration, heartbeats,
// producer id allocation and replica directory assignment (KIP-500). When a broker registers or sends a heartbeat, the
// session records the broker's id, so that Closed can report the broker as possibly failed when the connection ends.
func handleBrokerRequest(a *API, r *request) {
	switch req := r.body.(type) {
	case *kmsg.BrokerRegistrationRequest:
		r.session.broker = kafka.NodeID(req.BrokerID)
	case *kmsg.BrokerHeartbeatRequest:
		r.session.broker = kafka.NodeID(req.BrokerID)
		a.Liveness.Alive(r.session.broker)
	}
	a.Controller.Serve(r.body, func(resp kmsg.Response) { r.reply(resp) })
}

// handleUnregisterBroker removes a broker from the metadata (KIP-500).
func handleUnregisterBroker(a *API, r *request) {
	a.Controller.UnregisterBroker(r.body.(*kmsg.UnregisterBrokerRequest), func(resp *kmsg.UnregisterBrokerResponse) { r.replyApplied(resp) })
}

// handleUpdateFeatures raises or lowers feature levels (KIP-584).
func handleUpdateFeatures(a *API, r *request) {
	a.Controller.UpdateFeatures(r.body.(*kmsg.UpdateFeaturesRequest), func(resp *kmsg.UpdateFeaturesResponse) { r.replyApplied(resp) })
}

// handleProgress receives the durable end offsets of a follower's logs.
func handleProgress(a *API, r *request) {
	a.Replicas.Progress(r.body.(*wire.ProgressRequest))
	r.reply(new(wire.ProgressResponse))
}

// handleService handles another node's request about tiered storage, the backup, a link or an erasure.
func handleService(a *API, r *request) { a.Calls.Serve(r.body.(*wire.ServiceRequest), r.reply) }
