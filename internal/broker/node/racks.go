package node

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

// A rolling restart that adds racks should move no replica until all nodes have one, because a move that is planned with some
// of the racks may have to be made again. The active controller waits for that. But if the same restart upgrades the nodes, the
// controller may still run a version that does not wait. So a node keeps its first rack to itself while such a node is running,
// and adds it to its registration afterwards.

// rackToRegister returns broker.rack, or "" while the node has to withhold it.
func (l *lifecycle) rackToRegister() string {
	image := l.node.follower.Image()
	if own := image.Broker(l.node.id); own == nil || own.Rack != "" {
		return l.rack
	}
	for b := range image.Brokers {
		awaitsUpgrade := !b.Fenced && b.Rack == "" && !b.HasFeature(metadata.RacksFeature)
		if b.ID != l.node.id && awaitsUpgrade {
			return ""
		}
	}
	return l.rack
}

// addWithheldRack repeats the registration with the node's rack, if it is time for that. The next heartbeat tries again if the
// metadata still lacks the rack.
func (l *lifecycle) addWithheldRack() {
	own := l.node.follower.Image().Broker(l.node.id)
	lacksRack := l.rack != "" && own != nil && own.Epoch == l.epoch && own.Rack == ""
	if !lacksRack || l.addingRack || l.rackToRegister() == "" {
		return
	}
	l.addingRack = true
	l.node.activeController.Call(l.registration(l.rack), func(kmsg.Response, error) {
		l.loop.Do(func() { l.addingRack = false })
	})
}
