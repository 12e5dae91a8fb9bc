package replica

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// A node may find logs that the metadata does not assign to it. Usually their topics were deleted or their partitions
// were moved while the node was down. But the metadata may also have been restored from a backup, or have lost its end,
// and then these logs are the only copies of their records. So the node deletes a log only if the metadata shows the
// deletion or the move. It sets any other log aside as a stray; see storage/stray.go.

// maxProducerGap is how far above the metadata's next producer id an id in a log may be and still count as one that the
// cluster has given out. Clients can make ids up.
const maxProducerGap = 10_000_000

// RemoveStrays deletes or sets aside the logs that are not replicas of this node. It then resumes unfinished moves.
func (m *Manager) RemoveStrays(image *metadata.Image) error {
	assigned := func(id kafka.TopicID, number int32) bool {
		p := image.TopicByID(id).Partition(number)
		return p != nil && slices.Contains(p.Replicas, m.node)
	}
	defer m.resumeMoves()
	m.reopening.Lock() // a log that is being moved must not look like a stray
	defer m.reopening.Unlock()
	failures := []error{m.directories.ForgetOthers(assigned)}
	for _, d := range m.directories.Online() {
		found, err := d.Partitions()
		failures = append(failures, err)
		var strays []storage.Stray
		for _, f := range found {
			named := image.Topic(f.Topic)
			own := named != nil && (named.ID == f.TopicID || f.TopicID.IsZero()) && assigned(named.ID, f.Partition)
			switch {
			case d.IsOpen(f.TopicPartition) || own && !m.isElsewhere(named.ID, f.Partition, d):
			case !own && image.TrashedTopic(f.TopicID) != nil:
				err = m.trashing.keepUnopened(d, f)
			case own || m.isObsoleteOnDisk(image, d, f):
				m.logger.Info("removing log of deleted or reassigned partition", "partition", f.TopicPartition.String(),
					"topic_id", f.TopicID.String(), "directory", d.Path())
				err = d.RemoveStray(f.TopicPartition)
			default:
				strays, err = m.openStray(strays, d, f)
			}
			if err != nil {
				failures = append(failures, fmt.Errorf("%s: %w", f.TopicPartition, err))
			}
			err = nil
		}
		failures = append(failures, m.setAside(d, strays))
	}
	return errors.Join(failures...)
}

// isObsolete reports whether the metadata shows that a node's log, whose latest leader epoch is given, was deleted or
// reassigned to other nodes. A log with a later epoch than the metadata has seen changes that the metadata has lost.
// A recovery of the quorum hides that by raising all epochs by a large step, so a log from before it is kept too.
func isObsolete(image *metadata.Image, id kafka.TopicID, number, logEpoch int32, node kafka.NodeID) bool {
	p := image.TopicByID(id).Partition(number)
	return image.WasDeleted(id) || p != nil && !slices.Contains(p.Replicas, node) && logEpoch <= p.LeaderEpoch &&
		(image.RecoveryOffset() == 0 || p.LeaderEpoch-logEpoch < metadata.RecoveryEpochStep/2)
}

// isObsoleteOnDisk is isObsolete for a log that is not open. A log whose epochs cannot be read may be newer than the
// metadata.
func (m *Manager) isObsoleteOnDisk(image *metadata.Image, d *storage.Directory, f storage.StoredPartition) bool {
	epoch, err := d.StoredEpoch(f.TopicPartition)
	if err != nil {
		return image.WasDeleted(f.TopicID)
	}
	return isObsolete(image, f.TopicID, f.Partition, epoch, m.node)
}

// isElsewhere reports whether a partition has a working log in a directory other than d.
func (m *Manager) isElsewhere(id kafka.TopicID, number int32, d *storage.Directory) bool {
	p := m.TopicByID(id).Partition(number)
	return p != nil && p.Log() != nil && !p.Log().Offline() && p.Log().Directory() != d
}

// openStray recovers a log, because its latest records may be only in the journal, and appends it to strays.
func (m *Manager) openStray(strays []storage.Stray, d *storage.Directory, f storage.StoredPartition) ([]storage.Stray, error) {
	id := f.TopicID
	if id.IsZero() {
		id = derivedID([]byte(f.Topic))
	}
	log, _, err := d.OpenLog(f.TopicPartition, id, storage.DefaultOptions())
	if err != nil {
		return strays, err
	}
	if f.TopicID.IsZero() && log.End() == 0 && !log.Damaged() { // a crash has interrupted its creation
		return strays, d.DeleteLog(log)
	}
	return m.prepareStray(strays, log)
}

// prepareStray closes a log and appends it to strays. If its partition exists, the stray gets another topic id, so that
// it can be adopted as a topic of its own.
func (m *Manager) prepareStray(strays []storage.Stray, log *storage.Log) ([]storage.Stray, error) {
	image, id := m.Image(), log.TopicID()
	if image.TopicByID(id).Partition(log.Partition().Partition) != nil {
		id = derivedID(id[:])
	}
	m.strayProducer.Store(max(m.strayProducer.Load(), log.ProducerTable().HighestID(image.NextProducerID()+maxProducerGap)))
	stray, err := log.Directory().PrepareStray(log, id)
	if err != nil {
		return strays, err
	}
	return append(strays, stray), nil
}

func derivedID(from []byte) kafka.TopicID {
	sum := sha256.Sum256(from)
	return kafka.TopicID(sum[:16])
}

func (m *Manager) setAside(d *storage.Directory, strays []storage.Stray) error {
	for i, s := range strays {
		if i == 0 || s.TopicID != strays[i-1].TopicID {
			m.logger.Warn("keeping logs that the metadata does not know; see \"gregor topic adopt\"", "topic", s.Topic,
				"topic_id", s.TopicID.String(), "directory", d.Path())
		}
	}
	return d.SetAside(strays)
}

// dropLog deletes the log of a replica that the node no longer has, or sets it aside if the metadata does not show why.
func (m *Manager) dropLog(p *Partition, log *storage.Log, witnessed bool) error {
	if witnessed || log == nil || log.Directory().Failed() != nil ||
		isObsolete(m.Image(), p.TopicID, p.TopicPartition.Partition, log.LatestEpoch(), m.node) {
		return m.deleteLog(p, log)
	}
	strays, err := m.prepareStray(nil, log)
	return errors.Join(err, m.setAside(log.Directory(), strays), m.directories.Forget(p.TopicID, p.TopicPartition.Partition))
}

// claimStray lets a partition that was created to adopt strays have its stray. So does an ordinary new partition with
// one replica. With more, the stray could become a follower's log, and be truncated.
func (m *Manager) claimStray(p *Partition) error {
	state := m.Image().TopicByID(p.TopicID).Partition(p.TopicPartition.Partition)
	if state == nil {
		return nil
	}
	maxEpoch := max(state.LeaderEpoch-wire.AdoptEpochStep, -1)
	if len(state.Replicas) == 1 {
		maxEpoch = math.MaxInt32
	}
	return m.directories.ClaimStray(p.TopicPartition, p.TopicID, maxEpoch)
}

// checkStrays deletes the replaced logs that are no longer needed. It gives another topic id to the strays whose
// partitions now exist without them, as prepareStray does.
func (m *Manager) checkStrays() {
	if !m.registered.Load() || !slices.ContainsFunc(m.Strays(), func(s storage.Stray) bool { return m.isSuperseded(s) || m.isPassedOver(s) }) {
		return
	}
	m.repairs.Do(func() {
		m.reopening.Lock()
		defer m.reopening.Unlock()
		for _, d := range m.directories.Online() {
			if m.closed {
				return
			}
			_, err := d.DiscardStrays(m.isSuperseded)
			for _, s := range d.Strays() {
				if err == nil && m.isPassedOver(s) {
					err = d.SetStrayID(s, derivedID(s.TopicID[:]))
				}
			}
			if err != nil {
				m.logger.Warn("cannot update the logs that were set aside", "directory", d.Path(), "error", err)
			}
		}
	})
}

// isPassedOver reports whether a stray's partition exists, and has not claimed the stray.
func (m *Manager) isPassedOver(s storage.Stray) bool {
	state, p := m.Image().TopicByID(s.TopicID).Partition(s.Partition), m.TopicByID(s.TopicID).Partition(s.Partition)
	return state != nil && (!slices.Contains(state.Replicas, m.node) || p != nil && p.Log() != nil)
}

// Strays returns the logs that the node has set aside.
func (m *Manager) Strays() (all []storage.Stray) {
	for _, d := range m.directories.Online() {
		all = append(all, d.Strays()...)
	}
	return all
}

// HasStrays reports whether the node has set aside logs of a topic with this name.
func (m *Manager) HasStrays(topic string) bool {
	return slices.ContainsFunc(m.directories.Online(), func(d *storage.Directory) bool {
		return slices.ContainsFunc(d.Strays(), func(s storage.Stray) bool { return s.Topic == topic && !m.IsReplaced(s) })
	})
}

// DiscardStrays deletes the strays with a topic id, and calls done from another goroutine.
func (m *Manager) DiscardStrays(id kafka.TopicID, done func(error)) {
	m.repairs.Do(func() {
		m.reopening.Lock()
		var failures []error
		for _, d := range m.directories.Online() {
			if m.closed {
				failures = append(failures, errStopping)
				break
			}
			n, err := d.DiscardStrays(func(s storage.Stray) bool { return s.TopicID == id })
			if failures = append(failures, err); n > 0 {
				m.logger.Info("discarded logs that the metadata does not know", "topic_id", id.String(), "logs", n)
			}
		}
		m.reopening.Unlock()
		done(errors.Join(failures...))
	})
}

// HighestProducerID returns the highest producer id in the node's logs, including those that this process has set aside.
func (m *Manager) HighestProducerID() int64 {
	highest, limit := m.strayProducer.Load(), m.Image().NextProducerID()+maxProducerGap
	m.Partitions(func(p *Partition) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if log := p.log.Load(); log != nil {
			highest = max(highest, log.ProducerTable().HighestID(limit))
		}
	})
	return highest
}
