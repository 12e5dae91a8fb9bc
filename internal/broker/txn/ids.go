package txn

import (
	"sync"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Allocate requests a block of producer ids from the controller. The block covers the ids in [first, first+count).
type Allocate func(reply func(first int64, count int32, err error))

// ProducerIDs allocates producer ids. It takes them from a block that the controller has allocated to this node, and
// requests another block when the current one is used up. No id is used twice: when the node stops, the unused ids in
// its block are abandoned.
type ProducerIDs struct {
	allocate Allocate

	mu        sync.Mutex
	next      int64
	left      int32
	requested bool
	pending   []func(id int64, err error)
}

// NewProducerIDs returns a ProducerIDs that does not hold a block yet.
func NewProducerIDs(allocate Allocate) *ProducerIDs { return &ProducerIDs{allocate: allocate} }

// Next calls reply with a new id. If the current block is used up, the call is deferred until the controller has
// allocated another one. If that allocation fails, reply is called with an error.
func (p *ProducerIDs) Next(reply func(id int64, err error)) {
	p.mu.Lock()
	if p.left > 0 && len(p.pending) == 0 {
		id := p.take()
		p.mu.Unlock()
		reply(id, nil)
		return
	}
	p.pending = append(p.pending, reply)
	request := !p.requested
	p.requested = true
	p.mu.Unlock()
	if request {
		p.allocate(p.allocated)
	}
}

func (p *ProducerIDs) take() int64 {
	id := p.next
	p.next++
	p.left--
	return id
}

// allocated replies to pending requests with ids from a new block, or with the error.
func (p *ProducerIDs) allocated(first int64, count int32, err error) {
	p.mu.Lock()
	p.requested = false
	if err == nil && count <= 0 {
		err = kafka.UnknownServerError
	}
	if err != nil {
		waiting := p.pending
		p.pending = nil
		p.mu.Unlock()
		for _, reply := range waiting {
			reply(-1, err)
		}
		return
	}
	p.next, p.left = first, count
	n := min(len(p.pending), int(p.left))
	served, ids := p.pending[:n:n], make([]int64, n)
	for i := range ids {
		ids[i] = p.take()
	}
	p.pending = append([]func(int64, error){}, p.pending[n:]...)
	again := len(p.pending) > 0
	p.requested = again
	p.mu.Unlock()
	for i, reply := range served {
		reply(ids[i], nil)
	}
	if again {
		p.allocate(p.allocated)
	}
}
