package api

import (
	"path"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// handleAlterReplicaLogDirs starts moving replicas between this node's log directories (KIP-113). If the request
// names a partition more than once, the last directory wins, as in Kafka.
func handleAlterReplicaLogDirs(a *API, r *request) {
	req := r.body.(*kmsg.AlterReplicaLogDirsRequest)
	resp, targets := moveResults(req, kafka.None)
	var left atomic.Int64
	left.Store(int64(len(targets)) + 1)
	finish := func() {
		if left.Add(-1) == 0 {
			r.reply(resp)
		}
	}
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			result := &t.Partitions[i]
			done := func(code kafka.ErrorCode) {
				result.ErrorCode = code.Code()
				finish()
			}
			tp := kafka.TopicPartition{Topic: t.Topic, Partition: result.Partition}
			if p, to, code := a.findMove(tp, targets[tp]); code != kafka.None {
				done(code)
			} else {
				a.Replicas.Move(p, to, done)
			}
		}
	}
	finish()
}

// moveResults returns a response that reports the given code for every partition in the request. It also returns each
// partition's target directory.
func moveResults(
	req *kmsg.AlterReplicaLogDirsRequest, code kafka.ErrorCode,
) (*kmsg.AlterReplicaLogDirsResponse, map[kafka.TopicPartition]string) {
	resp := kmsg.NewPtrAlterReplicaLogDirsResponse()
	topics, targets := map[string]int{}, map[kafka.TopicPartition]string{}
	for _, d := range req.Dirs {
		for _, t := range d.Topics {
			for _, number := range t.Partitions {
				tp := kafka.TopicPartition{Topic: t.Topic, Partition: number}
				if _, ok := topics[t.Topic]; !ok {
					topics[t.Topic] = len(resp.Topics)
					resp.Topics = append(resp.Topics, kmsg.AlterReplicaLogDirsResponseTopic{Topic: t.Topic})
				}
				if _, repeated := targets[tp]; !repeated {
					list := &resp.Topics[topics[t.Topic]].Partitions
					*list = append(*list, kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: number,
						ErrorCode: code.Code()})
				}
				targets[tp] = d.Dir
			}
		}
	}
	return resp, targets
}

// maxPathBytes is longer than any path that the operating system accepts.
const maxPathBytes = 4096

// findMove returns the replica to move and its target log directory. dir is either the path of that log directory, or
// the log.dirs entry that contains it as its "logs" subdirectory.
func (a *API) findMove(tp kafka.TopicPartition, dir string) (*replica.Partition, *storage.Directory, kafka.ErrorCode) {
	switch {
	case len(tp.Topic) > kafka.MaxTopicName:
		return nil, nil, kafka.InvalidTopicException
	case len(dir) > maxPathBytes:
		return nil, nil, kafka.LogDirNotFound
	}
	to, err := a.Replicas.Directories().Find(dir)
	if err == kafka.LogDirNotFound {
		to, err = a.Replicas.Directories().Find(path.Join(dir, "logs"))
	}
	if err != nil {
		return nil, nil, kafka.AsErrorCode(err)
	}
	p, code := a.partition(tp.Topic, tp.Partition)
	// Moving a replica to the directory that it is in cancels a move, and adds nothing to that directory.
	if a.Replicas.Directories().Cordoned(to) && (p == nil || p.Log() == nil || p.Log().Directory() != to) {
		return nil, nil, kafka.InvalidReplicaAssignment
	}
	if code == kafka.NotLeaderOrFollower {
		code = kafka.ReplicaNotAvailable // kafka-reassign-partitions retries until the replica has been created
	}
	return p, to, code
}
