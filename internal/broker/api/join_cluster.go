package api

import (
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleJoinCluster assigns a node id to a node that wants to join the cluster. A new node may ask any node, which
// forwards the request to the active controller.
func handleJoinCluster(a *API, r *request) {
	req := r.body.(*wire.JoinClusterRequest)
	switch {
	case r.session.principal.Type == auth.InvitationType:
		if strconv.FormatUint(req.RaftID, 10) != r.session.principal.Name {
			r.reply(&wire.JoinClusterResponse{ErrorCode: kafka.InvalidRequest.Code(), Message: "the invitation is for a node with a different raft id"})
			return
		}
		a.relayJoin(r, req, true)
	case req.Relayed:
		a.Controller.Serve(req, func(resp kmsg.Response) { r.reply(resp) })
	default:
		a.relayJoin(r, req, false)
	}
}

const noController = "the cluster currently has no active controller"

// relayJoin passes a request to the active controller. If the new node has an invitation, the response also contains
// the cluster's secrets.
func (a *API) relayJoin(r *request, req *wire.JoinClusterRequest, invited bool) {
	relayed := *req
	if relayed.Relayed = true; !invited {
		relayed.CertificateRequest, relayed.Revoke = nil, false // only a node with an invitation may set these fields
	}
	a.ActiveController.Call(&relayed, func(response kmsg.Response, err error) {
		resp, ok := response.(*wire.JoinClusterResponse)
		if err != nil || !ok {
			resp = &wire.JoinClusterResponse{ErrorCode: kafka.NotController.Code(), Message: noController}
		}
		image := a.Image()
		resp.Cluster = image.ClusterID()
		resp.Nodes = nil
		image.Brokers(func(b *metadata.Broker) bool {
			if len(b.Endpoints) > 0 {
				resp.Nodes = append(resp.Nodes, wire.NodeAddress{Node: int32(b.ID), Host: b.Endpoints[0].Host, Port: b.Endpoints[0].Port})
			}
			return true
		})
		if invited && resp.ErrorCode == 0 && !req.Revoke {
			if resp.Secrets, err = a.Admit(auth.NodeIdentity{Cluster: resp.Cluster, Node: kafka.NodeID(resp.Node)}, req); err != nil {
				resp = &wire.JoinClusterResponse{ErrorCode: kafka.InvalidRequest.Code(), Message: err.Error()}
			} else {
				r.session.audit(AuditEvent{Type: AuditSecurity, Subject: fmt.Sprint("Node/", resp.Node), Granted: true, Reason: "a node used an invitation"})
			}
		}
		r.reply(resp)
	})
}

// maxInvitedRequest limits the size of requests from a node that has not joined yet.
const maxInvitedRequest = 64 << 10

// invitedSession is the session of a node with an invitation, which may only join the cluster.
type invitedSession struct{ *session }

func (s invitedSession) Request(frame []byte, slot server.Slot) error {
	if h, err := wire.ParseHeader(frame); err != nil || h.Key != wire.KeyJoinCluster || len(frame) > maxInvitedRequest {
		return fmt.Errorf("%w: a node with an invitation may only join the cluster", wire.ErrMalformed)
	}
	return s.session.Request(frame, slot)
}
