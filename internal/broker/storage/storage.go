// Package storage stores partition logs on local disk, in Kafka's file formats. It appends, reads, flushes,
// truncates, compacts and deletes record batches, and recovers logs after a crash.
//
// Data that the package has reported as durable survives a power cut. A reopened log always contains a prefix of the
// appended batches. Readers do not take the writer's lock. After a failed write or sync, the log directory stays offline
// until the process restarts, because the operating system may have lost data that it reported as written. A full disk
// is treated as temporary: appends fail until there is space again.
//
// Package replica is the main caller. It keeps a mutex for each partition and holds it while writing to the Log.
// Functions that need the mutex say so. All others may be called from any goroutine.
//
// The package does not replicate logs, validate records or read topic configs. Callers must run retention, compaction
// and checkpoints periodically. DESIGN.md explains how the package works.
package storage

import "math"

// Options configures a log. The names and meanings match Kafka's topic configs. An Options value is never modified in
// place: Log.SetOptions replaces it.
type Options struct {
	SegmentBytes       int64
	SegmentMs          int64
	SegmentJitterMs    int64
	IndexIntervalBytes int64
	IndexBytes         int64

	Delete         bool  // cleanup.policy includes "delete"
	RetentionMs    int64 // -1 means no limit
	RetentionBytes int64 // -1 means no limit
	// RetentionFromArrival means that RetentionMs counts from a record's arrival if that is later than its timestamp.
	RetentionFromArrival bool
	// OtherRetentions are those of the nodes that differ from this one. A segment expires only if it has in all of them, too.
	OtherRetentions []Retention
	// Earlier is the retention from before a user has shortened it, or nil. Retention deletes only what has expired in it, too, and
	// the leader moves the rest to the trash.
	Earlier *Retention

	Compact                bool // cleanup.policy includes "compact"
	DeleteRetentionMs      int64
	MinCompactionLagMs     int64
	MaxCompactionLagMs     int64
	MinCleanableDirtyRatio float64
	// StampThinned gives a delete horizon to each batch that loses some records, which tells compaction from an erasure.
	StampThinned bool

	MaxMessageBytes    int64
	LogAppendTime      bool  // message.timestamp.type
	TimestampBeforeMax int64 // message.timestamp.before.max.ms
	TimestampAfterMax  int64 // message.timestamp.after.max.ms
	CompressionType    string
	GzipLevel          int
	LZ4Level           int
	ZstdLevel          int

	FileDeleteDelayMs    int64
	FlushMessages        int64
	FlushMs              int64
	Preallocate          bool
	ProducerExpirationMs int64

	// AckAfterSync means that records are committed only once they are durable. See tails.go.
	AckAfterSync bool
	// Tiered means that records before the log start offset may still exist in a bucket.
	Tiered bool
}

// Retention limits the age and the size of a log. A negative value means no limit.
type Retention struct {
	Ms, Bytes   int64
	FromArrival bool // see Options.RetentionFromArrival
}

// Retention returns this node's own limits.
func (o *Options) Retention() Retention {
	if !o.Delete {
		return Retention{Ms: -1, Bytes: -1}
	}
	return Retention{o.RetentionMs, o.RetentionBytes, o.RetentionFromArrival}
}

// maxSegmentMs returns the age at which a log starts a new segment. Compaction needs sealed segments, so a compacted
// log does not wait longer than max.compaction.lag.ms.
func (o *Options) maxSegmentMs() int64 {
	if o.Compact && o.MaxCompactionLagMs > 0 {
		return min(o.SegmentMs, o.MaxCompactionLagMs)
	}
	return o.SegmentMs
}

// DefaultOptions returns Kafka's defaults.
func DefaultOptions() Options {
	return Options{
		SegmentBytes:           1 << 30,
		SegmentMs:              7 * 24 * 3600 * 1000,
		IndexIntervalBytes:     4096,
		IndexBytes:             10 << 20,
		Delete:                 true,
		RetentionMs:            7 * 24 * 3600 * 1000,
		RetentionBytes:         -1,
		DeleteRetentionMs:      24 * 3600 * 1000,
		MaxCompactionLagMs:     math.MaxInt64,
		MinCleanableDirtyRatio: 0.5,
		MaxMessageBytes:        1<<20 + 12,
		TimestampBeforeMax:     math.MaxInt64,
		TimestampAfterMax:      3600 * 1000,
		CompressionType:        "producer",
		GzipLevel:              -1,
		LZ4Level:               9,
		ZstdLevel:              3,
		FileDeleteDelayMs:      60 * 1000,
		FlushMessages:          math.MaxInt64,
		FlushMs:                math.MaxInt64,
		ProducerExpirationMs:   24 * 3600 * 1000,
	}
}
