package replica

import (
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// A new replica of a tiered partition copies only the local tail. The producers that have written before it may still
// retry, or end their transactions, so the replica asks its leader for their state.

// TailRequest asks a leader where a new replica starts.
type TailRequest struct {
	Partition metadata.PartitionID
	Epoch     int32
}

// Tail answers a TailRequest.
type Tail struct {
	Start     int64
	Producers []byte
}

// FindTail answers a TailRequest, from any goroutine.
func (m *Manager) FindTail(r TailRequest, answer func(Tail, error)) {
	m.repairs.Do(func() {
		p := m.TopicByID(r.Partition.Topic).Partition(r.Partition.Partition)
		if p == nil {
			answer(Tail{}, kafka.NotLeaderOrFollower)
			return
		}
		start, encode := p.findTail(r.Epoch)
		state, err := encode()
		answer(Tail{start, state}, err)
	})
}

func (p *Partition) findTail(epoch int32) (start int64, producers func() ([]byte, error)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if code := p.leads(epoch); code != kafka.None {
		return 0, func() ([]byte, error) { return nil, code }
	}
	log, s := p.log.Load(), p.settings.Load()
	start = log.LogStart()
	if list, _ := p.Tier(); s.Tiering.SkipTiered && !s.Limits.Timed && p.NextChange(epoch).Cut == metadata.NoCut {
		start = max(start, list.End) // KIP-1023
	}
	return start, log.ProducersAt(start)
}

// askForTail starts the log again where the leader says. The partition's lock is held.
func (p *Partition) askForTail(log *storage.Log) {
	m, leader, epoch, end := p.manager, p.leader, p.leaderEpoch, log.End()
	address, known := m.address(leader)
	if !known || p.askingForTail {
		return
	}
	p.askingForTail = true
	m.network.Call(address, peer.Tails, wire.NewServiceRequest(wire.FindTail, TailRequest{p.ID(), epoch}), wire.ServiceAnswer(func(t Tail, err error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.askingForTail = false
		if err == nil && !m.stopped.Load() && p.follows(leader) && p.leaderEpoch == epoch && p.log.Load() == log && log.End() == end && t.Start > end {
			p.startOver(log, t.Start, t.Producers)
		}
	}))
}
