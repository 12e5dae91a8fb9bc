package replica

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// A leader cannot append to a log that has records from a later leader epoch than the metadata's. That happens after
// metadata has been lost, and when a stray is adopted. The leader then asks the controller to raise the epoch. It does
// the same after a repair, so that followers compare their logs again and a coordinator reloads its state.

// raiseInterval is the time between two requests for higher leader epochs.
const raiseInterval = time.Second

// checkEpoch asks for a higher leader epoch if this node leads the partition and needs one. The partition's lock is held.
func (p *Partition) checkEpoch() {
	if m := p.manager; p.needsEpoch() && m.assignDirectories != nil && !m.raising.Swap(true) {
		m.after(0, m.raiseEpochs)
	}
}

func (p *Partition) needsEpoch() bool { return p.role == roleLeader && p.leaderEpoch < p.minEpoch }

// raiseEpochs sends one request for all partitions that need a higher epoch, and repeats that until there are none.
func (m *Manager) raiseEpochs() {
	m.raising.Store(false)
	own := kmsg.NewAssignReplicasToDirsRequestDirectory()
	own.ID = m.Directory().Meta().DirectoryID
	m.Partitions(func(p *Partition) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.needsEpoch() {
			wire.SetTag(&addAssignment(&own, p).UnknownTags, wire.LeaderEpochTag, p.minEpoch+1)
		}
	})
	if len(own.Topics) == 0 {
		return
	}
	m.assign(own, func(*kmsg.AssignReplicasToDirsResponse, error) {
		if !m.raising.Swap(true) {
			m.after(raiseInterval, m.raiseEpochs)
		}
	})
}
