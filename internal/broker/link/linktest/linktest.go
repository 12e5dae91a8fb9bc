// Package linktest connects links with a simulated cluster.
package linktest

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/link"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// Dial returns the sources of one simulated process. locate finds a broker of the other cluster, or any for kafka.NoNode.
func Dial(network peer.Network, locate func(kafka.NodeID) peer.Address) link.Dial {
	count := 0
	return func(wire.LinkSpec) link.Source {
		count++
		return source{network, locate, sim.ClientClass + peer.Class(count%70*2)}
	}
}

type source struct {
	network peer.Network
	locate  func(kafka.NodeID) peer.Address
	class   peer.Class // fetches use the next one, and so a connection of their own
}

func (s source) Call(to kafka.NodeID, request kmsg.Request, answered func(kmsg.Response, error)) {
	if request.Key() == kmsg.Fetch.Int16() {
		s.class++
	}
	s.network.Call(s.locate(to), s.class, request, answered)
}

func (source) User() string { return "" }
func (source) Close()       {}
