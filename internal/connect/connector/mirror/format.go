package mirror

import (
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/gregorhq/gregor/internal/service/admin"
)

// These are the record formats of MirrorMaker's topics. All numbers are big-endian. Each text field is a string with an
// int16 length prefix.
//
//	topic            key                                       value
//	offset syncs     topic text, partition int32               source offset int64, target offset int64
//	checkpoints      group text, topic text, partition int32   version int16 = 0, source offset int64, target offset int64, metadata text
//	heartbeats       source alias text, target alias text      version int16 = 0, timestamp int64
//
// Offset syncs use the topic's name on the source; checkpoints use its name on the target.

// offsetSync maps a record's offset on the source to its offset on the target.
type offsetSync struct{ source, target int64 }

func encodeSync(p admin.TopicPartition, s offsetSync) (key, value []byte) {
	return kbin.AppendInt32(kbin.AppendString(nil, p.Topic), p.Partition), kbin.AppendInt64(kbin.AppendInt64(nil, s.source), s.target)
}

func decodeSync(key, value []byte) (p admin.TopicPartition, s offsetSync, err error) {
	k, v := kbin.Reader{Src: key}, kbin.Reader{Src: value}
	p.Topic, p.Partition = k.String(), k.Int32()
	s.source, s.target = v.Int64(), v.Int64()
	if err = k.Complete(); err == nil {
		err = v.Complete()
	}
	return p, s, err
}

// checkpoint is a consumer group's committed offset on both clusters.
type checkpoint struct {
	offsetSync
	metadata string
}

func encodeCheckpoint(group string, p admin.TopicPartition, c checkpoint) (key, value []byte) {
	key = kbin.AppendInt32(kbin.AppendString(kbin.AppendString(nil, group), p.Topic), p.Partition)
	value = kbin.AppendInt64(kbin.AppendInt64(kbin.AppendInt16(nil, 0), c.source), c.target)
	return key, kbin.AppendString(value, c.metadata)
}

func encodeHeartbeat(source, target string, at time.Time) (key, value []byte) {
	return kbin.AppendString(kbin.AppendString(nil, source), target), kbin.AppendInt64(kbin.AppendInt16(nil, 0), at.UnixMilli())
}
