package raft

import (
	"encoding/binary"
	"sync"

	etcd "go.etcd.io/raft/v3"
)

// confirmations lets callers find out whether this node really leads. After a network partition, the old leader
// considers itself the leader for up to two election timeouts. A node that believes it leads therefore asks the other
// voters to confirm that. This is Raft's ReadIndex (section 6.4 of Ongaro's thesis). It takes one round of heartbeats
// and no disk write.
type confirmations struct {
	*env
	core *core

	mu      sync.Mutex // guards the fields below
	last    uint64     // the number of the last request
	pending []confirmation
}

type confirmation struct {
	number    uint64
	confirmed bool
	commit    uint64 // the last committed entry when the request was made
	answer    func(leads bool)
}

func (c *confirmations) request(answer func(leads bool)) {
	asked := false
	c.core.update(func(raw *etcd.RawNode, s state) {
		if s.leads {
			asked = true
			raw.ReadIndex(binary.BigEndian.AppendUint64(nil, c.add(answer)))
		}
	})
	if !asked {
		c.raftLoop.Do(func() { answer(false) })
	}
}

func (c *confirmations) add(answer func(leads bool)) (number uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last++
	c.pending = append(c.pending, confirmation{number: c.last, answer: answer})
	return c.last
}

// complete answers the requests that a majority has confirmed, once this node has applied everything that was committed
// when they were made. If the node does not lead, it answers all requests with false. It runs on the raft loop.
func (c *confirmations) complete(leads bool, applied uint64) {
	for _, answer := range c.take(c.core.takeConfirmed(), leads, applied) {
		answer(leads)
	}
}

func (c *confirmations) take(confirmed []etcd.ReadState, leads bool, applied uint64) (ready []func(leads bool)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range confirmed {
		number := binary.BigEndian.Uint64(s.RequestCtx)
		for i := range c.pending {
			// Confirming a request also confirms all earlier requests.
			if p := &c.pending[i]; p.number <= number && !p.confirmed {
				p.confirmed, p.commit = true, s.Index
			}
		}
	}
	kept := c.pending[:0]
	for _, p := range c.pending {
		if leads && (!p.confirmed || p.commit > applied) {
			kept = append(kept, p)
		} else {
			ready = append(ready, p.answer)
		}
	}
	clear(c.pending[len(kept):])
	c.pending = kept
	return ready
}
