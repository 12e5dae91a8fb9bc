package daemon

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/gregorhq/gregor/internal/console"
	"github.com/gregorhq/gregor/internal/diagnose"
	"github.com/gregorhq/gregor/internal/kafka"
	"github.com/gregorhq/gregor/internal/metadata"
	"github.com/gregorhq/gregor/internal/monitor"
	"github.com/gregorhq/gregor/internal/replica"
)

// maxLabelled limits the topics, and the groups, that have metrics with ?names=cluster.
const maxLabelled = 1000

// emitter sends metrics. It describes them when they are scraped, so that they cost an idle node nothing.
type emitter struct {
	out   chan<- prometheus.Metric
	descs map[string]*prometheus.Desc
}

// emit sends a value. labels alternates names and values. A name that ends in _total is a counter.
func (e *emitter) emit(name, help string, value float64, labels ...string) {
	var names, values []string
	for pair := range slices.Chunk(labels, 2) {
		if !utf8.ValidString(pair[1]) {
			return // one invalid label would fail the whole scrape
		}
		names, values = append(names, pair[0]), append(values, pair[1])
	}
	if e.descs[name] == nil {
		e.descs[name] = prometheus.NewDesc(name, help, names, nil)
	}
	kind := prometheus.GaugeValue
	if strings.HasSuffix(name, "_total") {
		kind = prometheus.CounterValue
	}
	e.out <- prometheus.MustNewConstMetric(e.descs[name], kind, value, values...)
}

func bit(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// partitionCounts is what a node's metadata says about partitions.
type partitionCounts struct {
	leaders, replicas, underReplicated, behind int // on this node
	offline, refusing                          int // in the cluster
}

func (d *Daemon) countPartitions() (n partitionCounts) {
	image, self := d.node.Image(), d.node.ID()
	image.Topics(func(t *metadata.Topic) bool {
		for number := int32(0); t.Partition(number) != nil; number++ {
			p := t.Partition(number)
			short := len(p.ISR) < len(p.Replicas)-len(p.Adding)
			if p.Leader == kafka.NoNode {
				n.offline++
			} else if short && int64(len(p.ISR)) < d.node.API.Layers(image, t.Name).TopicInt("min.insync.replicas") {
				n.refusing++
			}
			if slices.Contains(p.Replicas, self) {
				n.replicas++
				n.leaders += int(bit(p.Leader == self))
				n.underReplicated += int(bit(p.Leader == self && short))
				n.behind += int(bit(p.Leader != kafka.NoNode && !slices.Contains(p.ISR, self) && !slices.Contains(p.Adding, self)))
			}
		}
		return true
	})
	return n
}

// health reports the state of the node, and that of the cluster as far as the metadata shows it.
func (c *collector) health(out chan<- prometheus.Metric) {
	d, emit := c.d, (&emitter{out, map[string]*prometheus.Desc{}}).emit
	emit("gregor_build_info", "1, with the versions as labels.", 1, "version", d.stats.version, "kafka", kafka.Level)
	emit("gregor_start_time_seconds", "When the node started, in Unix seconds.", float64(d.stats.started.Unix()))
	emit("gregor_ready", "1 if /readyz succeeds.", bit(d.notReady() == ""))
	emit("gregor_active_controller", "1 if this node is the active controller.", bit(d.node.Quorum().Leads))
	n, nodes, fenced := d.countPartitions(), 0.0, 0.0
	d.node.Image().Brokers(func(b *metadata.Broker) bool {
		nodes, fenced = nodes+1, fenced+bit(b.Fenced)
		return true
	})
	emit("gregor_leader_partitions", "Partitions that this node leads.", float64(n.leaders))
	emit("gregor_replica_partitions", "Partitions that have a replica on this node.", float64(n.replicas))
	emit("gregor_under_replicated_partitions", "Partitions that this node leads and that have a replica out of sync.",
		float64(n.underReplicated))
	emit("gregor_cluster_nodes", "Nodes in the cluster, including those that are down.", nodes)
	emit("gregor_cluster_fenced_nodes", "Nodes that the controller has taken out of service.", fenced)
	emit("gregor_cluster_offline_partitions", "Partitions without a leader.", float64(n.offline))
	emit("gregor_cluster_under_min_isr_partitions", "Partitions that refuse writes with acks=all.", float64(n.refusing))
	if total, free, err := d.node.Directory().Usage(); err == nil {
		emit("gregor_disk_size_bytes", "Size of the disk that holds the logs.", float64(total))
		emit("gregor_disk_free_bytes", "Free space on the disk that holds the logs.", float64(free))
	}
	acks, buckets, count := d.node.Replicas.Acknowledgements(), map[float64]uint64{}, uint64(0)
	for i, n := range acks.Counts {
		if count += n; i%2 == 0 {
			buckets[replica.LatencyBound(i)] = count
		}
	}
	out <- prometheus.MustNewConstHistogram(describe("acknowledge_seconds",
		"How long a sample of the writes with acks=all waited for the disk and the replicas."), count, acks.Sum.Seconds(),
		buckets)
}

// serveMetrics serves the node's metrics, and the sets of cluster-wide metrics that the parameter "names" asks for.
// Those come from the monitor, which a node runs only if it has to. Only the active controller reports them, so that
// Prometheus can ask all nodes and gets each series once.
func (d *Daemon) serveMetrics(w http.ResponseWriter, r *http.Request, own prometheus.Gatherer) {
	sets := map[string]func(*emitter, *monitor.View){"cluster": d.clusterMetrics, "kafka_exporter": exporterMetrics}
	names := strings.FieldsFunc(strings.Join(r.URL.Query()["names"], ","), func(r rune) bool { return r == ',' })
	if i := slices.IndexFunc(names, func(name string) bool { return sets[name] == nil }); i >= 0 {
		http.Error(w, fmt.Sprintf("unknown names %.50q: use cluster or kafka_exporter", names[i]), http.StatusBadRequest)
		return
	}
	if len(names) > 0 && d.node.Quorum().Leads && d.notReady() != "starting" {
		if v, err := d.console.monitor.View(r.Context()); err == nil {
			extra := prometheus.NewRegistry()
			extra.MustRegister(unchecked(func(out chan<- prometheus.Metric) {
				for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
					sets[name](&emitter{out, map[string]*prometheus.Desc{}}, v)
				}
			}))
			own = prometheus.Gatherers{own, extra}
		}
	}
	promhttp.HandlerFor(own, promhttp.HandlerOpts{}).ServeHTTP(w, r)
}

// unchecked is a prometheus.Collector that does not describe its metrics in advance.
type unchecked func(chan<- prometheus.Metric)

func (unchecked) Describe(chan<- *prometheus.Desc)       {}
func (f unchecked) Collect(out chan<- prometheus.Metric) { f(out) }

// heaviest returns the maxLabelled elements with the highest weights.
func heaviest[T any](all []T, weight func(*T) float64) []*T {
	weights, kept := make(map[*T]float64, len(all)), make([]*T, len(all))
	for i := range all {
		kept[i], weights[&all[i]] = &all[i], weight(&all[i])
	}
	diagnose.Sort(kept, func(a, b *T) int { return cmp.Compare(weights[b], weights[a]) })
	return kept[:min(len(kept), maxLabelled)]
}

func (d *Daemon) clusterMetrics(e *emitter, v *monitor.View) {
	problems, _ := console.SplitDismissed(v.Found, d.console.Config(console.DismissedKey))
	counts := map[[2]string]float64{}
	for _, p := range problems {
		counts[[2]string{p.Kind, string(p.Severity)}]++
	}
	for key, n := range counts { // any order
		e.emit("gregor_problems", "Problems that the console shows.", n, "kind", key[0], "severity", key[1])
	}
	for _, t := range heaviest(v.Topics, func(t *diagnose.Topic) float64 {
		records,
			_ := monitor.TopicRates(t)
		return records
	}) {
		size, records, complete := int64(0), int64(0), true
		for _, p := range t.Partitions {
			size, records, complete = size+p.TotalSize, records+p.End, complete && p.End >= 0
		}
		if e.emit("gregor_topic_size_bytes", "Size of all replicas of a topic.", float64(size), "topic", t.Name); complete {
			e.emit("gregor_topic_records_in_total", "Sum of a topic's end offsets.", float64(records), "topic", t.Name)
		}
	}
	for _, g := range heaviest(v.Groups, func(g *diagnose.Group) float64 { return g.Progress().Waiting.Seconds() }) {
		e.emit("gregor_consumer_group_members", "Members of a group.", float64(len(g.Members)), "group", g.Name)
		for topic, p := range g.Topics() {
			if p.Waiting >= 0 {
				e.emit("gregor_consumer_group_lag_seconds", "How long a group's oldest unread record has been waiting.",
					p.Waiting.Seconds(), "group", g.Name, "topic", topic)
			}
		}
	}
	for _, c := range v.Connectors[:min(len(v.Connectors), maxLabelled)] {
		states := map[string]float64{"running": 0, "failed": 0}
		for _, t := range c.Tasks {
			states[strings.ToLower(t.State)]++
		}
		for state, n := range states { // any order
			e.emit("gregor_connector_tasks", "Tasks of a connector.", n, "connector", c.Name, "state", state)
		}
	}
	e.emit("gregor_open_transactions", "Open transactions.", float64(len(v.Transactions)))
	if len(v.Transactions) > 0 {
		e.emit("gregor_transaction_oldest_seconds", "Age of the oldest open transaction.",
			v.Time.Sub(v.Transactions[0].Started).Seconds())
	}
}

// exporterMetrics reports the metrics that dashboards for kafka_exporter ask for.
func exporterMetrics(e *emitter, v *monitor.View) {
	up := 0.0
	for _, n := range v.Nodes {
		if up += bit(n.Up()); n.Up() {
			e.emit("kafka_broker_info", "1 for each running broker.", 1, "id", strconv.Itoa(int(n.ID)), "address", n.Address)
		}
	}
	e.emit("kafka_brokers", "Running brokers.", up)
	for _, t := range v.Topics {
		e.emit("kafka_topic_partitions", "Partitions of a topic.", float64(len(t.Partitions)), "topic", t.Name)
		for i, p := range t.Partitions {
			emit := func(name, help string, value float64) {
				e.emit("kafka_topic_partition_"+name, help, value, "topic", t.Name, "partition", strconv.Itoa(i))
			}
			if p.Start >= 0 && p.End >= 0 {
				emit("current_offset", "End offset.", float64(p.End))
				emit("oldest_offset", "Start offset.", float64(p.Start))
			}
			emit("leader", "Id of the leader, or -1.", float64(p.Leader))
			emit("replicas", "Replicas.", float64(len(p.Replicas)))
			emit("in_sync_replica", "Replicas in sync.", float64(len(p.InSync)))
			emit("leader_is_preferred", "1 if the first replica leads.", bit(slices.Index(p.Replicas, p.Leader) == 0))
			emit("under_replicated_partition", "1 if a replica is out of sync.", bit(len(p.InSync) < len(p.Replicas)))
		}
	}
	for _, g := range v.Groups {
		e.emit("kafka_consumergroup_members", "Members of a group.", float64(len(g.Members)), "consumergroup", g.Name)
		sums := map[string]int64{}
		for _, p := range g.Positions {
			labels := []string{"consumergroup", g.Name, "topic", p.Topic, "partition", strconv.Itoa(int(p.Partition))}
			e.emit("kafka_consumergroup_current_offset", "Committed offset, or -1.", float64(p.Committed), labels...)
			e.emit("kafka_consumergroup_lag", "Unread records.", float64(p.Lag), labels...)
			sums[p.Topic] += max(p.Committed, 0)
		}
		for topic, p := range g.Topics() {
			labels := []string{"consumergroup", g.Name, "topic", topic}
			e.emit("kafka_consumergroup_current_offset_sum", "Sum of the committed offsets.", float64(sums[topic]), labels...)
			e.emit("kafka_consumergroup_lag_sum", "Unread records of a topic.", float64(p.Lag), labels...)
		}
	}
}
