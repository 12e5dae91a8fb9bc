package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// handleDescribeLogDirs returns log sizes and disk usage (KIP-113, KIP-827, KIP-1066).
func handleDescribeLogDirs(a *API, r *request) {
	req := r.body.(*kmsg.DescribeLogDirsRequest)
	wanted, resp := a.wantedLogs(req), kmsg.NewPtrDescribeLogDirsResponse()
	if wire.Tag(&req.UnknownTags, wire.HealthTag, new(bool)) {
		health := a.health()
		health.Losses = r.visibleLosses(true)
		wire.SetTag(&resp.UnknownTags, wire.HealthTag, health)
	}
	directories := a.Replicas.Directories()
	for _, d := range directories.All() {
		dir := kmsg.DescribeLogDirsResponseDir{Dir: d.Path(), TotalBytes: -1, UsableBytes: -1,
			IsCordoned: d.Failed() == nil && directories.Cordoned(d)}
		if d.Failed() != nil {
			dir.ErrorCode = kafka.KafkaStorageError.Code()
		} else if total, free, err := d.Usage(); err == nil {
			dir.TotalBytes, dir.UsableBytes = total, free
		}
		resp.Dirs = append(resp.Dirs, dir)
	}
	for _, u := range directories.Unopened() {
		resp.Dirs = append(resp.Dirs, kmsg.DescribeLogDirsResponseDir{Dir: u.Path, TotalBytes: -1, UsableBytes: -1,
			ErrorCode: kafka.KafkaStorageError.Code()})
	}
	a.Replicas.Partitions(func(p *replica.Partition) {
		move, log := p.Moving(), p.Log()
		if log == nil || wanted != nil && !wanted[p.TopicPartition] {
			return
		}
		part := kmsg.DescribeLogDirsResponseDirTopicPartition{Partition: p.TopicPartition.Partition, Size: log.Size()}
		addLog(&resp.Dirs[slices.Index(directories.All(), log.Directory())], p.Topic, part)
		if move != nil && move.Source() == log {
			size, end := move.Progress()
			part.Size, part.OffsetLag, part.IsFuture = size, max(log.End()-end, 0), true
			addLog(&resp.Dirs[slices.Index(directories.All(), move.Target())], p.Topic, part)
		}
	})
	a.replyWithConnectors(r, req, resp)
}

// addLog adds a log to the description of its directory, unless the directory has failed.
func addLog(dir *kmsg.DescribeLogDirsResponseDir, topic string, part kmsg.DescribeLogDirsResponseDirTopicPartition) {
	if dir.ErrorCode != 0 {
		return
	}
	if n := len(dir.Topics); n == 0 || dir.Topics[n-1].Topic != topic {
		dir.Topics = append(dir.Topics, kmsg.DescribeLogDirsResponseDirTopic{Topic: topic})
	}
	last := &dir.Topics[len(dir.Topics)-1]
	last.Partitions = append(last.Partitions, part)
}

// wantedLogs returns the existing partitions that a request names. It returns nil if the request asks for all.
func (a *API) wantedLogs(req *kmsg.DescribeLogDirsRequest) map[kafka.TopicPartition]bool {
	if req.Topics == nil {
		return nil
	}
	image, wanted := a.Replicas.Image(), map[kafka.TopicPartition]bool{}
	for _, t := range req.Topics {
		topic := image.Topic(t.Topic)
		for _, number := range t.Partitions {
			if topic.Partition(number) != nil {
				wanted[kafka.TopicPartition{Topic: t.Topic, Partition: number}] = true
			}
		}
	}
	return wanted
}
