package daemon

import (
	"strconv"
	"sync/atomic"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorhq/gregor/internal/kafka"
	"github.com/gregorhq/gregor/internal/quota"
	"github.com/gregorhq/gregor/internal/replica"
	"github.com/gregorhq/gregor/internal/storage"
	"github.com/gregorhq/gregor/internal/wire"
)

// requestCounts counts requests by API.
type requestCounts [128]atomic.Int64

// Request counts a request.
func (c *requestCounts) Request(key int16) {
	if key >= 0 && int(key) < len(c) {
		c[key].Add(1)
	}
}

// collector reads the node's counters only when Prometheus scrapes them, so that counting costs just an addition.
type collector struct{ d *Daemon }

func newCollector(d *Daemon) prometheus.Collector { return &collector{d} }

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("gregor_"+name, help, labels, nil)
}

var (
	descConnections = describe("connections", "Open client connections.")
	descAccepted    = describe("connections_accepted_total", "Connections accepted.")
	descRefused     = describe("connections_refused_total", "Connections refused because of a limit.")
	descAuditDrops  = describe("audit_entries_dropped_total", "Entries that are missing from the audit log.")
	descStalled     = describe("connections_stalled_total", "Connections closed for holding memory without making progress while memory was low.")
	descMemory      = describe("memory_used_bytes", "Memory that the node uses for its clients, by purpose.", "use")
	descMemoryLimit = describe("memory_budget_bytes", "Limit on gregor_memory_used_bytes.", "use")
	descRejected    = describe("connections_rejected_total", "Connections closed because of invalid input, a timeout or an I/O error.")
	descNetworkIn   = describe("network_in_bytes_total", "Bytes read from clients.")
	descNetworkOut  = describe("network_out_bytes_total", "Bytes sent to clients.")
	descThrottles   = describe("quota_throttles_total", "Times that a client was throttled, by quota.", "quota")
	descThrottled   = describe("quota_throttle_seconds_total", "Sum of the delays for throttled clients, by quota.", "quota")
	descRequests    = describe("requests_total", "Requests, by API.", "api")
	descRecordsIn   = describe("records_in_total", "Records appended.")
	descBatchesIn   = describe("batches_in_total", "Record batches appended.")
	descBytesIn     = describe("bytes_in_total", "Bytes of record batches appended.")
	descBytesOut    = describe("bytes_out_total", "Bytes of record batches sent to consumers and followers.")
	descProduceFail = describe("produce_errors_total", "Partition errors in produce requests.")
	descFetchFail   = describe("fetch_errors_total", "Partition errors in fetch requests.")
	descSessions    = describe("fetch_sessions", "Incremental fetch sessions.")
	descTopics      = describe("topics", "Topics in the cluster.")
	descPartitions  = describe("partitions", "Partitions in the cluster.")
	descDiskFree    = describe("log_dir_free_bytes", "Free bytes on a log directory's disk.", "directory")
	descDiskFull    = describe("log_dir_full", "1 if a log directory's disk is full, 0 otherwise.", "directory")
	descDiskOffline = describe("log_dir_offline", "1 if a log directory has failed or is missing, 0 otherwise.",
		"directory")
	descJournalSize = describe("journal_size_bytes", "Size of a log directory's journal.", "directory")
	descJournalUsed = describe("journal_used_bytes", "Journal bytes not yet synced to their logs.", "directory")
	descOffline     = describe("offline_partitions", "Partitions on this node that cannot be served.")
	descMetadata    = describe("metadata_offset", "Metadata offset that this node has applied.")
	descLogStart    = describe("log_start_offset", "First offset of a partition.", "topic", "partition")
	descLogEnd      = describe("log_end_offset", "Offset after the last record of a partition.", "topic", "partition")
	descWatermark   = describe("high_watermark", "Offset below which a partition's records are committed.", "topic", "partition")
	descLogSize     = describe("log_size_bytes", "Size of a partition's log in bytes.", "topic", "partition")
	descCertificate = describe("tls_certificate_expiry_seconds", "Expiry time of a listener's certificate, in Unix seconds.", "listener")
	descGroupOffset = describe("consumer_group_offset", "Committed offset of a group.", "group", "topic", "partition")
	descGroupLag    = describe("consumer_group_lag", "Records between a group's committed offset and the high watermark.", "group", "topic", "partition")
)

func (c *collector) Describe(descs chan<- *prometheus.Desc) { descs <- descConnections }

func (c *collector) Collect(out chan<- prometheus.Metric) {
	counter := func(d *prometheus.Desc, v int64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
	}
	gauge := func(d *prometheus.Desc, v int64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(v), labels...)
	}
	connections, in := &c.d.server.Stats, &c.d.node.Replicas.Stats
	gauge(descConnections, connections.Connections.Load())
	counter(descAccepted, connections.Accepted.Load())
	counter(descRefused, connections.Refused.Load())
	counter(descRejected, connections.ProtocolErrors.Load())
	counter(descStalled, connections.Stalled.Load())
	if c.d.audit != nil {
		counter(descAuditDrops, c.d.audit.dropped.Load())
	}
	c.memory(gauge)
	counter(descNetworkIn, connections.BytesIn.Load())
	counter(descNetworkOut, connections.BytesOut.Load())
	for key := range c.d.requests {
		if n := c.d.requests[key].Load(); n > 0 {
			counter(descRequests, n, wire.Name(int16(key)))
		}
	}
	for kind := range quota.Kinds {
		throttled := &c.d.node.API.Throttled[kind]
		counter(descThrottles, throttled.Count.Load(), kind.String())
		out <- prometheus.MustNewConstMetric(descThrottled, prometheus.CounterValue, float64(throttled.Nanoseconds.Load())/1e9, kind.String())
	}
	counter(descRecordsIn, in.RecordsIn.Load())
	counter(descBatchesIn, in.BatchesIn.Load())
	counter(descBytesIn, in.BytesIn.Load())
	counter(descBytesOut, in.BytesOut.Load()+in.BytesToFollowers.Load())
	counter(descProduceFail, in.FailedProduce.Load())
	counter(descFetchFail, in.FailedFetch.Load())
	gauge(descSessions, int64(c.d.node.Replicas.FetchSessions()))
	image := c.d.node.Image()
	gauge(descTopics, int64(image.TopicCount()))
	gauge(descPartitions, int64(image.PartitionCount()))
	gauge(descMetadata, image.Offset())
	for listener, identity := range c.d.tls { // any order
		gauge(descCertificate, expiry(identity.current.Load()).Unix(), listener)
	}
	c.health(out)
	c.disk(gauge)
	c.partitions(gauge)
	c.lag(gauge)
	c.clients(out)
	c.connectors(out)
}

func (c *collector) memory(gauge gaugeFunc) {
	for use, part := range map[string]interface {
		Used() int64
		Limit() int64
	}{
		"connections": c.d.memory.Connections, "decompression": c.d.memory.Decompression, "groups": c.d.memory.Groups,
		"producers": c.d.memory.Producers, "indexes": c.d.memory.Indexes,
	} {
		gauge(descMemory, part.Used(), use)
		gauge(descMemoryLimit, part.Limit(), use)
	}
}

func (c *collector) disk(gauge gaugeFunc) {
	for _, u := range c.d.node.Directories().Unopened() {
		gauge(descDiskOffline, 1, u.Path)
	}
	for _, d := range c.d.node.Directories().All() {
		if d.Failed() != nil {
			gauge(descDiskOffline, 1, d.Path())
		} else {
			logDirectory(gauge, d)
		}
	}
}

func logDirectory(gauge gaugeFunc, directory *storage.Directory) {
	gauge(descDiskOffline, 0, directory.Path())
	size, used := directory.Journal()
	gauge(descJournalSize, size, directory.Path())
	gauge(descJournalUsed, used, directory.Path())
	total, free, err := directory.Usage()
	if err != nil {
		return
	}
	full := int64(0)
	if kafka.DiskFull(total, free) {
		full = 1
	}
	gauge(descDiskFree, free, directory.Path())
	gauge(descDiskFull, full, directory.Path())
}

type gaugeFunc func(d *prometheus.Desc, v int64, labels ...string)

func (c *collector) partitions(gauge gaugeFunc) {
	offline := int64(0)
	c.d.node.Replicas.Partitions(func(p *replica.Partition) {
		log := p.Log()
		if log == nil || log.Offline() {
			offline++
			return
		}
		number := strconv.Itoa(int(p.TopicPartition.Partition))
		gauge(descLogStart, log.LogStart(), p.Topic, number)
		gauge(descLogEnd, log.End(), p.Topic, number)
		gauge(descWatermark, p.HighWatermark(), p.Topic, number)
		gauge(descLogSize, log.Size(), p.Topic, number)
	})
	gauge(descOffline, offline)
}

// lag reports the offsets of the groups that this node coordinates, and their lag in the partitions that have a replica
// on this node.
func (c *collector) lag(gauge gaugeFunc) {
	c.d.node.Groups.Offsets(func(group string, tp kafka.TopicPartition, offset int64) {
		if !utf8.ValidString(group) {
			return // older versions accepted such group ids, but one invalid label would fail the whole scrape
		}
		number := strconv.Itoa(int(tp.Partition))
		gauge(descGroupOffset, offset, group, tp.Topic, number)
		if p := c.d.node.Replicas.TopicNamed(tp.Topic).Partition(tp.Partition); p != nil {
			gauge(descGroupLag, max(p.HighWatermark()-offset, 0), group, tp.Topic, number)
		}
	})
}
