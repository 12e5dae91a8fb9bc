package replica

import (
	"errors"
	"time"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

// reopenDelay is the delay between attempts to open a log.
const reopenDelay = time.Second

// open opens the logs of partitions. If that fails for a partition, it is offline. Unless the log is gone or its
// directory has failed, open is retried: the disk may just be full.
func (m *Manager) open(partitions ...*Partition) {
	all := make([]storage.Opening, len(partitions))
	var wanted []*storage.Opening
	for i, p := range partitions {
		all[i] = storage.Opening{Partition: p.TopicPartition, ID: p.TopicID, Options: p.Settings().Storage, Err: m.claimStray(p)}
		if all[i].Err == nil {
			wanted = append(wanted, &all[i])
		}
	}
	m.directories.OpenLogs(wanted)
	for i, p := range partitions {
		m.opened(p, all[i].Log, all[i].Report, all[i].Err)
	}
}

// opened gives a partition its log, or takes it offline.
func (m *Manager) opened(p *Partition, log *storage.Log, report storage.RecoveryReport, err error) {
	if err != nil {
		p.mu.Lock()
		known := p.failed == err.Error()
		p.failed, p.absent = err.Error(), absence(err)
		p.collides = errors.Is(err, storage.ErrCaseCollision)
		p.mu.Unlock()
		if errors.Is(err, storage.ErrRecoveryStopped) {
			return
		}
		// Old metadata names an earlier topic with the same name, which a later change deletes.
		isHistory := !m.registered.Load() && errors.Is(err, storage.ErrTopicIDMismatch)
		if !known && !isHistory {
			m.logger.Error("partition offline: cannot open log", "partition", p.TopicPartition.String(), "error", err)
		}
		if absence(err) == nil {
			m.after(reopenDelay, func() { m.openers[0].Do(func() { m.reopen(p) }) })
		}
		return
	}
	if report.Damaged {
		m.logger.Error("partition offline: log damaged", "partition", p.TopicPartition.String(), "reason", report.Reason)
	}
	log.OnDurable(p.durable)
	p.mu.Lock()
	p.failed, p.absent, p.savedStart, p.damage = "", nil, log.LogStart(), damage{}
	p.minEpoch = log.LatestEpoch()
	p.watermark.Store(min(log.HighWatermark(), log.End()))
	p.log.Store(log)
	p.mu.Unlock()
}

// checkOpenFiles logs a warning, once, if the node cannot keep a file open for each of its logs.
func (m *Manager) checkOpenFiles() {
	if logs, files := m.directories.OpenFiles(); logs > files && !m.warnedOfFiles.Swap(true) {
		m.logger.Warn("more partitions than file descriptors for them, which is slow; raise the limit (ulimit -n)",
			"partitions", logs, "descriptors_for_partitions", files)
	}
}

// absence returns the value to store in Partition.absent when opening the log has failed with err.
func absence(err error) error {
	for _, reason := range []error{storage.ErrLogLost, storage.ErrDirectoryOffline} {
		if errors.Is(err, reason) {
			return reason
		}
	}
	return nil
}

func (p *Partition) openFailed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failed != ""
}

// reopen tries to open a log again. While reopen runs, the partition cannot be deleted and the directory cannot be
// closed.
func (m *Manager) reopen(p *Partition) {
	m.reopening.Lock()
	defer m.reopening.Unlock()
	if m.closed || m.Directory().Failed() != nil || !p.exists() {
		return
	}
	m.open(p)
	if p.openFailed() {
		return
	}
	m.logger.Info("partition online", "partition", p.TopicPartition.String())
	p.reapply()
}

// reapply reapplies the latest state from the metadata, because the partition has a new log.
func (p *Partition) reapply() {
	var done completions
	p.mu.Lock()
	p.role = p.role.resigned() // if this node is the leader, changeState then treats it as newly elected
	p.changeState(p.state, &done)
	p.mu.Unlock()
	p.manager.follow(p)
	done.run()
}

// exists reports whether the partition has not been deleted.
func (p *Partition) exists() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.role != roleDeleted && p.state != nil
}

// setState remembers the partition's state from the metadata. The partition's lock is held.
func (p *Partition) setState(state *metadata.Partition) {
	p.state = state
	p.leader, p.inSync, p.replicas = state.Leader, len(state.ISR), len(state.Replicas)
}
