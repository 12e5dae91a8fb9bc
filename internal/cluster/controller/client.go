package controller

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/must"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// minRetryDelay is the initial delay between attempts to reach the active controller. Later delays are a tenth of
	// the time that the request has waited so far, up to maxRetryDelay.
	minRetryDelay = 2 * time.Millisecond
	maxRetryDelay = 250 * time.Millisecond
	// callTimeout is how long Call looks for an active controller.
	callTimeout = 2 * time.Second
	// barrierTimeout is how long a barrier request (see Client.Barrier) may take. A caller of Barrier may wait longer
	// than this, because an earlier barrier request may have to complete first. If there is no active controller, the
	// node answers Metadata requests from its own metadata after this timeout.
	barrierTimeout = 250 * time.Millisecond
	// barrierRoundTrips are added to barrierTimeout: one to the controller, one from there to the voters, and one for a commit
	// that the request waits behind.
	barrierRoundTrips = 3
	// leaderPoll is how often an in-flight request checks whether another node has become the controller.
	leaderPoll = 200 * time.Millisecond
)

// Client sends requests to the active controller, on this node or another.
//
// The active controller moves to another node when its node fails. A Client then looks for the new one and resends the
// request, until it gets a response or the request times out. A controller may fail after executing a request but
// before responding, so a request may be executed more than once.
type Client struct {
	o    ClientOptions
	loop loop.Loop
	// confirmed runs the callbacks of Barrier. They may wait for a partition, and so for its disk, which heartbeats must not.
	confirmed loop.Loop

	// The fields below are used on the loop only.

	barriers       []*wait // Barrier callers waiting for the next request to be sent
	barrierPending bool    // a barrier request is in flight
	catchUp        catchUp
}

// ClientOptions configures a Client.
type ClientOptions struct {
	Runtime    loop.Runtime
	Node       kafka.NodeID
	Controller *Controller // this node's controller

	// The fields below are for nodes that may be part of a cluster. If they are nil, this node's controller handles
	// every request.

	// Leader returns the leader of the metadata quorum, as far as this node knows. The active controller runs there.
	Leader func() (kafka.NodeID, peer.Address)
	// ConfirmLeader asks a majority of the voters whether this node leads the quorum. It calls answer with true once
	// they have confirmed this and this node has applied everything that was committed before the call.
	ConfirmLeader func(answer func(leads bool))
	// AfterOffset runs f when this node has applied the metadata up to an offset.
	AfterOffset func(offset int64, f func())
	// AfterApplied runs f when this node has applied the metadata that it knows to be committed.
	AfterApplied func(f func())
	// Clustered reports whether there are other nodes, and Stuck whether a disk of this one hangs. Only CatchUp needs them.
	Clustered, Stuck func() bool
	// Withdrawn reports whether this node shows its clients metadata that it cannot apply, because its disk hangs. Forward
	// does not wait for AfterOffset then. It may be nil.
	Withdrawn func() bool
	// RoundTrip returns the measured round trip to the farthest node. It may be nil.
	RoundTrip func() time.Duration
	// Network reaches other nodes; it is nil if this node cannot have peers.
	Network peer.Network
}

// NewClient returns a client.
func NewClient(o ClientOptions) *Client {
	return &Client{o: o, loop: o.Runtime.Loop("controller client"), confirmed: o.Runtime.Loop("barriers")}
}

// attempt holds the state of a request to the active controller, across all of its retries.
type attempt struct {
	client   *Client
	began    time.Time
	deadline time.Time
	class    peer.Class
	// local makes this node's controller handle the request. remote builds the request for a controller on another
	// node.
	local    func(answered func(kmsg.Response, error))
	remote   func(left time.Duration) kmsg.Request
	answered func(kmsg.Response, error)
}

// Call sends one of this node's own requests, such as a heartbeat. The answered callback is called exactly once, from
// any goroutine, but never synchronously. If no controller responds, the callback receives the last error.
func (c *Client) Call(request kmsg.Request, answered func(kmsg.Response, error)) {
	now := c.o.Runtime.Now()
	a := &attempt{client: c, began: now, deadline: now.Add(callTimeout), class: peer.Control, answered: answered,
		local: func(answered func(kmsg.Response, error)) {
			served := c.o.Controller.Serve(request, func(response kmsg.Response) { answered(response, nil) })
			must.Be(served, "%T is not a request to a controller", request)
		},
		remote: func(time.Duration) kmsg.Request { return request }}
	c.loop.Do(a.try)
}

// Forward is a client's request that the active controller must handle.
type Forward struct {
	// Request contains the client's frame and address. Client.Forward sets its timeout.
	Request wire.ForwardRequest
	Timeout time.Duration
	// Local executes the request on this node's controller. If Local reports an error, the Client looks for another
	// controller.
	Local func(answered func(kmsg.Response, error))

	// applying is called when a remote controller has answered, before the wait for its offset. It may be nil.
	applying func(offset int64)
}

// Forward makes the active controller handle a client's request. If that controller is on this node, the answered
// callback receives its response unchanged. Otherwise the callback receives a *wire.ForwardResponse once this node has
// applied the metadata that the response is based on. If applying the metadata takes too long, the callback receives
// both the response and an error.
func (c *Client) Forward(f Forward, answered func(kmsg.Response, error)) {
	c.forward(peer.Forwarded, f, answered)
}

func (c *Client) forward(class peer.Class, f Forward, answered func(kmsg.Response, error)) {
	if c.o.Leader == nil {
		f.Local(answered)
		return
	}
	now := c.o.Runtime.Now()
	deadline := now.Add(f.Timeout)
	a := &attempt{client: c, began: now, deadline: deadline, class: class, local: f.Local,
		remote: func(left time.Duration) kmsg.Request {
			r := f.Request
			r.TimeoutMillis = int32(left.Milliseconds())
			return &r
		},
		answered: func(response kmsg.Response, err error) {
			r, remote := response.(*wire.ForwardResponse)
			cannotApply := class == peer.Forwarded && c.o.Withdrawn != nil && c.o.Withdrawn()
			if err != nil || !remote || cannotApply {
				answered(response, err)
				return
			}
			if f.applying != nil {
				f.applying(r.Offset)
			}
			w := c.wait(answered)
			w.after(deadline.Sub(c.o.Runtime.Now()), func() { w.finish(r, kafka.RequestTimedOut) })
			c.o.AfterOffset(r.Offset, func() { w.finish(r, nil) })
		}}
	a.try()
}

// Barrier runs f when this node has applied everything that the active controller had applied at the time of the call,
// which includes every change that a client may already have seen. If the node does not catch up in time, Barrier calls
// f with false.
//
// A node that is cut off from the other nodes considers its metadata current for a while. Callers use the barrier
// before returning a non-retriable error that could be based on stale metadata, such as an unknown topic or an
// out-of-range offset.
//
// There may be thousands of callers at once, so they share requests. However, a caller cannot share a request that is
// already in flight, because the response might miss changes made just before the call. Such a caller waits for the
// next request.
func (c *Client) Barrier(f func(upToDate bool)) {
	if c.o.Leader == nil {
		f(true)
		return
	}
	w := c.wait(func(_ kmsg.Response, err error) { c.confirmed.Do(func() { f(err == nil) }) })
	c.loop.Do(func() {
		c.barriers = append(c.barriers, w)
		if !c.barrierPending {
			c.sendBarrier()
		}
	})
}

// sendBarrier sends one request for all callers in c.barriers, if there are any.
func (c *Client) sendBarrier() {
	callers := c.barriers
	c.barriers, c.barrierPending = nil, len(callers) > 0
	if !c.barrierPending {
		return
	}
	w := c.wait(func(_ kmsg.Response, err error) {
		c.sendBarrier()
		for _, caller := range callers {
			caller.finish(nil, err)
		}
	})
	limit := c.barrierLimit()
	w.after(limit, func() { w.finish(nil, kafka.RequestTimedOut) })
	c.confirmOffset(limit, nil, w.finish)
}

// barrierLimit returns barrierTimeout plus the time that a barrier request spends on the network.
func (c *Client) barrierLimit() time.Duration {
	if c.o.RoundTrip == nil {
		return barrierTimeout
	}
	return barrierTimeout + barrierRoundTrips*c.o.RoundTrip()
}

// confirmOffset asks the active controller for its offset, and waits until this node has applied that. If the controller
// is on this node, it only confirms that it is active, and the response is nil.
func (c *Client) confirmOffset(timeout time.Duration, applying func(offset int64), done func(kmsg.Response, error)) {
	// Any forwarded request will do: only the offset in the response matters. The controller answers this request as
	// soon as a majority of the voters has confirmed that it is still active. That is quick, so the request uses the
	// control connection, not the connection for forwarded requests, which can be slow.
	request := kmsg.NewPtrListPartitionReassignmentsRequest()
	request.Topics = []kmsg.ListPartitionReassignmentsRequestTopic{}
	c.forward(peer.Control, Forward{Request: wire.ForwardRequest{Frame: wire.AppendRequest(nil, 0, "", request)[4:]}, Timeout: timeout,
		applying: applying,
		Local: func(answered func(kmsg.Response, error)) {
			c.ConfirmLocal(func(active bool) {
				if !active {
					answered(nil, kafka.NotController)
					return
				}
				answered(nil, nil)
			})
		}}, done)
}

// ConfirmLocal asks a majority of the voters whether this node's controller is the active one, and calls f with the
// answer.
func (c *Client) ConfirmLocal(f func(active bool)) {
	switch {
	case !c.o.Controller.Active():
		f(false)
	case c.o.ConfirmLeader == nil:
		f(true)
	default:
		c.o.ConfirmLeader(func(leads bool) { f(leads && c.o.Controller.Active()) })
	}
}

// A wait accepts only the first of several possible results, such as a response or a timeout. It passes that result to
// its callback on the client's loop.
type wait struct {
	loop   loop.Loop
	done   bool
	stop   func() // stops the timer
	result func(kmsg.Response, error)
}

func (c *Client) wait(result func(kmsg.Response, error)) *wait {
	return &wait{loop: c.loop, stop: func() {}, result: result}
}

func (w *wait) finish(response kmsg.Response, err error) {
	w.loop.Do(func() {
		if !w.done {
			w.done = true
			w.stop()
			w.result(response, err)
		}
	})
}

// after runs f after d, if there is no result by then.
func (w *wait) after(d time.Duration, f func()) {
	w.loop.Do(func() {
		if !w.done {
			w.stop = w.loop.After(d, f)
		}
	})
}

// try sends the request to the node with the active controller.
func (a *attempt) try() {
	c := a.client
	if c.o.Controller.Active() {
		a.local(a.result)
		return
	}
	if c.o.Leader == nil {
		a.result(nil, kafka.NotController)
		return
	}
	leader, address := c.o.Leader()
	if leader == kafka.NoNode || leader == c.o.Node || c.o.Network == nil {
		a.result(nil, kafka.NotController)
		return
	}
	c.callLeader(leader, address, a.class, a.remote(a.deadline.Sub(c.o.Runtime.Now())), a.result)
}

// result finishes the request, or retries it if it has not reached an active controller.
func (a *attempt) result(response kmsg.Response, err error) {
	c := a.client
	if err == nil && errorCode(response) == kafka.NotController {
		response, err = nil, kafka.NotController
	}
	now := c.o.Runtime.Now()
	delay := min(max(now.Sub(a.began)/10, minRetryDelay), maxRetryDelay)
	if err != nil && now.Add(delay).Before(a.deadline) {
		c.loop.After(delay, a.try)
		return
	}
	a.answered(response, err)
}

// callLeader sends a request to the leader of the quorum, and stops waiting when another node becomes the leader: a
// frozen process does not respond, but its connection stays open.
func (c *Client) callLeader(
	leader kafka.NodeID, to peer.Address, class peer.Class, request kmsg.Request, answered func(kmsg.Response, error),
) {
	w := c.wait(answered)
	var poll func()
	poll = func() {
		if now, _ := c.o.Leader(); now != leader && now != kafka.NoNode {
			w.finish(nil, kafka.NotController)
			return
		}
		w.after(leaderPoll, poll)
	}
	w.after(leaderPoll, poll)
	c.o.Network.Call(to, class, request, w.finish)
}

// errorCode returns the top-level error of a controller's response to a node.
func errorCode(response kmsg.Response) kafka.ErrorCode {
	switch r := response.(type) {
	case *kmsg.BrokerRegistrationResponse:
		return kafka.ErrorCode(r.ErrorCode)
	case *kmsg.BrokerHeartbeatResponse:
		return kafka.ErrorCode(r.ErrorCode)
	case *kmsg.AllocateProducerIDsResponse:
		return kafka.ErrorCode(r.ErrorCode)
	case *kmsg.AssignReplicasToDirsResponse:
		return kafka.ErrorCode(r.ErrorCode)
	case *kmsg.AlterPartitionResponse:
		return kafka.ErrorCode(r.ErrorCode)
	case *wire.ServiceResponse:
		return kafka.ErrorCode(r.ErrorCode)
	case *wire.JoinClusterResponse:
		return kafka.ErrorCode(r.ErrorCode)
	case *wire.ForwardResponse:
		return kafka.ErrorCode(r.ErrorCode)
	}
	return kafka.None
}
