package replica

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/broker/cleaner"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/clock"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Retain rolls the active segment of each log if it is due, and deletes segments that exceed the log's retention time
// or size. It also drops expired producer state.
func (m *Manager) Retain() {
	if !m.registered.Load() {
		return // the node is still replaying old metadata, whose retention settings may be outdated
	}
	began := m.rt.Now()
	m.Partitions(m.retain)
	m.Partitions(func(p *Partition) { m.readAndRetain(p, began) })
}

// maxReading is how long one pass of retention goes on to read further segments. They must not hold up the next pass.
const maxReading = time.Minute

// readAndRetain reads the segments whose age is in doubt, and deletes those that have expired.
func (m *Manager) readAndRetain(p *Partition, began time.Time) {
	for more := true; more && !m.stopped.Load(); {
		log := p.log.Load()
		if log == nil || p.Held() {
			return
		}
		expired, err := log.Retainer().ReadExpiring(m.confirmedTime())
		if err != nil {
			m.logger.Warn("cannot read old segments", "partition", p.TopicPartition.String(), "error", err)
		}
		if expired {
			m.retain(p)
		}
		more = expired && m.rt.Now().Sub(began) < maxReading
	}
}

func (m *Manager) retain(p *Partition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	log := p.log.Load()
	if log == nil || log.Offline() || p.role == roleDeleted {
		return
	}
	if err := log.RollIfDue(m.now()); err != nil {
		// Continue: on a full disk, deleting expired segments frees space.
		m.logger.Warn("cannot roll segment", "partition", p.TopicPartition.String(), "error", err)
	}
	limit := p.retentionLimit()
	if _, tiered := p.Tier(); tiered || p.Held() {
		limit = log.LogStart() // only the segments whose records have been deleted in other ways
	}
	n, err := m.deleteExpired(p, log, limit)
	if err != nil {
		m.logger.Warn("cannot delete old segments", "partition", p.TopicPartition.String(), "error", err)
	} else if n > 0 {
		m.logger.Info("deleted old segments", "partition", p.TopicPartition.String(), "segments", n, "log_start", log.LogStart())
	}
	m.expireProducers(log)
}

// expireProducers needs the lock of the log's partition.
func (m *Manager) expireProducers(log *storage.Log) {
	if now := m.confirmedTime(); now != clock.Unconfirmed {
		log.ExpireProducers(now)
	}
}

// ExpireProducers drops the state of the producers that have not written for producer.id.expiration.ms.
func (m *Manager) ExpireProducers() {
	if !m.registered.Load() {
		return // as in Retain
	}
	m.Partitions(func(p *Partition) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if log := p.log.Load(); log != nil && !log.Offline() && p.role != roleDeleted {
			m.expireProducers(log)
		}
	})
}

// RemoveDeleted removes the files of deleted topics and segments, after file.delete.delay.ms. If a disk is almost
// full, it first applies retention, which otherwise runs only every few minutes.
func (m *Manager) RemoveDeleted() {
	if m.registered.Load() && slices.ContainsFunc(m.directories.Online(), (*storage.Directory).LowOnSpace) {
		began := m.rt.Now()
		m.Partitions(m.retain)
		defer m.Partitions(func(p *Partition) { m.readAndRetain(p, began) }) // after the removal, because it can take long
	}
	for _, d := range m.directories.Online() {
		if err := d.RemoveDeleted(m.now()); err != nil {
			m.logger.Warn("cannot remove deleted files", "directory", d.Path(), "error", err)
		}
	}
}

// Clean begins to compact the logs that are due for compaction.
func (m *Manager) Clean(settings cleaner.Settings) {
	if !m.registered.Load() {
		return // as in Retain
	}
	var tables []cleaner.Table
	m.Partitions(func(p *Partition) {
		if log := p.log.Load(); log != nil && log.Options().Compact {
			tables = append(tables, cleaner.Table{Log: log, Limit: p.compactionLimit})
		}
	})
	m.cleaner.Check(settings, tables)
}

// Cleaner returns the part that compacts the logs.
func (m *Manager) Cleaner() *cleaner.Cleaner { return m.cleaner }

// Flush syncs the logs that have records which are not on disk yet (log.flush.interval.ms).
func (m *Manager) Flush() {
	m.Partitions(func(p *Partition) {
		log := p.log.Load()
		if log != nil && !log.Offline() && log.End() > log.Durable() {
			log.Directory().Flush(log)
		}
	})
}

// Checkpoint writes the checkpoint files of all logs. Among other offsets, they hold each log's recovery point for the
// next startup.
func (m *Manager) Checkpoint() {
	for _, d := range m.directories.Online() {
		if err := d.Checkpoint(); err != nil {
			m.logger.Warn("cannot write checkpoints", "directory", d.Path(), "error", err)
		}
	}
}

// saveLogStarts makes the partitions' log start offsets durable, so that deleted records do not come back after a
// crash. It returns the error for each partition.
func saveLogStarts(partitions []*Partition) []error {
	// If a log moves to another directory after this lookup, the move saves its start offset.
	directories := make([]*storage.Directory, len(partitions))
	for i, p := range partitions {
		directories[i] = p.log.Load().Directory()
	}
	saved, errs := map[*storage.Directory]error{}, make([]error, len(partitions))
	for i, d := range directories {
		if _, ok := saved[d]; !ok {
			saved[d] = d.Checkpoint()
		}
		errs[i] = saved[d]
	}
	return errs
}

// Close stops all replicas. Pending requests fail with NOT_LEADER_OR_FOLLOWER. The logs stay open until the directory
// is closed.
func (m *Manager) Close() {
	m.stopped.Store(true)
	m.scrubber.stop()
	m.reopening.Lock()
	m.closed = true
	m.reopening.Unlock()
	m.proposals.close()
	for _, l := range m.allLinks() {
		l.fetcher.close()
	}
	m.Partitions(func(p *Partition) {
		var done completions
		p.mu.Lock()
		if x := p.Index(); x != nil {
			x.Close()
		}
		p.role, p.lead = p.role.resigned(), nil
		p.schedule()
		p.failAll(kafka.NotLeaderOrFollower, &done)
		p.mu.Unlock()
		done.run()
	})
}
