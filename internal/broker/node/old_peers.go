package node

// A node does not work with versions before wire.OldestPeer. The controller rejects their registrations, but in a rolling upgrade
// they have registered before, and one of them is the controller. So a starting node also looks at the others' registrations.
//
// An old registration does not prove that its node runs: a cluster that was stopped for its upgrade has them too, and its last
// nodes were never fenced. Those soon register again, or lose their sessions. The starting node waits for that, and stays fenced
// meanwhile, so it leads no partition and joins no ISR. If an old node outlasts its session, the starting node stops. To the others,
// that is a restart that takes long.

import (
	"fmt"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// oldPeerInterval is the time between two looks at the registrations.
const oldPeerInterval = 100 * time.Millisecond

// oldPeer returns a node that is too old and not fenced, or kafka.NoNode.
func oldPeer(image *metadata.Image) kafka.NodeID {
	for b := range image.Brokers {
		if !b.Fenced && b.IsTooOld() {
			return b.ID
		}
	}
	return kafka.NoNode
}

// awaitOldPeer registers again after a pause, or stops the node. Only a controller's answer leads here, so the node does not give up
// while there is no controller that could fence the old one.
func (l *lifecycle) awaitOldPeer(old kafka.NodeID) {
	if l.stopped {
		return
	}
	now := l.node.o.Runtime.Now()
	if l.oldPeerSince.IsZero() {
		l.oldPeerSince = now
		l.node.logger.Info("waiting until a node that last ran a version before "+wire.OldestPeer+" is upgraded or fenced", "peer", old)
	}
	session := ms(l.node.layers.of(metadata.Empty(), "").Int("broker.session.timeout.ms"))
	if now.Sub(l.oldPeerSince) > max(2*session, refusalTimeout) {
		l.node.fail(fmt.Errorf("node %d %s", old, wire.TooOld))
		return
	}
	l.after(oldPeerInterval, l.register)
}
