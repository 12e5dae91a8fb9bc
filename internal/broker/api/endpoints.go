package api

import (
	"slices"
	"unsafe"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// endpoint returns a node's address on the listener that the given client is using. ok is false if the node is not
// registered or has no such listener.
func (a *API) endpoint(image *metadata.Image, peer server.Peer, id kafka.NodeID) (e wire.Endpoint, ok bool) {
	b := image.Broker(id)
	if b == nil {
		return e, false
	}
	e = wire.Endpoint{Node: id, Rack: b.Rack}
	if id == a.Node && peer.LocalHost != "" { // no LocalHost: another node forwarded the request
		e.Host, e.Port = a.Advertised(peer)
		return e, true
	}
	for _, candidate := range b.Endpoints {
		if candidate.Listener == peer.Listener {
			e.Host, e.Port = candidate.Host, int32(candidate.Port)
			return e, true
		}
	}
	return e, false
}

// liveBrokers returns the brokers that clients can reach, sorted by id. It includes this node even if the node is
// fenced, and falls back to this node alone if it finds no brokers.
func (a *API) liveBrokers(image *metadata.Image, peer server.Peer) []wire.Endpoint {
	var live []wire.Endpoint
	image.Brokers(func(b *metadata.Broker) bool {
		if b.Fenced && b.ID != a.Node {
			return true
		}
		if e, ok := a.endpoint(image, peer, b.ID); ok {
			live = append(live, e)
		}
		return true
	})
	if len(live) == 0 {
		host, port := a.Advertised(peer)
		live = append(live, wire.Endpoint{Node: a.Node, Host: host, Port: port})
	}
	return live
}

// onOtherListeners returns the running brokers that liveBrokers leaves out.
func (a *API) onOtherListeners(image *metadata.Image, peer server.Peer) (ids []kafka.NodeID) {
	for b := range image.Brokers {
		if _, ok := a.endpoint(image, peer, b.ID); !ok && !b.Fenced {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

func addEndpoint(list []wire.Endpoint, e wire.Endpoint) []wire.Endpoint {
	if slices.ContainsFunc(list, func(other wire.Endpoint) bool { return other.Node == e.Node }) {
		return list
	}
	return append(list, e)
}

// bytesAsString returns the bytes as a string without copying them. The string is valid only as long as the bytes do
// not change.
func bytesAsString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// nodeIDs converts node ids to their wire type.
func nodeIDs(ids []kafka.NodeID) []int32 {
	out := make([]int32, len(ids))
	for i, id := range ids {
		out[i] = int32(id)
	}
	return out
}
