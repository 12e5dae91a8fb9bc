package api

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// Clients may send controller requests to any node. A node that does not host the active controller forwards them
// unchanged and relays the responses. Clients never see NOT_CONTROLLER and do not need to know where the controller is.

// forwardTimeout is the maximum time a request waits for an active controller. The request itself, or its API's row in
// the dispatch table (table.go), may set a shorter timeout.
const forwardTimeout = 30 * time.Second

// passToController routes a request to the active controller.
func (a *API) passToController(r *request, row *row) {
	if r.session.forwarded {
		a.serveForwarded(r, row)
		return
	}
	timeout := forwardTimeout
	if row.timeout != 0 {
		timeout = row.timeout
	}
	if t, ok := r.body.(kmsg.TimeoutRequest); ok && t.Timeout() > 0 {
		timeout = min(timeout, time.Duration(t.Timeout())*time.Millisecond)
	}
	binary.BigEndian.PutUint64(r.token[:8], a.Runtime.Rand().Uint64())
	binary.BigEndian.PutUint64(r.token[8:], a.Runtime.Rand().Uint64())
	a.forward(r.session.peer, r.session.caller().Encode(), r.frame, r.token, timeout, func(answered func(kmsg.Response, error)) {
		local := *r
		local.intercept = func(resp kmsg.Response) {
			if hasError(resp, kafka.NotController) {
				answered(nil, kafka.NotController)
				return
			}
			answered(resp, nil)
		}
		row.serve(a, &local)
	}, func(resp kmsg.Response, err error) {
		if row.quota == quota.Mutations && err == nil {
			r.muteFor(resp)
		}
		remote, ok := resp.(*wire.ForwardResponse)
		switch {
		case ok && remote.ErrorCode != kafka.None.Code():
			a.refuseForController(r, row, kafka.ErrorCode(remote.ErrorCode), "the active controller is running an older version that does not support this request")
			return
		case ok:
			r.countRelayed(remote.Frame)
			r.slot.Send(append(r.slot.Buffer(), remote.Frame...), nil)
			return
		}
		if err != nil {
			a.refuseForController(r, row, kafka.RequestTimedOut, noController)
			return
		}
		r.reply(resp)
	})
}

// serveForwarded handles a request forwarded by another node. If this node's controller is no longer active, the
// forwarding node looks for the new active controller.
func (a *API) serveForwarded(r *request, row *row) {
	local := *r
	local.intercept = func(resp kmsg.Response) {
		if hasError(resp, kafka.NotController) {
			r.slot.Abort()
			return
		}
		r.reply(resp)
	}
	row.serve(a, &local)
}

// refuseForController answers a request that the active controller has not handled. To get a response of the right
// type, it passes the request to this node's controller. That controller is not active, so its response contains the
// error NOT_CONTROLLER, which refuseForController replaces with code. DescribeQuorum is an exception: its response
// contains whatever this node knows about the quorum.
func (a *API) refuseForController(r *request, row *row, code kafka.ErrorCode, text string) {
	local := *r
	local.intercept = func(resp kmsg.Response) {
		replaceError(resp, kafka.NotController, code, text)
		r.reply(resp)
	}
	row.serve(a, &local)
}

// forward sends a client's request to the active controller, and calls answered with the response or an error. The
// local callback handles the request if the active controller is on this node. The principal is an encoded
// auth.Identity, or empty for this node's own requests.
func (a *API) forward(peer server.Peer, principal string, frame []byte, token [16]byte, timeout time.Duration, local func(func(kmsg.Response, error)), answered func(kmsg.Response, error)) {
	a.ActiveController.Forward(controller.Forward{
		Request: wire.ForwardRequest{Listener: peer.Listener, RemoteHost: peer.RemoteHost, Frame: frame, Token: token, Principal: principal},
		Timeout: timeout, Local: local,
	}, answered)
}

// askController sends one of this node's own requests to the active controller, as if it came from peer. The principal
// is as for forward. If the active controller is on this node, askController calls local instead. It calls done even if
// the request fails. done gets the response of a controller on another node, or nil.
func (a *API) askController(peer server.Peer, principal string, request kmsg.Request, local func(done func()), done func(kmsg.Response)) {
	a.forward(peer, principal, wire.AppendRequest(nil, 0, "", request)[4:], [16]byte{}, forwardTimeout, func(answered func(kmsg.Response, error)) {
		local(func() { answered(nil, nil) })
	}, func(answer kmsg.Response, _ error) { done(unwrapForwarded(request, answer)) })
}

// unwrapForwarded returns the response to one of this node's own requests, or nil if the answer has none.
func unwrapForwarded(request kmsg.Request, answer kmsg.Response) kmsg.Response {
	forwarded, _ := answer.(*wire.ForwardResponse)
	if forwarded == nil || len(forwarded.Frame) < sizePrefix {
		return nil
	}
	resp := request.ResponseKind()
	if wire.ReadResponse(forwarded.Frame[sizePrefix:], 0, resp) != nil {
		return nil
	}
	return resp
}

// handleForward handles a request that a client sent to another node. The request is dispatched like any local client's
// request, but in a session that never forwards it again.
func handleForward(a *API, r *request) {
	req := r.body.(*wire.ForwardRequest)
	refuse := func(code kafka.ErrorCode) { r.reply(&wire.ForwardResponse{ErrorCode: code.Code()}) }
	h, err := wire.ParseHeader(req.Frame)
	if err != nil || !a.Controller.Active() {
		refuse(kafka.NotController)
		return
	}
	// FindCoordinator is forwarded so that the active controller creates the coordinator's topic.
	if row := a.rows[h.Key]; row == nil || !row.controller && h.Key != kmsg.FindCoordinator.Int16() {
		refuse(kafka.UnsupportedVersion)
		return
	}
	s := &session{api: a, peer: server.Peer{Listener: req.Listener, RemoteHost: req.RemoteHost}, records: a.Replicas.NewConnection(),
		principal: r.session.principal, forwarded: true, token: req.Token}
	s.address, _ = netip.ParseAddr(req.RemoteHost)
	if req.Principal != "" { // empty for the forwarding node's own requests
		client, err := auth.ParseIdentity(req.Principal)
		if err != nil {
			refuse(kafka.InvalidRequest)
			return
		}
		s.become(client)
	}
	slot := &forwardedSlot{answered: func(frame []byte) {
		if frame == nil {
			refuse(kafka.NotController)
			return
		}
		// The forwarding node waits until it has applied the change that the response reports. Send the committed
		// offset, because this node may still be starting and may not have applied the change itself.
		r.reply(&wire.ForwardResponse{Offset: a.CommittedOffset(), Frame: frame})
	}}
	if err := s.Request(req.Frame, slot); err != nil {
		refuse(kafka.UnsupportedVersion)
	}
}

// forwardedSlot receives the response to a forwarded request. The frame is nil if the request has no response.
type forwardedSlot struct{ answered func(frame []byte) }

func (s *forwardedSlot) Buffer() []byte                           { return nil }
func (s *forwardedSlot) Send(frame []byte, splices []wire.Splice) { s.answered(bytes.Clone(frame)) }
func (s *forwardedSlot) Reserve(int64) bool                       { return true }
func (s *forwardedSlot) Exempt()                                  {}
func (s *forwardedSlot) Skip()                                    { s.answered(nil) }
func (s *forwardedSlot) Abort()                                   { s.answered(nil) }

// errorsIn calls visit for each error code in a controller response, even if it is NONE. visit can change the code and
// its message. If the response has no message field, a changed message is discarded.
func errorsIn(resp kmsg.Response, visit func(code *int16, text **string)) {
	none := new(string)
	switch r := resp.(type) {
	case *kmsg.CreateTopicsResponse:
		for i := range r.Topics {
			visit(&r.Topics[i].ErrorCode, &r.Topics[i].ErrorMessage)
		}
	case *kmsg.DeleteTopicsResponse:
		for i := range r.Topics {
			visit(&r.Topics[i].ErrorCode, &r.Topics[i].ErrorMessage)
		}
	case *kmsg.CreatePartitionsResponse:
		for i := range r.Topics {
			visit(&r.Topics[i].ErrorCode, &r.Topics[i].ErrorMessage)
		}
	case *kmsg.AlterConfigsResponse:
		for i := range r.Resources {
			visit(&r.Resources[i].ErrorCode, &r.Resources[i].ErrorMessage)
		}
	case *kmsg.IncrementalAlterConfigsResponse:
		for i := range r.Resources {
			visit(&r.Resources[i].ErrorCode, &r.Resources[i].ErrorMessage)
		}
	case *kmsg.ElectLeadersResponse:
		visit(&r.ErrorCode, &none)
	case *kmsg.AlterPartitionAssignmentsResponse:
		visit(&r.ErrorCode, &r.ErrorMessage)
	case *kmsg.ListPartitionReassignmentsResponse:
		visit(&r.ErrorCode, &r.ErrorMessage)
	case *kmsg.UpdateFeaturesResponse:
		visit(&r.ErrorCode, &r.ErrorMessage)
	case *kmsg.AlterUserSCRAMCredentialsResponse:
		for i := range r.Results {
			visit(&r.Results[i].ErrorCode, &r.Results[i].ErrorMessage)
		}
	case *kmsg.AlterClientQuotasResponse:
		for i := range r.Entries {
			visit(&r.Entries[i].ErrorCode, &r.Entries[i].ErrorMessage)
		}
	case *kmsg.CreateACLsResponse:
		for i := range r.Results {
			visit(&r.Results[i].ErrorCode, &r.Results[i].ErrorMessage)
		}
	case *kmsg.DeleteACLsResponse:
		for i := range r.Results {
			visit(&r.Results[i].ErrorCode, &r.Results[i].ErrorMessage)
		}
	case *kmsg.CreateDelegationTokenResponse:
		visit(&r.ErrorCode, &none)
	case *kmsg.RenewDelegationTokenResponse:
		visit(&r.ErrorCode, &none)
	case *kmsg.ExpireDelegationTokenResponse:
		visit(&r.ErrorCode, &none)
	case *kmsg.UnregisterBrokerResponse:
		visit(&r.ErrorCode, &r.ErrorMessage)
	case *kmsg.UnregisterControllerResponse:
		visit(&r.ErrorCode, &r.ErrorMessage)
	case *kmsg.AddRaftVoterResponse:
		visit(&r.ErrorCode, &r.ErrorMessage)
	case *kmsg.RemoveRaftVoterResponse:
		visit(&r.ErrorCode, &r.ErrorMessage)
	case *kmsg.DescribeQuorumResponse:
		visit(&r.ErrorCode, &r.ErrorMessage)
	}
}

func hasError(resp kmsg.Response, code kafka.ErrorCode) (has bool) {
	errorsIn(resp, func(c *int16, _ **string) { has = has || *c == code.Code() })
	return has
}

func replaceError(resp kmsg.Response, code, by kafka.ErrorCode, why string) {
	errorsIn(resp, func(c *int16, text **string) {
		if *c == code.Code() {
			*c, *text = by.Code(), &why
		}
	})
}
