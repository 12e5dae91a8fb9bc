// Package streamsprom exports the metrics of a [streams.App] to Prometheus.
//
//	prometheus.MustRegister(streamsprom.NewCollector(app))
//
// The metrics use the Kafka Streams names, adapted to Prometheus naming conventions.
package streamsprom

import (
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorhq/gregor/streams"
)

// MetricsSource provides metrics. *streams.App implements it.
type MetricsSource interface{ Metrics() streams.Metrics }

type collector struct{ source MetricsSource }

// NewCollector returns a collector for an app's metrics. To register several instances of one application in the same
// registry, give each instance a distinct label with [prometheus.WrapRegistererWith].
func NewCollector(app MetricsSource) prometheus.Collector { return collector{app} }

var (
	descriptions []*prometheus.Desc

	diskFailing   = newDesc("disk_failing", "1 while the disk stores cannot write, as on a full volume.")
	paused        = newDesc("paused", "1 if the app is paused.")
	state         = newDesc("state", "1 for the current state of the instance.", "state")
	rewritten     = newDesc("changelog_rewritten_keys_total", "Number of keys that were logged again after rows of a former owner.")
	gaps          = newDesc("input_gaps_total", "Number of times that input has vanished before it was read.")
	missed        = newDesc("input_missed_records_total", "Input records that were deleted before they were read.")
	misplaced     = newDesc("input_misplaced_keys", "1 for each input that has keys in other partitions than a join or a store needs.", "topic")
	polled        = newDesc("poll_records_total", "Records fetched from source topics.")
	processTime   = newDesc("process_seconds_total", "Time spent processing records.")
	commits       = newDesc("commit_seconds", "Number and duration of offset commits.")
	aborts        = newDesc("transaction_aborts_total", "Number of aborted transactions. After each abort, all tasks restart from the last commit.")
	rebalances    = newDesc("rebalances_total", "Number of times that partitions were assigned or revoked.")
	cacheBytes    = newDesc("cache_size_bytes", "Size of the record caches.")
	cacheMax      = newDesc("cache_max_bytes", "Maximum size of the record caches.")
	bufferBytes   = newDesc("buffer_size_bytes", "Size of the buffers of an app with a buffer pool.")
	bufferMax     = newDesc("buffer_max_bytes", "The app's current part of its buffer pool.")
	bufferWaits   = newDesc("buffer_waits_total", "Number of times that a buffer at its part of the pool has held something up.")
	tasks         = newDesc("tasks", "Number of tasks on this instance, by state.", "state")
	processed     = newDesc("task_process_total", "Input records that the task has processed.", "task")
	dropped       = newDesc("task_dropped_records_total", "Records that the task has dropped: late, without a required key or value, or skipped by an error handler.", "task")
	late          = newDesc("task_late_records_total", "Records that came too late for their windows or a table's history.", "task")
	joinMisses    = newDesc("task_join_misses_total", "Lookups of joins that found no row in a table.", "task")
	punctuated    = newDesc("task_punctuate_total", "Punctuations that the task has run.", "task")
	logged        = newDesc("task_changelog_records_total", "Records that the task has written to changelogs.", "task")
	buffered      = newDesc("task_active_buffer_count", "Records that are waiting for the task to process them.", "task")
	streamTime    = newDesc("task_stream_time_seconds", "Highest timestamp that the task has seen, in seconds since the Unix epoch.", "task")
	heldBack      = newDesc("task_held_back_seconds", "How far the task's windows stay behind its stream time, for upstream tasks.", "task")
	ahead         = newDesc("task_ahead", "1 while the task pauses for the tasks behind its repartition topics.", "task")
	upstreamWait  = newDesc("task_upstream_wait_seconds", "Age of the task's wait for an upstream task, while it lasts.", "task", "awaited_task")
	tableWait     = newDesc("task_table_wait_seconds", "How long the task's next record has waited for a table that loads first.", "task")
	unordered     = newDesc("task_unordered_records_total", "Records behind a repartition topic that were processed out of turn.", "task")
	restored      = newDesc("task_restore_total", "Records that the task has restored from changelogs.", "task")
	remaining     = newDesc("task_restore_remaining_records", "Changelog offsets that the task still has to read before it starts.", "task")
	updated       = newDesc("task_update_total", "Records that this instance has read from changelogs for its copy of the task's stores.", "task")
	copyLag       = newDesc("task_update_remaining_records", "Changelog offsets that a standby or warm-up has yet to read.", "task")
	abandoned     = newDesc("warmups_abandoned_total", "Tasks that had to move although their warm-ups did not catch up.")
	restoreTook   = newDesc("task_restore_seconds", "How long the task took to restore its state.", "task")
	diskBytes     = newDesc("task_state_disk_bytes", "Disk space used by the task's stores.", "task")
	offset        = newDesc("input_offset", "Offset of the next input record to process.", "task", "topic", "partition")
	committed     = newDesc("input_committed_offset", "Committed offset of the partition.", "task", "topic", "partition")
	lag           = newDesc("input_lag_records", "Records in the input partition that have not been processed yet.", "task", "topic", "partition")
	nodeProcessed = newDesc("node_process_total", "Records that the processor node has received.", "task", "node")
)

// newDesc returns a descriptor. Its first label is the application ID.
func newDesc(name, help string, labels ...string) *prometheus.Desc {
	d := prometheus.NewDesc("kafka_streams_"+name, help, append([]string{"application_id"}, labels...), nil)
	descriptions = append(descriptions, d)
	return d
}

// Describe implements prometheus.Collector.
func (c collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range descriptions {
		out <- d
	}
}

// emitter sends metrics with the labels of an application or of one of its tasks.
type emitter struct {
	out    chan<- prometheus.Metric
	labels []string
}

func (s emitter) withLabels(labels ...string) emitter {
	return emitter{s.out, append(append([]string{}, s.labels...), labels...)}
}

func (s emitter) gauge(d *prometheus.Desc, v float64) {
	s.out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, s.labels...)
}

func (s emitter) counter(d *prometheus.Desc, v float64) {
	s.out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, v, s.labels...)
}

// Collect implements prometheus.Collector.
func (c collector) Collect(out chan<- prometheus.Metric) {
	m := c.source.Metrics()
	app := emitter{out, []string{m.ApplicationID}}
	on := 0.0
	if m.Paused {
		on = 1
	}
	app.gauge(paused, on)
	app.gauge(diskFailing, float64(min(len(m.DiskError), 1)))
	app.withLabels(string(m.State)).gauge(state, 1)
	app.counter(rewritten, float64(m.RewrittenKeys))
	app.counter(gaps, float64(m.Gaps))
	app.counter(missed, float64(m.MissedRecords))
	for _, topic := range m.MisplacedInputs {
		app.withLabels(topic).gauge(misplaced, 1)
	}
	app.counter(polled, float64(m.PolledRecords))
	app.counter(processTime, m.ProcessTime.Seconds())
	out <- prometheus.MustNewConstSummary(commits, uint64(m.Commits), m.CommitTime.Seconds(), nil, m.ApplicationID)
	app.counter(aborts, float64(m.Aborts))
	app.counter(rebalances, float64(m.Rebalances))
	app.gauge(cacheBytes, float64(m.CacheBytes))
	app.gauge(cacheMax, float64(max(0, m.CacheMaxBytes)))
	app.gauge(bufferBytes, float64(m.BufferBytes))
	app.gauge(bufferMax, float64(m.BufferMaxBytes))
	app.counter(bufferWaits, float64(m.BufferWaits))
	app.withLabels("running").gauge(tasks, float64(len(m.Tasks)))
	app.withLabels("restoring").gauge(tasks, float64(len(m.Restoring)))
	app.withLabels("standby").gauge(tasks, float64(len(m.Standbys)))
	app.withLabels("warmup").gauge(tasks, float64(len(m.Warmups)))
	app.counter(abandoned, float64(m.AbandonedWarmups))
	for _, t := range m.Tasks {
		collectTask(app.withLabels(t.ID.String()), t)
	}
	for _, r := range m.Restoring {
		at := app.withLabels(r.ID.String())
		at.counter(restored, float64(r.Restored))
		if r.Remaining >= 0 {
			at.gauge(remaining, float64(r.Remaining))
		}
	}
	for _, s := range slices.Concat(m.Standbys, m.Warmups) {
		app.withLabels(s.ID.String()).gauge(copyLag, float64(s.Remaining))
		app.withLabels(s.ID.String()).counter(updated, float64(s.Restored))
	}
}

func collectTask(at emitter, t streams.TaskMetrics) {
	at.counter(processed, float64(t.Processed))
	at.counter(dropped, float64(t.Dropped))
	at.counter(late, float64(t.Late))
	at.counter(joinMisses, float64(t.JoinMisses))
	at.counter(punctuated, float64(t.Punctuations))
	at.counter(logged, float64(t.ChangelogRecords))
	at.gauge(buffered, float64(t.Buffered))
	if !t.StreamTime.IsZero() {
		at.gauge(streamTime, float64(t.StreamTime.UnixMilli())/1000)
	}
	at.gauge(heldBack, t.HeldBack.Seconds())
	at.gauge(tableWait, t.TableWait.Seconds())
	at.counter(unordered, float64(t.Unordered))
	if t.UpstreamWait > 0 {
		at.withLabels(t.AwaitedTask.String()).gauge(upstreamWait, t.UpstreamWait.Seconds())
	}
	if t.Ahead {
		at.gauge(ahead, 1)
	} else {
		at.gauge(ahead, 0)
	}
	at.counter(restored, float64(t.Restored))
	at.gauge(restoreTook, t.RestoreTime.Seconds())
	at.gauge(diskBytes, float64(t.DiskBytes))
	for _, in := range t.Inputs {
		at := at.withLabels(in.Topic, strconv.Itoa(int(in.Partition)))
		for d, v := range map[*prometheus.Desc]int64{offset: in.Offset, committed: in.Committed, lag: in.Lag} {
			if v >= 0 {
				at.gauge(d, float64(v))
			}
		}
	}
	for _, n := range t.Nodes {
		at.withLabels(n.Name).counter(nodeProcessed, float64(n.Processed))
	}
}
