package api

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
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
	r.reply(resp)
}
