package metrics

import (
	"slices"

	dto "github.com/prometheus/client_model/go"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// deprecated reports the first release's metrics that now have other names. docs/reference/deprecated.md lists them.
func (c *collector) deprecated(e *emitter) {
	count := func(name, successor string, value int64) { e.count(name, "Deprecated: use "+successor+".", value) }
	server, traffic, image := &c.Server.Stats, c.Node.Replicas.Totals(), c.Node.Image()
	count("connections_refused_total", `gregor_connections_closed_total{reason="limit"}`, server.Refused.Load())
	count("connections_rejected_total", `gregor_connections_closed_total{reason="error"}`, server.ProtocolErrors.Load())
	count("network_in_bytes_total", `gregor_network_bytes_total{direction="in"}`, server.BytesIn.Load())
	count("network_out_bytes_total", `gregor_network_bytes_total{direction="out"}`, server.BytesOut.Load())
	count("records_in_total", "gregor_topic_records_in_total", traffic.RecordsIn)
	count("batches_in_total", "gregor_topic_batches_in_total", traffic.BatchesIn)
	count("bytes_in_total", "gregor_topic_bytes_in_total", traffic.BytesIn)
	count("bytes_out_total", "gregor_topic_bytes_out_total", traffic.BytesOut)
	count("topics", "gregor_cluster_topics", int64(image.TopicCount()))
	count("partitions", "gregor_cluster_partitions", int64(image.PartitionCount()))
}

// withDeprecatedLabels replaces the three metrics that have gained a label since the first release with their earlier
// form. A page cannot have both forms, because a sum would count everything twice.
func (c *collector) withDeprecatedLabels(families []*dto.MetricFamily) ([]*dto.MetricFamily, error) {
	earlier, err := gatherOnce(collect(func(e *emitter) {
		e.count("connections", "Open connections.", c.Server.Stats.Connections.Load())
		e.count("connections_accepted_total", "Connections accepted.", c.Server.Stats.Accepted.Load())
		for key := range c.Requests {
			if n := c.Requests[key].Load(); n > 0 {
				e.count("requests_total", "Requests, by API.", n, "api", kmsg.NameForKey(int16(key)))
			}
		}
	})).Gather()
	return append(slices.DeleteFunc(families, func(f *dto.MetricFamily) bool {
		return slices.Contains([]string{"gregor_connections", "gregor_connections_accepted_total", "gregor_requests_total"}, f.GetName())
	}), earlier...), err
}
