package replica

import (
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Load returns what the controller needs to know to place replicas.
func (m *Manager) Load() (report wire.LoadReport) {
	diskOf := map[*storage.Directory]int{}
	for _, d := range m.Directories().All() {
		if _, free, err := d.Usage(); err == nil && d.Failed() == nil {
			diskOf[d] = len(report.Disks)
			report.Disks = append(report.Disks, wire.DiskLoad{Free: free, Cordoned: m.Directories().Cordoned(d)})
		}
	}
	for _, t := range m.topics() {
		topic := wire.TopicLoad{ID: t.ID.String()}
		for _, p := range *t.partitions.Load() {
			if p == nil {
				continue
			}
			if log := p.Log(); log != nil {
				topic.Replicas = append(topic.Replicas, wire.ReplicaLoad{Partition: p.Partition, Disk: diskOf[log.Directory()], Size: log.Size()})
			}
		}
		if len(topic.Replicas) > 0 {
			report.Topics = append(report.Topics, topic)
		}
	}
	return report
}
