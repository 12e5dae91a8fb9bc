package metrics

import (
	"maps"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// MaxConnectors limits the number of connectors, and of tasks, for which a node exports metrics.
const MaxConnectors = 1000

// describeConnect describes a metric that has the same name as in Kafka Connect, so that existing dashboards work.
func describeConnect(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("kafka_connect_"+name, help, labels, nil)
}

var (
	descWorkerConnectors = describeConnect("worker_connector_count", "Number of connectors, as reported by the worker group's leader.")
	descWorkerTasks      = describeConnect("worker_task_count", "Connector tasks on this node.")
	descConnectorStatus  = describeConnect("connector_status", "1 for a connector's current status. Reported only by the worker group's leader.", "connector", "status")
	descTaskStatus       = describeConnect("connector_task_status", "1 for a task's current status.", "connector", "task", "status")
)

// taskMetric is a metric that is exported for each running task.
type taskMetric struct {
	*prometheus.Desc
	kind  prometheus.ValueType
	value func(*worker.Activity) float64
}

func taskCounter(name, help string, value func(*worker.Activity) int64) taskMetric {
	return taskMetric{describeConnect(name, help, "connector", "task"), prometheus.CounterValue, func(a *worker.Activity) float64 { return float64(value(a)) }}
}

func taskGauge(name, help string, value func(*worker.Activity) float64) taskMetric {
	return taskMetric{describeConnect(name, help, "connector", "task"), prometheus.GaugeValue, value}
}

var (
	allTaskMetrics = []taskMetric{
		taskGauge("connector_task_batch_size_avg", "Average number of records per batch read by the task.", func(a *worker.Activity) float64 { return a.Reads.Average() }),
		taskGauge("connector_task_offset_commit_avg_time_ms", "Average commit time in milliseconds. For sources, this includes writing the records.", func(a *worker.Activity) float64 { return a.CommitDelays.Average() }),
		taskCounter("task_error_total_record_errors", "Record-level errors.", func(a *worker.Activity) int64 { return a.Errors.Load() }),
		taskCounter("task_error_total_record_failures", "Same as kafka_connect_task_error_total_record_errors.", func(a *worker.Activity) int64 { return a.Errors.Load() }),
		taskCounter("task_error_total_records_skipped", "Records that were skipped because of an error.", func(a *worker.Activity) int64 { return a.Skipped.Load() }),
		taskCounter("task_error_total_errors_logged", "Record errors that were logged.", func(a *worker.Activity) int64 { return a.Logged.Load() }),
		taskCounter("task_error_total_retries", "Retried operations and task restarts after transient errors.", func(a *worker.Activity) int64 { return a.Retries.Load() }),
		taskCounter("task_error_deadletterqueue_produce_requests", "Records that the task has sent to the dead letter queue.", func(a *worker.Activity) int64 { return a.DeadLetters.Load() }),
		taskCounter("task_error_deadletterqueue_produce_failures", "Records that could not be written to the dead letter queue.", func(a *worker.Activity) int64 { return a.LostDeadLetters.Load() }),
		taskGauge("task_error_last_error_timestamp", "Time of the last record error in Unix milliseconds, or 0.", func(a *worker.Activity) float64 { return float64(a.LastError.Load()) }),
		{describe("connector_last_commit_timestamp_seconds", "Time of a task's last commit in Unix seconds, or 0.", "connector", "task"), prometheus.GaugeValue, func(a *worker.Activity) float64 { return float64(a.LastCommit.Load()) / 1000 }},
	}
	sourceTaskMetrics = []taskMetric{
		taskCounter("source_task_source_record_poll_total", "Records that the task has read from the external system.", func(a *worker.Activity) int64 { return a.Read.Load() }),
		taskGauge("source_task_source_record_poll_rate", "Average number of records that the task has read per second.", func(a *worker.Activity) float64 { return a.Reads.Rate() }),
		taskCounter("source_task_source_record_write_total", "Records that the task has written to Kafka.", func(a *worker.Activity) int64 { return a.Written.Load() }),
		taskGauge("source_task_source_record_write_rate", "Average number of records that the task has written per second.", func(a *worker.Activity) float64 { return a.Writes.Rate() }),
		taskGauge("source_task_source_record_active_count", "Records that the task has read but not yet written.", func(a *worker.Activity) float64 { return float64(a.Active.Load()) }),
		taskGauge("source_task_poll_batch_avg_time_ms", "Average time spent waiting for records from the external system, in milliseconds.", func(a *worker.Activity) float64 { return a.Transfers.Average() }),
	}
	sinkTaskMetrics = []taskMetric{
		taskCounter("sink_task_sink_record_read_total", "Records that the task has read from Kafka.", func(a *worker.Activity) int64 { return a.Read.Load() }),
		taskGauge("sink_task_sink_record_read_rate", "Average number of records that the task has read per second.", func(a *worker.Activity) float64 { return a.Reads.Rate() }),
		taskCounter("sink_task_sink_record_send_total", "Records that the task has written to the external system.", func(a *worker.Activity) int64 { return a.Written.Load() }),
		taskGauge("sink_task_sink_record_send_rate", "Average number of records that the task has written per second.", func(a *worker.Activity) float64 { return a.Writes.Rate() }),
		taskGauge("sink_task_put_batch_avg_time_ms", "Average time to write a batch, in milliseconds.", func(a *worker.Activity) float64 { return a.Transfers.Average() }),
	}
)

// connectors reports the connector and task metrics for this node.
func (c *collector) connectors(e *emitter) {
	m := c.Connectors()
	if m == nil {
		return
	}
	send := func(d *prometheus.Desc, kind prometheus.ValueType, v float64, labels ...string) {
		e.out <- prometheus.MustNewConstMetric(d, kind, v, labels...)
	}
	send(descWorkerConnectors, prometheus.GaugeValue, float64(len(m.Connectors)))
	send(descWorkerTasks, prometheus.GaugeValue, float64(len(m.Tasks)))
	e.count("connector_processes", "Child processes that run this node's connectors.", int64(m.Processes))
	e.count("connector_process_crashes_total", "Connector processes that have crashed or were killed.", m.Crashes)
	names := slices.Sorted(maps.Keys(m.Connectors))
	for _, name := range names[:min(len(names), MaxConnectors)] {
		if utf8.ValidString(name) { // an invalid label would fail the whole scrape
			send(descConnectorStatus, prometheus.GaugeValue, 1, name, m.Connectors[name])
		}
	}
	totals := map[string][2]int64{}
	for _, t := range m.Tasks[:min(len(m.Tasks), MaxConnectors)] {
		if !utf8.ValidString(t.Connector) {
			continue
		}
		number, own := strconv.Itoa(t.Task), sinkTaskMetrics
		if t.Source {
			own = sourceTaskMetrics
		}
		send(descTaskStatus, prometheus.GaugeValue, 1, t.Connector, number, t.State)
		if t.Activity == nil {
			continue
		}
		sum := totals[t.Connector]
		totals[t.Connector] = [2]int64{sum[0] + t.Activity.Written.Load(), sum[1] + t.Activity.Errors.Load()}
		for _, metrics := range [][]taskMetric{allTaskMetrics, own} {
			for _, metric := range metrics {
				send(metric.Desc, metric.kind, metric.value(t.Activity), t.Connector, number)
			}
		}
	}
	for name, sum := range totals { // any order
		e.count("connector_records_total", "Records that a connector's tasks have written.", sum[0], "connector", name)
		e.count("connector_errors_total", "Records for which a connector's tasks failed.", sum[1], "connector", name)
	}
	e.sinkTables(m.Tasks)
	e.continuousQueries(m.Tasks)
}

// maxSinkTables limits the number of Iceberg tables for which a node exports metrics.
const maxSinkTables = 5000

func (e *emitter) sinkTables(tasks []worker.TaskMetrics) {
	seen := map[[2]string]bool{} // a table that two tasks report would fail the whole scrape
	for _, task := range tasks {
		for _, t := range task.Tables {
			key := [2]string{task.Connector, t.Table}
			if !seen[key] && len(seen) < maxSinkTables && utf8.ValidString(task.Connector) && utf8.ValidString(t.Table) {
				seen[key] = true
				e.sinkTable(t, "connector", task.Connector, "table", t.Table)
			}
		}
	}
}

func (e *emitter) sinkTable(t host.TableStatus, labels ...string) {
	var misfits, stopped int64
	if t.Stopped {
		stopped = 1
	}
	for _, n := range t.Misfits { // any order
		misfits += n
	}
	e.count("connector_table_stopped", "1 if an Iceberg table has stopped taking records, or else 0.", stopped, labels...)
	e.count("connector_table_rows", "Rows in an Iceberg table.", t.Rows, labels...)
	e.count("connector_table_files", "Data and delete files in an Iceberg table.", t.Files+t.DeleteFiles, labels...)
	e.count("connector_table_bytes", "Size of an Iceberg table's current files.", t.Bytes, labels...)
	e.count("connector_table_index_bytes", "Size of an Iceberg table's index of keys on the local disk.", t.IndexBytes, labels...)
	e.count("connector_table_snapshots", "Snapshots of an Iceberg table.", t.Snapshots, labels...)
	e.count("connector_table_misfits", "Values that fit no column of an Iceberg table, and are in _rest.", misfits, labels...)
	e.count("connector_table_missing_offsets", "Offsets that were deleted before an Iceberg table got them.", t.Missing, labels...)
	e.count("connector_table_last_commit_timestamp_seconds", "Time of an Iceberg table's last commit in Unix seconds, or 0.",
		max(t.LastCommit.Unix(), 0), labels...)
}
