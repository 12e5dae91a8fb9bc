package metrics

import (
	"cmp"
	"time"

	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// bucket reports tiered storage and the backup, if the node has a bucket.
func (c *collector) bucket(e *emitter) {
	a := c.Node.Archive
	health := a.Health()
	if health == nil {
		return
	}
	for use, t := range map[string]*tier.Traffic{ // any order
		"copy": &a.Stats.Copies, "fetch": &a.Stats.Fetches, "delete": &a.Stats.Deletes, "backup": &a.Stats.Backups,
	} {
		e.count("bucket_requests_total", "Requests to the bucket.", t.Requests.Load(), "use", use)
		e.count("bucket_bytes_total", "Bytes of successful requests to the bucket.", t.Bytes.Load(), "use", use)
		e.count("bucket_errors_total", "Requests to the bucket that failed.", t.Errors.Load(), "use", use)
	}
	e.emit("gregor_bucket_failing", "1 if this node cannot use its bucket, 0 otherwise.", bit(health.Error != ""))
	e.count("bucket_damaged_objects", "Objects that this node reports as missing or corrupt.", int64(len(health.Damaged)))
	e.count("bucket_mended_objects_total", "Lost objects that this node has uploaded again.", a.Stats.Mended.Load())
	e.count("bucket_cache_bytes", "Memory that caches records from the bucket.", a.Remote.Cache.Bytes())
	e.count("bucket_ahead_bytes", "Memory with which bulk jobs overlap their requests to the bucket.", a.Budget().Used())
	c.tieredTopics(e, health.Topics)
	c.backup(e)
}

// tieredTopics reports the tiered partitions that this node leads.
func (c *collector) tieredTopics(e *emitter, topics []wire.TieredTopic) {
	var all []labelled
	var sum diagnose.Tiered
	for _, t := range topics {
		sum.Add(t, time.Now())
		all = append(all, labelled{t.Topic, t.Bytes + t.LagBytes, map[series]int64{
			{name: "topic_remote_bytes", help: "Bytes in the bucket, of the partitions that this node leads."}:     t.Bytes,
			{name: "topic_remote_objects", help: "Objects in the bucket, of the partitions that this node leads."}: t.Objects,
			{name: "topic_upload_lag_bytes", help: "Bytes that are due for upload."}:                               t.LagBytes,
			{name: "topic_upload_lag_segments", help: "Segments that are due for upload."}:                         t.LagSegments,
		}})
	}
	c.tiered.report(e, "topic", c.seriesLimit(), all)
	e.emit("gregor_upload_lag_seconds", "Longest time that a partition has been waiting for its next upload.", sum.LagSeconds)
}

func (c *collector) backup(e *emitter) {
	a := c.Node.Archive
	status := cmp.Or(a.Backup(), new(wire.BackupStatus))
	e.emit("gregor_backup_running", "1 if the cluster's backup is on, 0 otherwise.", bit(status.Running))
	if status.Running {
		e.emit("gregor_backup_interval_seconds", "Configured time between two restore points.", float64(status.IntervalMs)/1e3)
	}
	if status.Newest > 0 {
		e.emit("gregor_backup_age_seconds", "Age of the last restore point.",
			max(time.Since(time.UnixMilli(status.Newest)).Seconds(), 0))
	}
	if status.CheckedAt > 0 {
		e.emit("gregor_backup_check_age_seconds", "Time since the controller last found all objects of the backup in the bucket.",
			max(time.Since(time.UnixMilli(status.CheckedAt)).Seconds(), 0))
	}
	e.count("backup_cuts_total", "Restore points that this node has made as the controller.", a.Stats.Cuts.Load())
	e.emit("gregor_backup_paused_seconds_total", "Total time that the backup held back high watermarks.",
		float64(a.Stats.PausedMicros.Load())/1e6)
}
