package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// A replica with a damaged log, on a disk that otherwise works, is replaced by a new copy from its leader. Deleting the
// log immediately would be wrong: the replica may still be in the ISR, so the controller would assume that it has all
// committed records and could elect it as leader.
//
// The node therefore reports the damage to the controller first. The controller removes the replica from the ISR and
// the eligible leader replicas, and starts a new leader epoch. In that epoch, the leader adds a replica to the ISR only
// after that replica has fetched, and a damaged replica does not fetch. The node waits until its metadata shows that
// the new epoch has begun and that the replica is neither in the ISR nor among the eligible leader replicas. At that
// point no committed record depends on the log. But the leader's log may have damage that nobody has found yet, so the
// node keeps the old log as a stray until the new one is in sync.
//
// If no other replica has all committed records, the controller refuses to remove the damaged one. The log then stays
// as it is until an operator decides what to do; see repair.go.
//
// A log with a flaw still works, so it goes offline only if another replica is in sync. If that replica turns out
// to be damaged too, the log goes online again.
//
// A log that is gone from its directory counts as damaged. A replica in a failed directory is reported in the same
// way, but not replaced: its files may be intact, and the other directories may not have space for it.

const (
	// damageReportInterval is the delay before a damaged replica is reported again, if the metadata has not changed.
	damageReportInterval = 5 * time.Second
	// damageRefusedInterval is the delay before a damaged replica is reported again after the controller has refused to
	// remove it.
	damageRefusedInterval = 30 * time.Second
)

// damage is the state of a replica with a damaged log.
type damage struct {
	noticed    bool
	epoch      int32 // the leader epoch when the damage was noticed
	nextReport time.Time
	nextRepair time.Time // set after a repair has failed
	repairing  bool
	refused    bool // by the controller
}

// checkDamage looks for damaged replicas. It replaces those on which no committed record depends, and reports the
// others.
func (m *Manager) checkDamage() {
	if m.assignDirectories == nil || !m.registered.Load() {
		return
	}
	var report []*Partition
	now := m.rt.Now()
	m.Partitions(func(p *Partition) {
		switch p.nextDamageStep(now) {
		case reportDamage:
			report = append(report, p)
		case repairDamage:
			m.logger.Warn("replacing damaged replica with a new copy", "partition", p.TopicPartition.String(), "leader", p.State().Leader)
			m.openers[0].Do(func() { m.replaceDamaged(p) })
		case resumeFlawed:
			m.openers[0].Do(func() { m.resume(p) })
		}
	})
	if len(report) > 0 {
		m.reportDamage(report)
	}
}

type damageStep uint8

const (
	noDamage damageStep = iota
	reportDamage
	repairDamage
	resumeFlawed
)

// nextDamageStep returns the next step in the repair of a replica. It assumes that the caller carries out this step.
func (p *Partition) nextDamageStep(now time.Time) damageStep {
	p.mu.Lock()
	defer p.mu.Unlock()
	log, d := p.log.Load(), &p.damage
	if log != nil && p.state != nil && slices.ContainsFunc(p.state.ISR, func(id kafka.NodeID) bool { return id != p.manager.node }) {
		if flaw := log.Flaw(); flaw != nil {
			log.TakeOffline(describeFlaw(flaw))
		}
	}
	damaged := p.absent == storage.ErrLogLost || log != nil && log.Damaged()
	offline := p.absent == storage.ErrDirectoryOffline || log != nil && log.Directory().Failed() != nil
	if p.role == roleDeleted || p.state == nil || !damaged && !offline || d.repairing {
		return noDamage
	}
	if log != nil && log.Suspended() && !p.hasOtherCopy() && !p.isExpendable() && !now.Before(d.nextRepair) {
		d.repairing = true
		return resumeFlawed
	}
	if len(p.state.Replicas) < 2 {
		return noDamage
	}
	if !d.noticed {
		d.noticed, d.epoch = true, p.leaderEpoch
	}
	if p.isExpendable() {
		if offline || p.leader == kafka.NoNode {
			return noDamage // without a leader, there is nothing to copy from
		}
		if now.Before(d.nextRepair) {
			return noDamage
		}
		d.repairing = true
		return repairDamage
	}
	if now.Before(d.nextReport) {
		return noDamage
	}
	d.nextReport = now.Add(damageReportInterval)
	return reportDamage
}

// isExpendable reports whether no committed record depends on this replica's log, and no leader considers the replica
// in sync. The partition's lock is held.
func (p *Partition) isExpendable() bool {
	self := p.manager.node
	return p.damage.noticed && p.leaderEpoch > p.damage.epoch && p.leader != self &&
		!slices.Contains(p.state.ISR, self) && !slices.Contains(p.state.ELR, self)
}

// reportDamage reports damaged replicas to the controller.
func (m *Manager) reportDamage(damaged []*Partition) {
	lost := kmsg.NewAssignReplicasToDirsRequestDirectory()
	lost.ID = metadata.DirectoryLost
	for _, p := range damaged {
		addAssignment(&lost, p)
	}
	m.assign(lost, func(resp *kmsg.AssignReplicasToDirsResponse, err error) {
		if err != nil || resp.ErrorCode != 0 {
			return // a later check reports them again
		}
		codes := map[metadata.PartitionID]kafka.ErrorCode{}
		for _, d := range resp.Directories {
			for _, t := range d.Topics {
				for _, q := range t.Partitions {
					codes[metadata.PartitionID{Topic: t.TopicID, Partition: q.Partition}] = kafka.ErrorCode(q.ErrorCode)
				}
			}
		}
		for _, p := range damaged {
			if codes[metadata.PartitionID{Topic: p.TopicID, Partition: p.TopicPartition.Partition}] == kafka.EligibleLeadersNotAvailable {
				p.damageRefused()
			}
		}
	})
}

// addAssignment adds a partition to a directory in an AssignReplicasToDirs request.
func addAssignment(d *kmsg.AssignReplicasToDirsRequestDirectory, p *Partition) *kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition {
	if n := len(d.Topics); n == 0 || d.Topics[n-1].TopicID != p.TopicID {
		d.Topics = append(d.Topics, kmsg.AssignReplicasToDirsRequestDirectoryTopic{TopicID: p.TopicID})
	}
	t := &d.Topics[len(d.Topics)-1]
	t.Partitions = append(t.Partitions, kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{Partition: p.TopicPartition.Partition})
	return &t.Partitions[len(t.Partitions)-1]
}

// assign sends an AssignReplicasToDirs request for one directory.
func (m *Manager) assign(d kmsg.AssignReplicasToDirsRequestDirectory, answered func(*kmsg.AssignReplicasToDirsResponse, error)) {
	r := kmsg.NewPtrAssignReplicasToDirsRequest()
	r.BrokerID, r.BrokerEpoch, r.Directories = int32(m.node), m.ownEpoch(), append(r.Directories, d)
	m.assignDirectories(r, answered)
}

// damageRefused is called when the controller has refused to remove a damaged replica, because no other replica has all
// committed records.
func (p *Partition) damageRefused() {
	p.mu.Lock()
	d := &p.damage
	logged := d.refused
	d.refused, d.nextReport = true, p.manager.rt.Now().Add(damageRefusedInterval)
	p.mu.Unlock()
	if !logged {
		p.manager.logger.Error("replica damaged or offline, and no other replica has all committed records; "+
			"see \"gregor status\"", "partition", p.TopicPartition.String())
	}
}

// replaceDamaged removes a damaged log and opens an empty one, which then follows the leader.
func (m *Manager) replaceDamaged(p *Partition) {
	m.reopening.Lock()
	defer m.reopening.Unlock()
	p.mu.Lock()
	log := p.log.Load()
	allowed := p.role != roleDeleted && p.isExpendable()
	if !allowed {
		p.damage.repairing = false
	}
	p.mu.Unlock()
	if !allowed || m.closed || m.Directory().Failed() != nil {
		return
	}
	p.cancelMove()
	if err := m.removeDamaged(p, log); err != nil {
		p.repairFailed(err)
		return
	}
	m.Stats.Replaced.Add(1)
	m.open(p)
	if p.openFailed() {
		return // open retries
	}
	p.reapply()
}

func (p *Partition) repairFailed(err error) {
	p.manager.logger.Error("cannot repair damaged replica", "partition", p.TopicPartition.String(), "error", err)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.damage.repairing, p.damage.nextRepair = false, p.manager.rt.Now().Add(damageRefusedInterval)
}

// resume brings a log with a flaw online again, because it is the only copy.
func (m *Manager) resume(p *Partition) {
	m.reopening.Lock()
	defer m.reopening.Unlock()
	log := p.log.Load()
	if m.closed || !p.exists() || !log.Suspended() {
		p.mu.Lock()
		p.damage.repairing = false
		p.mu.Unlock()
		return
	}
	if err := m.reopenAfter(p, log, "", func(int32) error { return log.Directory().CloseOffline(log) }); err != nil {
		p.repairFailed(err)
	}
}

// removeDamaged sets a damaged log aside, or deletes it if its disk has no room for both it and a new copy.
func (m *Manager) removeDamaged(p *Partition, log *storage.Log) error {
	if log == nil || log.Size() == 0 || !log.Directory().IsOpen(p.TopicPartition) {
		return m.deleteLog(p, log)
	}
	d := log.Directory()
	total, free, err := d.Room()
	if err != nil {
		return err
	}
	for _, s := range d.Strays() {
		if m.IsReplaced(s) {
			free -= s.Size // its copy may still need that much
		}
	}
	if !hasRoomForCopy(total, free, log.Size()) {
		return m.deleteLog(p, log)
	}
	stray, err := d.PrepareStray(log, replacedID(p.TopicID))
	if err != nil {
		return err
	}
	return errors.Join(d.SetAside([]storage.Stray{stray}), m.directories.Forget(p.TopicID, p.TopicPartition.Partition))
}

// hasRoomForCopy reports whether a disk can take a copy of a log, and still has as much again to spare: at least
// 1 GiB, and at most a tenth of the disk. The old log may have records that turn out to be damaged on the leader, so a
// large disk that is merely well filled is no reason to delete it.
func hasRoomForCopy(total, free, size int64) bool {
	return free-size >= min(max(size, 1<<30), total/10)
}

// replacedID maps a topic's id to that of its replaced logs, and back.
func replacedID(id kafka.TopicID) kafka.TopicID {
	for i := range id {
		id[i] ^= 0xff
	}
	return id
}

// IsReplaced reports whether a stray is the old log of a damaged replica.
func (m *Manager) IsReplaced(s storage.Stray) bool {
	id := replacedID(s.TopicID)
	return m.Image().TopicByID(id) != nil || m.Image().WasDeleted(id)
}

// isSuperseded reports whether a stray is a replaced log whose new copy is in sync, or is no longer wanted.
func (m *Manager) isSuperseded(s storage.Stray) bool {
	id := replacedID(s.TopicID)
	if !m.IsReplaced(s) || m.Image().TopicByID(s.TopicID) != nil { // in the latter case, it is being adopted
		return false
	}
	state, p := m.Image().TopicByID(id).Partition(s.Partition), m.TopicByID(id).Partition(s.Partition)
	if state == nil || !slices.Contains(state.Replicas, m.node) {
		return true
	}
	return p != nil && p.Log() != nil && !p.Log().Offline() && p.Log().End() >= s.HighWatermark() && slices.Contains(state.ISR, m.node)
}
