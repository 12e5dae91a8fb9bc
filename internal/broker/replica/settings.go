package replica

import (
	"cmp"
	"math"
	"slices"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// SettingsFrom returns a topic's settings from its effective configs.
func SettingsFrom(l config.Layers) Settings {
	policy := l.TopicList("cleanup.policy")
	o := storage.Options{
		SegmentBytes:           cmp.Or(l.TopicInt("internal.segment.bytes"), l.TopicInt("segment.bytes")),
		SegmentMs:              l.TopicInt("segment.ms"),
		SegmentJitterMs:        l.TopicInt("segment.jitter.ms"),
		IndexIntervalBytes:     l.TopicInt("index.interval.bytes"),
		IndexBytes:             l.TopicInt("segment.index.bytes"),
		Delete:                 slices.Contains(policy, "delete"),
		Compact:                slices.Contains(policy, "compact"),
		RetentionMs:            l.TopicInt("retention.ms"),
		RetentionBytes:         l.TopicInt("retention.bytes"),
		RetentionFromArrival:   l.RetentionFromArrival(),
		DeleteRetentionMs:      l.TopicInt("delete.retention.ms"),
		MinCompactionLagMs:     l.TopicInt("min.compaction.lag.ms"),
		MaxCompactionLagMs:     l.TopicInt("max.compaction.lag.ms"),
		MinCleanableDirtyRatio: l.TopicFloat("min.cleanable.dirty.ratio"),
		StampThinned:           l.TopicBool(config.KeyIndex),
		MaxMessageBytes:        l.TopicInt("max.message.bytes"),
		LogAppendTime:          l.TopicString("message.timestamp.type") == "LogAppendTime",
		TimestampBeforeMax:     l.TopicInt("message.timestamp.before.max.ms"),
		TimestampAfterMax:      l.TopicInt("message.timestamp.after.max.ms"),
		CompressionType:        l.TopicString("compression.type"),
		GzipLevel:              int(l.TopicInt("compression.gzip.level")),
		LZ4Level:               int(l.TopicInt("compression.lz4.level")),
		ZstdLevel:              int(l.TopicInt("compression.zstd.level")),
		FileDeleteDelayMs:      l.TopicInt("file.delete.delay.ms"),
		FlushMessages:          l.TopicInt("flush.messages"),
		FlushMs:                l.TopicInt("flush.ms"),
		Preallocate:            l.TopicBool("preallocate"),
		ProducerExpirationMs:   l.Int("producer.id.expiration.ms"),
		AckAfterSync:           l.TopicString("ack.durability") != "memory",
	}
	if l.TopicString("flush.ms") == "" {
		o.FlushMs = math.MaxInt64
	}
	timed := l.TopicBool(config.TimedDelivery)
	o.Compact = o.Compact && !timed // a delayed or expired record must not replace a visible one
	limits := limitsOf(o)
	limits.Timed, limits.MaxDelayMs = timed, l.TopicInt("timed.delivery.max.delay.ms")
	limits.Keyed = l.TopicBool(config.KeyIndex)
	limits.Diverts = l.TopicString("schema.validation.on.error") == "dead-letter"
	if v := l.TopicInt("max.decompressed.message.bytes"); v < unlimitedRecordBytes {
		limits.MaxRecordBytes = int(v)
	}
	var closed *kafka.Error
	if l.TopicBool(config.Restoring) {
		closed = kafka.Errorf(kafka.PolicyViolation, "the topic is being restored from a backup")
	}
	return Settings{Closed: closed, Storage: o, Limits: limits, Memory: !o.AckAfterSync,
		MinInsync: metadata.MinISR(l.TopicInt(config.MinInSync)),
		Fetchers:  configuredFetchers(l),
		MoveRate:  l.Int("replica.alter.log.dirs.io.max.bytes.per.second"),
		Tiering: Tiering{LocalMs: l.LocalLimit("ms"), LocalBytes: l.LocalLimit("bytes"), LagMs: l.CopyLag("ms"), LagBytes: l.CopyLag("bytes"),
			CopyDisabled: l.TopicBool("remote.log.copy.disable"), FetchRate: l.Int("remote.log.manager.fetch.max.bytes.per.second"),
			SkipTiered: l.Bool("follower.fetch.last.tiered.offset.enable")},
		Throttle: Throttle{
			Leader:       ParseReplicaSet(l.TopicList("leader.replication.throttled.replicas")),
			Follower:     ParseReplicaSet(l.TopicList("follower.replication.throttled.replicas")),
			LeaderRate:   l.Int("leader.replication.throttled.rate"),
			MoveRate:     l.Int("replica.move.bytes.per.second"),
			FollowerRate: l.Int("follower.replication.throttled.rate"),
		}}
}

// Respect makes the replicas keep all that a node with other configs would keep.
func (s *Settings) Respect(l config.Layers) {
	own, other := &s.Storage, SettingsFrom(l).Storage
	if r := other.Retention(); r != own.Retention() && !slices.Contains(own.OtherRetentions, r) {
		own.OtherRetentions = append(own.OtherRetentions, r)
	}
	own.DeleteRetentionMs = max(own.DeleteRetentionMs, other.DeleteRetentionMs)
	own.MinCompactionLagMs = max(own.MinCompactionLagMs, other.MinCompactionLagMs)
	own.ProducerExpirationMs = max(own.ProducerExpirationMs, other.ProducerExpirationMs)
	otherCompacts := other.Compact && l.Bool("log.cleaner.enable") && l.Int("log.cleaner.threads") > 0
	s.CompactionWaits = s.CompactionWaits || own.Compact && !otherCompacts
}

// unlimitedRecordBytes is the default value of max.decompressed.message.bytes. It means no limit: no record is that
// large.
const unlimitedRecordBytes = math.MaxInt32 - 8

var codecNames = map[string]record.Codec{"producer": record.KeepCodec, "uncompressed": record.Uncompressed,
	"gzip": record.Gzip, "snappy": record.Snappy, "lz4": record.LZ4, "zstd": record.Zstd}

func limitsOf(o storage.Options) record.Limits {
	codec, ok := codecNames[o.CompressionType]
	if !ok {
		codec = record.KeepCodec
	}
	return record.Limits{
		MaxBytes: int(min(o.MaxMessageBytes, math.MaxInt32)), SegmentBytes: int(min(o.SegmentBytes, math.MaxInt32)), Compacted: o.Compact,
		LogAppendTime: o.LogAppendTime, BeforeMaxMs: o.TimestampBeforeMax, AfterMaxMs: o.TimestampAfterMax,
		Compression: codec, Levels: record.CompressionLevels{Gzip: o.GzipLevel, LZ4: o.LZ4Level, Zstd: o.ZstdLevel},
	}
}

// Hides reports whether consumers do not get the batches as they are stored.
func (s Settings) Hides() bool { return s.Limits.Filtered() }
