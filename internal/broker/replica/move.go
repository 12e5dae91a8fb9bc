package replica

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// mover moves replicas between this node's log directories (KIP-113). It copies only one piece of one log at a time, so
// that the rate limit applies to all of the node's moves together. Leaders and followers keep working, except while the
// last piece is copied. The rest of the cluster does not notice a move.
type mover struct {
	manager *Manager
	loop    loop.Loop

	// The fields below are used on the loop only.

	queue   []*Partition // a partition's move may have been canceled since it was added
	running bool         // a step is scheduled
	bucket  quota.Bucket
}

// finishRetry is how long the mover waits before it tries again to finish a move that it could not finish, for example
// because the log was being compacted.
const finishRetry = 100 * time.Millisecond

// Move starts to move a replica to another log directory, and cancels any earlier move. If the replica is already in
// that directory, Move only cancels the earlier move. It calls done once the new move is recorded on disk, so that a
// restart would resume it.
func (m *Manager) Move(p *Partition, to *storage.Directory, done func(kafka.ErrorCode)) {
	m.mover.loop.Do(func() { done(m.mover.start(p, to)) })
}

// Moving returns the replica's current move, or nil.
func (p *Partition) Moving() *storage.Move { return p.move.Load() }

func (v *mover) start(p *Partition, to *storage.Directory) kafka.ErrorCode {
	m := v.manager
	m.reopening.Lock()
	defer m.reopening.Unlock()
	log, earlier := p.log.Load(), p.move.Load()
	switch {
	case m.closed || !p.exists() || log == nil && !p.openFailed():
		return kafka.ReplicaNotAvailable
	case log == nil || log.Offline():
		return kafka.KafkaStorageError
	case earlier != nil && earlier.Target() == to:
		return kafka.None
	}
	if p.cancelMove(); log.Directory() == to {
		return kafka.None
	}
	move, err := m.directories.StartMove(log, to)
	if err != nil {
		return kafka.KafkaStorageError
	}
	m.logger.Info("moving replica to another log directory", "partition", p.TopicPartition.String(),
		"from", log.Directory().Path(), "to", to.Path())
	if p.move.Store(move); !slices.Contains(v.queue, p) {
		v.queue = append(v.queue, p)
	}
	if !v.running {
		v.running = true
		v.loop.Do(v.step)
	}
	return kafka.None
}

// cancelMove cancels the replica's move, if there is one. The caller holds Manager.reopening.
func (p *Partition) cancelMove() {
	if move := p.move.Swap(nil); move != nil {
		move.Cancel()
	}
}

// step copies the next piece of the log whose move is first in the queue.
func (v *mover) step() {
	m := v.manager
	m.reopening.Lock()
	defer m.reopening.Unlock()
	for len(v.queue) > 0 && v.queue[0].move.Load() == nil {
		v.queue = v.queue[1:]
	}
	if v.running = len(v.queue) > 0 && !m.closed; !v.running {
		return
	}
	p := v.queue[0]
	move, rate := p.move.Load(), max(p.Settings().MoveRate, 1)
	limit := min(max(rate/4, 1), storage.MoveBytes)
	copied, err := move.Copy(limit)
	pause := v.bucket.Charge(float64(copied), float64(rate), 0, m.rt.Now())
	if err == nil && copied < limit {
		if err = p.finishMove(move); p.move.Load() != nil {
			pause += finishRetry
		}
	}
	switch {
	case err != nil:
		m.logger.Error("cannot move replica; it stays in its log directory", "partition", p.TopicPartition.String(),
			"to", move.Target().Path(), "error", err)
		p.cancelMove()
	case move.InActiveSegment(): // requeue: a copy that cannot keep up with producers must not block other moves
		v.queue = append(v.queue[1:], p)
	}
	if pause < time.Millisecond {
		v.loop.Do(v.step)
	} else {
		v.loop.After(pause, v.step)
	}
}

// finishMove replaces the partition's log with its copy, unless the copy is still too far behind or the log is being
// compacted.
func (p *Partition) finishMove(move *storage.Move) error {
	p.mu.Lock()
	log, err := move.Finish()
	if log != nil {
		log.OnDurable(p.durable)
		p.log.Store(log)
		p.move.Store(nil)
		p.schedule()
	}
	p.mu.Unlock()
	if log == nil {
		return err
	}
	p.durable(log.Durable())
	m, old := p.manager, move.Source()
	m.logger.Info("moved replica", "partition", p.TopicPartition.String(), "to", log.Directory().Path())
	if err := old.Directory().DeleteLog(old); err != nil {
		m.logger.Warn("cannot delete the old log of a moved replica", "partition", p.TopicPartition.String(), "error",
			err)
	}
	return nil
}

// resumeMoves restarts the moves that the previous process did not finish.
func (m *Manager) resumeMoves() {
	for _, d := range m.directories.Online() {
		for _, f := range d.Futures() {
			m.mover.loop.Do(func() {
				if p := m.TopicByID(f.TopicID).Partition(f.Partition); p != nil {
					m.mover.start(p, d)
				}
				m.reopening.Lock()
				defer m.reopening.Unlock()
				if !m.closed {
					d.RemoveFuture(f)
				}
			})
		}
	}
}
