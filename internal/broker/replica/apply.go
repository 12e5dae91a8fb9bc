package replica

import (
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Apply brings the node's replicas in line with the metadata. It calls done when every new log is open, or has failed
// to open. The caller must not apply the next delta until then.
func (m *Manager) Apply(delta *metadata.Delta, configs Configs, done func()) {
	image := delta.Image()
	m.eraser.Update(m.Image(), delta, func() { m.image.Store(image) })
	m.countOtherNodes(image)
	m.trashing.keepTrimmed(delta, false)
	for _, topic := range delta.TopicsDeleted() {
		m.deleteTopic(topic)
	}
	m.applyConfigs(delta, configs)
	updates := m.ownChanges(delta.PartitionsChanged())
	starting := m.register(image)
	if starting { // replicas cannot lead or follow until the node is registered, so update them all now
		m.trashing.keepTrimmed(delta, true)
		m.removeReassigned(image)
		updates = m.ownPartitions(image)
		m.scrubber.start()
		opened := done
		done = func() { m.eraser.BeforeServing(opened) }
	}
	left := new(atomic.Int64)
	left.Store(1)
	finish := func() {
		if left.Add(-1) == 0 {
			m.checkOpenFiles()
			done()
		}
	}
	var fresh []*Partition
	var states []*metadata.Partition
	for i, p := range m.ensure(updates, configs) {
		update := updates[i]
		switch {
		case p.log.Load() != nil || p.openFailed():
			p.apply(update.New)
		// Missing logs are created together, which takes few syncs, and before copying competes for the disk. Only a
		// starting node has logs to recover.
		case m.registered.Load() && (!starting || !m.directories.Holds(p.TopicPartition)):
			fresh, states = append(fresh, p), append(states, update.New)
		default:
			left.Add(1)
			m.openers[i%len(m.openers)].Do(func() {
				// Old metadata may name an earlier topic with the same name. Creating its log would hide that a log is missing.
				if m.registered.Load() || m.directories.Holds(p.TopicPartition) {
					m.open(p)
				}
				p.apply(update.New)
				finish()
			})
		}
	}
	if len(fresh) > 0 {
		left.Add(1)
		m.creator.Do(func() {
			m.open(fresh...)
			for i, p := range fresh {
				p.apply(states[i])
			}
			finish()
		})
	}
	finish()
}

// Image returns the metadata that is being applied or was applied most recently.
func (m *Manager) Image() *metadata.Image { return m.image.Load() }

// register sets m.registered when the first image that contains this process's registration arrives. It returns true
// for that image only.
func (m *Manager) register(image *metadata.Image) (first bool) {
	if m.registered.Load() {
		return false
	}
	b := image.Broker(m.node)
	if b == nil || b.BootSequence != uint64(m.Directory().Meta().BootSeq) {
		return false
	}
	if m.isOwn != nil && !m.isOwn(b) {
		return false
	}
	m.registered.Store(true)
	return true
}

// ownPartitions returns all partitions with a replica on this node, as no-op updates.
func (m *Manager) ownPartitions(image *metadata.Image) (updates []metadata.PartitionUpdate) {
	image.Topics(func(t *metadata.Topic) bool {
		for _, p := range t.Partitions {
			if slices.Contains(p.Replicas, m.node) {
				updates = append(updates, metadata.PartitionUpdate{Topic: t, Old: p, New: p})
			}
		}
		return true
	})
	return updates
}

// ownChanges returns the changes to partitions with a replica on this node. It removes replicas that were reassigned
// to other nodes, but only once this process is registered. Until then, the node replays old metadata, and a later
// change may assign the replica to this node again. In that case, the log on disk is current and may hold
// committed records.
func (m *Manager) ownChanges(updates []metadata.PartitionUpdate) []metadata.PartitionUpdate {
	kept := updates[:0]
	for _, u := range updates {
		if slices.Contains(u.New.Replicas, m.node) {
			kept = append(kept, u)
			continue
		}
		topic := m.topicFor(u.Topic) // the node tracks a topic even if it has no replica of it
		if m.registered.Load() {
			m.removeReplica(topic, u.New, true)
		}
	}
	return kept
}

// removeReassigned removes the replicas that ownChanges did not remove because the process was not yet
// registered.
func (m *Manager) removeReassigned(image *metadata.Image) {
	image.Topics(func(t *metadata.Topic) bool {
		topic := m.topicFor(t)
		for _, p := range t.Partitions {
			if !slices.Contains(p.Replicas, m.node) {
				m.removeReplica(topic, p, false)
			}
		}
		return true
	})
}

// removeReplica deletes this node's replica of a partition that now belongs to other nodes, if there is one. witnessed
// means that the change happened while this process was registered.
func (m *Manager) removeReplica(topic *Topic, state *metadata.Partition, witnessed bool) {
	if p := topic.Partition(state.Number); p != nil {
		m.logger.Info("removing reassigned replica", "partition", p.TopicPartition.String(), "replicas", state.Replicas)
		m.removePartition(topic, p)
		m.deleteReplica(p, m.endReplica(p), witnessed)
	}
}

// removePartition removes one partition from its topic.
func (m *Manager) removePartition(t *Topic, p *Partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	list := slices.Clone(*t.partitions.Load())
	list[p.TopicPartition.Partition] = nil
	t.partitions.Store(&list)
}

// topicFor finds or creates a topic, with a slot for each of its partitions.
func (m *Manager) topicFor(t *metadata.Topic) *Topic {
	m.mu.Lock()
	defer m.mu.Unlock()
	topic := m.byID[t.ID]
	if topic == nil {
		topic = &Topic{Name: t.Name, ID: t.ID}
		topic.partitions.Store(&[]*Partition{})
		m.byID[t.ID], m.byName[t.Name] = topic, topic
		m.sorted.Store(nil)
	}
	if list := *topic.partitions.Load(); len(list) < len(t.Partitions) {
		grown := append(slices.Clone(list), make([]*Partition, len(t.Partitions)-len(list))...)
		topic.partitions.Store(&grown)
	}
	return topic
}

// ensure finds or creates the partition for each update. Readers use a topic's list of partitions without a lock, so
// ensure replaces the list: once for each topic, and not for each partition.
func (m *Manager) ensure(updates []metadata.PartitionUpdate, configs Configs) []*Partition {
	partitions := make([]*Partition, len(updates))
	added := map[*Topic][]*Partition{}
	for i, u := range updates {
		topic := m.topicFor(u.Topic)
		if partitions[i] = topic.Partition(u.New.Number); partitions[i] == nil {
			partitions[i] = m.newPartition(topic, u.New.Number, configs)
			added[topic] = append(added[topic], partitions[i])
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for topic, some := range added { // any order
		list := slices.Clone(*topic.partitions.Load())
		for _, p := range some {
			list[p.TopicPartition.Partition] = p
		}
		topic.partitions.Store(&list)
	}
	return partitions
}

func (m *Manager) newPartition(topic *Topic, number int32, configs Configs) *Partition {
	p := &Partition{TopicPartition: kafka.TopicPartition{Topic: topic.Name, Partition: number}, TopicID: topic.ID, manager: m, leader: kafka.NoNode, leaderEpoch: -1,
		traffic: &topic.Traffic, refused: refusedBatches{rt: m.rt, limit: maxRefusedBatches}}
	if topic.settings == nil {
		settings := configs.TopicSettings(topic.Name)
		topic.settings = &settings
	}
	p.settings.Store(topic.settings)
	p.tiers = tiers{partition: p, node: m, clock: m.rt, remote: m.remote}
	p.indexer = m.indexer.NewReplica(indexedPartition{p})
	p.eraser = m.eraser.NewReplica(erasedPartition{p})
	return p
}

// deleteTopic deletes the replicas of a deleted topic.
func (m *Manager) deleteTopic(t *metadata.Topic) {
	m.mu.Lock()
	topic := m.byID[t.ID]
	delete(m.byID, t.ID)
	if topic != nil {
		m.deletedTraffic.add(&topic.Traffic)
	}
	if m.byName[t.Name] == topic {
		delete(m.byName, t.Name)
		m.sorted.Store(nil)
	}
	m.mu.Unlock()
	if topic == nil {
		return
	}
	own := slices.DeleteFunc(slices.Clone(*topic.partitions.Load()), func(p *Partition) bool { return p == nil })
	if m.Image().TrashedTopic(t.ID) == nil {
		for _, p := range own {
			m.deleteReplica(p, m.endReplica(p), false)
		}
		return
	}
	logs := make([]*storage.Log, len(own))
	for i, p := range own {
		logs[i] = m.endReplica(p)
	}
	m.trashing.keepDeleted(t.ID, logs...) // together, which takes few syncs
	for i, p := range own {
		m.deleteReplica(p, logs[i], false)
	}
}

// endReplica fails all pending requests for a replica that is being deleted, and returns its log, which may be nil.
func (m *Manager) endReplica(p *Partition) *storage.Log {
	var done completions
	m.reopening.Lock() // so that reopen does not open the log after its deletion
	p.mu.Lock()
	p.role, p.lead = roleDeleted, nil
	p.schedule()
	p.failAll(kafka.UnknownTopicOrPartition, &done)
	log := p.log.Load()
	p.mu.Unlock()
	p.cancelMove()
	m.reopening.Unlock()
	m.follow(p)
	done.run()
	return log
}

// deleteReplica deletes the log of a replica that has ended, or sets it aside.
func (m *Manager) deleteReplica(p *Partition, log *storage.Log, witnessed bool) {
	if err := m.dropLog(p, log, witnessed); err != nil {
		m.logger.Error("cannot delete log", "partition", p.TopicPartition.String(), "error", err)
	}
}

// deleteLog deletes a partition's log. If the log could not be opened, the log argument is nil, and deleteLog only
// removes the entry that records which directory holds the log.
func (m *Manager) deleteLog(p *Partition, log *storage.Log) error {
	if log == nil {
		return m.directories.Forget(p.TopicID, p.TopicPartition.Partition)
	}
	return m.directories.DeleteLog(log)
}

func (m *Manager) applyConfigs(delta *metadata.Delta, configs Configs) {
	var changed []*Topic
	for _, r := range delta.ConfigsChanged() {
		switch r.Type {
		case metadata.TopicResource, metadata.LinkedTopicResource, metadata.EarlierRetentionResource:
			if t := m.TopicNamed(r.Name); t != nil && !slices.Contains(changed, t) {
				changed = append(changed, t)
			}
		case metadata.BrokerResource, metadata.TrashSettingsResource, metadata.FirstDefaultsResource:
			changed = m.topics()
		}
	}
	for _, t := range changed {
		t.configure(configs)
	}
}

// Reconsider applies settings that have changed without the metadata, because other nodes have. It must not be called during
// an Apply.
func (m *Manager) Reconsider(configs Configs) {
	for _, t := range m.topics() {
		if t.settings == nil {
			continue // the node has had no replica of it
		}
		settings := configs.TopicSettings(t.Name)
		if settings.CompactionWaits != t.settings.CompactionWaits || !reflect.DeepEqual(settings.Storage, t.settings.Storage) {
			t.configure(configs)
		}
	}
}

// configure applies new settings to the topic's partitions.
func (t *Topic) configure(configs Configs) {
	settings := configs.TopicSettings(t.Name)
	t.settings = &settings
	for _, p := range *t.partitions.Load() {
		if p != nil {
			p.configure(t.settings)
		}
	}
}

func (p *Partition) configure(settings *Settings) {
	var done completions
	p.mu.Lock()
	if old := p.settings.Swap(settings); old != nil && old.Link != "" && settings.Link == "" {
		p.opensAt = storage.OwnEpoch
		if opened := p.manager.Image().TopicByID(p.TopicID).Partition(p.Partition); opened != nil {
			p.opensAt = max(p.opensAt, opened.LeaderEpoch)
		}
	} else if old != nil && old.Hidden && !settings.Hidden {
		p.opensAt = RestoredEpoch
	}
	if log := p.log.Load(); log != nil {
		log.SetOptions(settings.Storage)
		log.Directory().Flush(log) // a stricter durability setting applies to existing records too
		p.advance(log, &done)
	}
	p.schedule()
	p.attachIndex()
	p.checkLane()
	p.parked.wakeSessions(&done)
	p.mu.Unlock()
	done.run()
}

// DirectoryFailed fails the pending requests for the partitions in failed directories, and asks the controller to
// elect other leaders for them.
func (m *Manager) DirectoryFailed() {
	m.Partitions((*Partition).failIfOffline)
	if m.Directory().Failed() == nil { // otherwise, the node is about to stop
		m.checkDamage()
	}
}
