package raft

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// maxParkedTime limits how long a request may wait for new entries.
	maxParkedTime = 30 * time.Second
	// observerTimeout is how long Status keeps listing an observer after the observer's last request.
	observerTimeout = 5 * time.Minute
)

// pullServer sends committed batches to nodes that pull them (see puller). Any node can serve them, not only the
// leader: a node serves only batches that it has applied, and those are always committed.
//
// A node that is a little behind receives the most recent batches from memory. A node that is further behind receives a
// snapshot. A request that finds nothing new is parked until a batch is committed, the leader changes or the request
// times out.
type pullServer struct {
	*env
	core    *core
	applier *applier
	peers   *peers

	parked []*parkedPull // used on the raft loop only

	mu        sync.Mutex // guards the field below
	observers map[kafka.NodeID]Observer
}

type parkedPull struct {
	request   *wire.FetchMetadataRequest
	reply     func(*wire.FetchMetadataResponse)
	stopTimer func()
}

func (s *pullServer) handle(request *wire.FetchMetadataRequest, reply func(*wire.FetchMetadataResponse)) {
	if request.Cluster != s.peers.self.cluster {
		reply(&wire.FetchMetadataResponse{ErrorCode: kafka.InconsistentClusterID.Code(), Leader: -1})
		return
	}
	s.observe(request)
	if s.serve(request, reply) {
		return
	}
	p := &parkedPull{request: request, reply: reply}
	s.parked = append(s.parked, p)
	p.stopTimer = s.raftLoop.After(min(request.MaxWait(), maxParkedTime), func() {
		if i := slices.Index(s.parked, p); i >= 0 {
			s.parked = slices.Delete(s.parked, i, i+1)
			reply(s.response())
		}
	})
}

// response returns a response that names the leader and has no batches.
func (s *pullServer) response() *wire.FetchMetadataResponse {
	l := s.peers.leader()
	return &wire.FetchMetadataResponse{
		Leader: int32(l.node), Host: l.address.Host, Port: l.address.Port, Epoch: l.epoch,
		Committed: int64(s.applier.known) + 1, Generation: s.peers.generation(),
	}
}

// serve answers a request, or returns false if there is nothing new.
func (s *pullServer) serve(request *wire.FetchMetadataRequest, reply func(*wire.FetchMetadataResponse)) bool {
	response, recent := s.response(), &s.applier.recent
	switch known := s.applier.known; {
	case known == 0 || !s.core.state().running:
		response.ErrorCode = kafka.BrokerNotAvailable.Code()
	case request.Offset > int64(known):
		return false
	case request.Offset > int64(recent.after):
		response.Batches, response.Committed = recent.from(request.Offset, int(request.MaxBytes), response.Committed)
	default:
		s.serveSnapshot(response, reply)
		return true
	}
	reply(response)
	return true
}

// serveSnapshot answers with a full metadata snapshot, which it encodes on the snapshot loop.
func (s *pullServer) serveSnapshot(response *wire.FetchMetadataResponse, reply func(*wire.FetchMetadataResponse)) {
	offset := int64(s.applier.known)
	dump := s.applier.machine.Snapshot(s.runtime.Now())
	s.snapshotLoop.Do(func() {
		response.Snapshot = true
		err := dump(func(batch []byte) error {
			response.Batches = append(response.Batches, wire.MetadataBatch{Offset: offset, Bytes: slices.Clone(batch)})
			return nil
		})
		if err != nil {
			response.ErrorCode, response.Batches = kafka.UnknownServerError.Code(), nil
		}
		reply(response)
	})
}

// serveParked answers the parked requests for which there are new batches.
func (s *pullServer) serveParked() {
	kept := s.parked[:0]
	for _, p := range s.parked {
		if s.serve(p.request, p.reply) {
			p.stopTimer()
		} else {
			kept = append(kept, p)
		}
	}
	clear(s.parked[len(kept):])
	s.parked = kept
}

// releaseParked answers all parked requests, because the leader has changed or the node is stopping.
func (s *pullServer) releaseParked() {
	parked := s.parked
	s.parked = nil
	for _, p := range parked {
		p.stopTimer()
		if !s.serve(p.request, p.reply) {
			p.reply(s.response())
		}
	}
}

// observe records how far the sender of a request has read.
func (s *pullServer) observe(r *wire.FetchMetadataRequest) {
	if r.Node < 0 {
		return // the sender is not an observer: it only wants to check the cluster id
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	node := kafka.NodeID(r.Node)
	s.observers[node] = Observer{Node: node, End: r.Offset, At: s.runtime.Now()}
}

// recentObservers returns the registered brokers that have pulled recently and are not quorum members, sorted by node
// id.
func (s *pullServer) recentObservers(nodes map[uint64]kafka.NodeID, members []Member) (list []Observer) {
	isObserver := map[kafka.NodeID]bool{}
	for _, node := range nodes { // any order
		isObserver[node] = true
	}
	for _, m := range members {
		delete(isObserver, m.Node)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.runtime.Now()
	for node, o := range s.observers { // any order
		if now.Sub(o.At) > observerTimeout {
			delete(s.observers, node)
		} else if isObserver[node] {
			list = append(list, o)
		}
	}
	slices.SortFunc(list, func(a, b Observer) int { return cmp.Compare(a.Node, b.Node) })
	return list
}
