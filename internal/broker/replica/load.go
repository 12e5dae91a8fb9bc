package replica

import (
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Load returns what the controller needs to know to place replicas. It waits for the disks.
func (m *Manager) Load() (report wire.LoadReport) {
	diskOf := map[*storage.Directory]int{}
	for i, disk := range m.Directories().Disks() {
		report.Disks = append(report.Disks, wire.DiskLoad{Free: disk.Free, Deleting: disk.Deleting, Cordoned: disk.Cordoned})
		for _, d := range disk.Directories {
			diskOf[d] = i
		}
	}
	for _, t := range m.topics() {
		topic := wire.TopicLoad{ID: t.ID.String()}
		for _, p := range *t.partitions.Load() {
			if p == nil {
				continue
			}
			log := p.Log()
			if log == nil || log.Directory().Failed() != nil {
				continue
			}
			topic.Replicas = append(topic.Replicas, wire.ReplicaLoad{
				Partition: p.Partition, Disk: diskOf[log.Directory()], Size: log.Size(), Traffic: p.clientBytes.Load(),
			})
		}
		if len(topic.Replicas) > 0 {
			report.Topics = append(report.Topics, topic)
		}
	}
	return report
}

// CountShared counts the bytes that a share consumer has read from a partition.
func (t *Topic) CountShared(partition int32, bytes int) {
	t.Traffic.BytesOut.Add(int64(bytes))
	if p := t.Partition(partition); p != nil {
		p.clientBytes.Add(int64(bytes))
	}
}
