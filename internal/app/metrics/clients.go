package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Clients choose the names and attributes of their metrics. The node exports these as label values, so that no client
// can break a scrape with a name that conflicts with another metric.
var (
	clientLabels      = []string{"client_id", "client_instance_id", "name", "attributes"}
	descClientGauge   = describe("client_metric", "A gauge that a client has pushed.", clientLabels...)
	descClientCounter = describe("client_metric_total", "A counter that a client has pushed.", clientLabels...)
	descClientDrops   = describe("client_pushes_dropped_total", "Pushes of client metrics that were discarded because of the memory limit.")
)

// clients reports the metrics that clients have pushed to this node.
func (c *collector) clients(out chan<- prometheus.Metric) {
	store := c.Node.API.Telemetry
	if store == nil {
		return
	}
	out <- prometheus.MustNewConstMetric(descClientDrops, prometheus.CounterValue, float64(store.Dropped.Load()))
	for _, r := range store.Reports(time.Now()) {
		for _, s := range r.Samples {
			desc, kind := descClientGauge, prometheus.GaugeValue
			if s.Counter {
				desc, kind = descClientCounter, prometheus.CounterValue
			}
			out <- prometheus.MustNewConstMetric(desc, kind, s.Value, r.ClientID, r.InstanceID, s.Name, s.Attributes)
		}
	}
}
