package route

// The active controller's node steers the backup, links and erasures. Any node takes an operator's command, and relays it
// there. That node asks the others, decides, and commits the result to the metadata, from which the next controller goes on.
// This file has the requests of that pattern.

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/must"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Nodes is a Cluster that also finds the active controller, and knows how far apart the nodes are.
type Nodes interface {
	Cluster
	// Controller returns the active controller's node, or kafka.NoNode if that is unknown.
	Controller() kafka.NodeID
	// RoundTrip returns the measured round trip to the farthest node.
	RoundTrip() time.Duration
}

// Calls is the table of the calls that a node answers. It must be complete before the first request.
type Calls map[wire.ServiceCall]func(*wire.ServiceRequest, func(kmsg.Response))

// Handle adds a call to the table. The handler must not block, and answers once, from any goroutine.
func Handle[Q, A any](c Calls, call wire.ServiceCall, handler func(Q, func(A, error))) {
	must.Be(c[call] == nil, "the call %q has two handlers", call)
	c[call] = func(r *wire.ServiceRequest, reply func(kmsg.Response)) { wire.Serve(r, reply, handler) }
}

// Serve answers a request. A call of a later version gets kafka.UnsupportedVersion.
func (c Calls) Serve(r *wire.ServiceRequest, reply func(kmsg.Response)) {
	handler := c[r.Call]
	if handler == nil {
		reply(&wire.ServiceResponse{ErrorCode: kafka.UnsupportedVersion.Code(), Body: []byte(kafka.UnsupportedVersion.Error())})
		return
	}
	handler(r, reply)
}

// Ask sends a call to one node. It calls done once, from any goroutine. After an error, the call may still take effect.
func Ask[A any](c Cluster, to kafka.NodeID, call wire.ServiceCall, body any, done func(A, error)) {
	c.Send(to, wire.NewServiceRequest(call, body), wire.ServiceAnswer(done))
}

// Relay is Ask for the active controller's node. It does not retry, because clients repeat their commands.
func Relay[A any](n Nodes, call wire.ServiceCall, body any, done func(A, error)) {
	Ask(n, n.Controller(), call, body, done)
}

// Running returns the nodes that are not fenced, sorted by id.
func Running(image *metadata.Image) (nodes []kafka.NodeID) {
	for b := range image.Brokers {
		if !b.Fenced {
			nodes = append(nodes, b.ID)
		}
	}
	return nodes
}

// questionRoundTrips is what a call takes on a new connection: TCP, TLS, the greeting and the call itself.
const questionRoundTrips = 4

// Question is a call to several nodes.
type Question struct {
	To   []kafka.NodeID
	Call wire.ServiceCall
	// Body goes to all nodes, unless BodyFor is set.
	Body    any
	BodyFor func(kafka.NodeID) any
	// After Timeout plus questionRoundTrips, a node fails with ErrSilent. If Extend is set and returns true, it gets Timeout again.
	Timeout time.Duration
	Extend  func(kafka.NodeID) bool
}

// Answer is the result of a Question on one node. Value is valid only if Err is nil.
type Answer[A any] struct {
	Node  kafka.NodeID
	Value A
	Err   error
}

// ErrSilent means that a node has not answered in time.
var ErrSilent = errors.New("it does not answer")

// AskAll sends a question to all its nodes at once. It must be called on l. It later calls done there, once, with an answer for
// each node in the order of q.To.
func AskAll[A any](l loop.Loop, c Nodes, q Question, done func([]Answer[A])) {
	if len(q.To) == 0 {
		l.Do(func() { done(nil) })
		return
	}
	p := &poll[A]{Question: q, loop: l, done: done, waiting: len(q.To)}
	p.answers = make([]Answer[A], len(q.To))
	p.settled = make([]bool, len(q.To))
	p.stopTimer = l.After(q.Timeout+questionRoundTrips*c.RoundTrip(), p.expire)
	for i, node := range q.To {
		p.answers[i].Node = node
		body := q.Body
		if q.BodyFor != nil {
			body = q.BodyFor(node)
		}
		Ask(c, node, q.Call, body, func(value A, err error) {
			l.Do(func() { p.settle(i, value, err) })
		})
	}
}

// AwaitAll is AskAll for a task.
func AwaitAll[A any](t *loop.Task, c Nodes, q Question) (answers []Answer[A]) {
	t.Wait(func(done func()) {
		AskAll(t.Loop(), c, q, func(all []Answer[A]) {
			answers = all
			done()
		})
	})
	return answers
}

// poll is a question that waits for answers.
type poll[A any] struct {
	Question
	loop      loop.Loop
	done      func([]Answer[A])
	answers   []Answer[A]
	settled   []bool // like answers; a settled answer never changes
	waiting   int    // the number of answers that are not settled
	stopTimer func()
}

func (p *poll[A]) settle(i int, value A, err error) {
	if p.settled[i] {
		return
	}
	p.settled[i] = true
	p.answers[i].Value, p.answers[i].Err = value, err
	p.waiting--
	if p.waiting == 0 {
		p.stopTimer()
		p.done(p.answers)
	}
}

func (p *poll[A]) expire() {
	var none A
	for i, answer := range p.answers {
		if p.Extend == nil || !p.Extend(answer.Node) {
			p.settle(i, none, ErrSilent)
		}
	}
	if p.waiting > 0 {
		p.stopTimer = p.loop.After(p.Timeout, p.expire)
	}
}
