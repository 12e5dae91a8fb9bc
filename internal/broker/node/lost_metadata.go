package node

import (
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

// metadataLoss notices that the cluster's metadata is older than this node's logs, as after a restore from a backup.
//
// Such metadata would give out producer ids a second time. A log would then take a new producer's first batch for a
// retry by the old one, and acknowledge it without writing it. So the node uses up the ids that its logs may know.
type metadataLoss struct {
	node    *Node
	checked atomic.Bool
	found   atomic.Bool
	// floor is the lowest producer id that no log has seen.
	floor atomic.Int64
}

// skipRetry is the delay after a failed attempt to use up producer ids.
const skipRetry = 200 * time.Millisecond

// check compares the first image that has this process's registration with what the log directory remembers.
func (m *metadataLoss) check(image *metadata.Image, registration int64) {
	n := m.node
	saved := n.Directory().Progress()
	if registration <= saved.Offset {
		m.found.Store(true)
		n.logger.Warn("the metadata is older than this node's logs, so changes to it are lost; see \"gregor status\"",
			"offset", registration, "earlier_offset", saved.Offset)
	}
	if m.found.Load() || len(n.Replicas.Strays()) > 0 {
		m.floor.Store(max(saved.NextProducerID, n.Replicas.HighestProducerID()+1))
		if m.floor.Load() > image.NextProducerID() {
			m.skipProducerIDs()
		}
	}
	m.checked.Store(true)
}

// save makes the log directory remember how far the metadata has got.
func (m *metadataLoss) save() {
	if image := m.node.Image(); m.checked.Load() {
		m.node.Directory().SaveProgress(storage.Progress{Offset: image.Offset(),
			NextProducerID: max(image.NextProducerID(), m.floor.Load())})
	}
}

// skipProducerIDs uses up the ids below the floor, so that other nodes do not give them out either.
func (m *metadataLoss) skipProducerIDs() {
	m.allocateProducerIDs(func(_ int64, _ int32, err error) {
		if l := m.node.lifecycle; err != nil {
			l.loop.Do(func() {
				l.loop.After(skipRetry, func() {
					if !l.stopped {
						m.skipProducerIDs()
					}
				})
			})
		}
	})
}

// allocateProducerIDs asks the controller for blocks of producer ids until it gets one above the floor.
func (m *metadataLoss) allocateProducerIDs(reply func(first int64, count int32, err error)) {
	m.node.lifecycle.allocateProducerIDs(func(first int64, count int32, err error) {
		if err == nil && first < m.floor.Load() {
			m.allocateProducerIDs(reply)
			return
		}
		reply(first, count, err)
	})
}
