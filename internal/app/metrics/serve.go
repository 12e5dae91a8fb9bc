// Package metrics serves a node's metrics to Prometheus, under Gregor's names and under those that the dashboards of
// other products ask for. docs/reference/metrics.md lists them.
package metrics

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"github.com/gregorhq/gregor/internal/app/auditlog"
	"github.com/gregorhq/gregor/internal/app/pgport"
	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/security/oauth"
	"github.com/gregorhq/gregor/internal/security/pki"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/monitor"
	"github.com/gregorhq/gregor/internal/service/registry"
)

// Sources is what the metrics are read from. The functions are called concurrently.
type Sources struct {
	Node     *node.Node
	Server   *server.Server
	Requests *RequestCounts
	Memory   *memory.Budget
	TLS      map[string]*pki.Identity // by listener
	Issuers  map[string]oauth.Issuers // by listener
	Audit    *auditlog.Log            // may be nil
	Registry *registry.Registry
	Monitor  *monitor.Monitor
	Version  string
	Started  time.Time

	NotReady   func() string                                // why /readyz fails, or ""
	Connectors func() *worker.Metrics                       // returns nil if no worker is running
	Searches   func() (running int, bytesRead int64)        // of the console
	Gaps       func() map[string]*follow.Tally              // by service
	Queries    func() (running int, ended map[string]int64) // of the console, by outcome
	Postgres   func() *pgport.Stats                         // nil if that port is off
	Problems   func(*monitor.View) []diagnose.Problem       // those that nobody has dismissed
}

// Handler returns the handler for /metrics.
func Handler(s Sources) http.HandlerFunc {
	return (&collector{Sources: s, large: make(chan struct{}, maxLargeScrapes)}).serve
}

// collector reads the node's counters only when Prometheus scrapes them. The code that updates a counter therefore pays
// only for an integer addition.
type collector struct {
	Sources
	large chan struct{} // has an element for each running scrape that may have many series

	mu                             sync.Mutex // held while the node's own metrics are collected; guards the fields below
	succeeded                      [128]int64 // requests by API, as last reported
	topics, groups, tiered, linked overflow
}

// A scrape with series for all partitions can take tens of megabytes. maxLargeScrapes of them may run at once, and each
// client has largeScrapeTime to read its response.
const maxLargeScrapes, largeScrapeTime = 2, 30 * time.Second

// groupsWait is how long a scrape without "names" waits for the monitor's first view. It then leaves out the groups, so that trouble
// elsewhere in the cluster does not hide the node's own metrics.
const groupsWait = 3 * time.Second

// serve serves the node's metrics, and those that the parameters "names" and "detail" ask for.
func (c *collector) serve(w http.ResponseWriter, r *http.Request) {
	names := strings.FieldsFunc(strings.Join(r.URL.Query()["names"], ","), func(r rune) bool { return r == ',' })
	known := []string{"cluster", "confluent", "kafka_exporter", "redpanda", "strimzi"}
	if i := slices.IndexFunc(names, func(name string) bool { return !slices.Contains(known, name) }); i >= 0 {
		http.Error(w, fmt.Sprintf("unknown names %.50q: use %s", names[i], strings.Join(known, ", ")),
			http.StatusBadRequest)
		return
	}
	detail := r.URL.Query().Get("detail")
	if detail != "" && detail != "partition" {
		http.Error(w, fmt.Sprintf("unknown detail %.50q: use partition", detail), http.StatusBadRequest)
		return
	}
	if detail != "" || len(names) > 0 {
		select {
		case c.large <- struct{}{}:
			defer func() { <-c.large }()
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(largeScrapeTime))
		case <-r.Context().Done():
			return
		}
	}
	ctx := r.Context()
	if len(names) == 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, groupsWait)
		defer cancel()
	}
	all := c.gatherers(ctx, names)
	var partitions []*dto.MetricFamily
	if detail != "" {
		partitions = c.partitions()
	}
	promhttp.HandlerFor(prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		families, err := all.Gather()
		return append(families, partitions...), err
	}), promhttp.HandlerOpts{}).ServeHTTP(w, r)
}

// gatherers returns the sources of the node's own metrics, of the groups' progress, and of the sets with the given names.
func (c *collector) gatherers(ctx context.Context, names []string) prometheus.Gatherers {
	own := gatherOnce(collect(c.own), collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	groups, cluster, exporter := c.fromMonitor(ctx, c.groupProgress), c.fromMonitor(ctx, c.cluster), c.fromMonitor(ctx, exporterMetrics)
	all := prometheus.Gatherers{own, groups}
	if slices.Contains(names, "cluster") {
		all = append(all, cluster)
	}
	if slices.Contains(names, "kafka_exporter") {
		all = append(all, exporter)
	}
	if aliases := aliasesFor(names); len(aliases) > 0 {
		partitions := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) { return c.partitions(), nil })
		sources := []prometheus.Gatherer{own, partitions, gatherOnce(collect(c.forAliases))}
		if slices.Contains(names, "confluent") || slices.Contains(names, "redpanda") { // Strimzi uses kafka_exporter
			sources = append(sources, groups, cluster, exporter)
		}
		renamed := func() ([]*dto.MetricFamily, error) { return rename(aliases, sources) }
		all = append(all, prometheus.GathererFunc(renamed))
	}
	return all
}

// fromMonitor gathers metrics about the whole cluster. Only the active controller reports these metrics, so that
// Prometheus gets each series once even if it scrapes all nodes. On the other nodes, a scrape does not start the
// monitor.
func (c *collector) fromMonitor(ctx context.Context, report func(*emitter, *monitor.View)) prometheus.Gatherer {
	return gatherOnce(collect(func(e *emitter) {
		if c.Node.Quorum().Leads && c.NotReady() != "starting" {
			if v, err := c.Monitor.View(ctx); err == nil {
				report(e, v)
			}
		}
	}))
}

// gatherOnce returns a gatherer that collects when it is first used, and then repeats the result.
func gatherOnce(all ...prometheus.Collector) prometheus.Gatherer {
	registry := prometheus.NewRegistry()
	registry.MustRegister(all...)
	return prometheus.GathererFunc(sync.OnceValues(registry.Gather))
}

// collect is a prometheus.Collector that does not describe its metrics in advance.
type collect func(*emitter)

func (collect) Describe(chan<- *prometheus.Desc) {}

func (f collect) Collect(out chan<- prometheus.Metric) {
	f(&emitter{out, map[string]*prometheus.Desc{}})
}

// emitter sends metrics. It creates their descriptors during the scrape, so metrics cost nothing on a node that is not
// being scraped.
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

// count is like emit, but takes an integer value and adds the prefix "gregor_" to the name.
func (e *emitter) count(name, help string, value int64, labels ...string) {
	e.emit("gregor_"+name, help, float64(value), labels...)
}

// histogram sends l as a histogram, and adds the prefix "gregor_" to the name. It merges adjacent buckets of l; step is
// the number of buckets that become one.
func (e *emitter) histogram(name, help string, l loop.Latencies, step int, labels prometheus.Labels) {
	buckets, count := map[float64]uint64{}, uint64(0)
	for i, n := range l.Counts {
		if count += n; i%step == 0 {
			buckets[loop.LatencyBound(i)] = count
		}
	}
	desc := prometheus.NewDesc("gregor_"+name, help, nil, labels)
	e.out <- prometheus.MustNewConstHistogram(desc, count, l.Sum.Seconds(), buckets)
}

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("gregor_"+name, help, labels, nil)
}

func bit(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
