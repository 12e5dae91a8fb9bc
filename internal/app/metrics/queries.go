package metrics

import (
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// continuousQueries reports each query's sums over the tasks on this node.
func (e *emitter) continuousQueries(tasks []worker.TaskMetrics) {
	sums := map[string]host.QueryStatus{}
	for _, t := range tasks[:min(len(tasks), MaxConnectors)] {
		if t.Query == nil || !utf8.ValidString(t.Connector) {
			continue
		}
		sum := sums[t.Connector]
		sum.Late += t.Query.Late
		sum.Skipped += t.Query.Skipped
		sum.Lookups += t.Query.Lookups
		sum.Misses += t.Query.Misses
		sum.Waiting += t.Query.Waiting
		sum.Expired += t.Query.Expired
		sum.StateBytes += t.Query.StateBytes
		sum.InternalBytes += t.Query.InternalBytes
		sum.Steps = host.AddSteps(sum.Steps, t.Query.Steps)
		sums[t.Connector] = sum
	}
	for name, sum := range sums { // any order
		e.count("query_late_records_total", "Records that a continuous query has left out because they were late.", sum.Late, "connector", name)
		e.count("query_skipped_records_total", "Records and results that a continuous query has skipped because they did not fit.", sum.Skipped, "connector", name)
		e.count("query_lookups_total", "Lookups of a continuous query in its tables.", sum.Lookups, "connector", name)
		e.count("query_lookup_misses_total", "Lookups of a continuous query that found no row.", sum.Misses, "connector", name)
		e.count("query_lookups_waiting", "Records of a continuous query that wait for a missing row.", sum.Waiting, "connector", name)
		e.count("query_expired_keys_total", "Keys whose state a continuous query has deleted after its time to live.", sum.Expired, "connector", name)
		e.count("query_state_bytes", "Size of a continuous query's state on this node's disk.", sum.StateBytes, "connector", name)
		e.count("query_internal_bytes_total", "Bytes that a continuous query has written to its internal topics.", sum.InternalBytes, "connector", name)
		for _, s := range sum.Steps {
			e.count("query_step_state_bytes", "Estimated size of the state of one step of a continuous query.", s.StateBytes, "connector", name, "step", s.Step)
		}
	}
}
