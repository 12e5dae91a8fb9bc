package metrics

import (
	"cmp"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// continuousQueries reports each query's sums over the tasks on this node.
func (e *emitter) continuousQueries(tasks []worker.TaskMetrics) {
	sums, rebuilds := map[string]host.QueryStatus{}, map[string]*host.RebuildStatus{}
	for _, t := range tasks[:min(len(tasks), MaxConnectors)] {
		if t.Query == nil && t.Rebuild == nil || !utf8.ValidString(t.Connector) {
			continue
		}
		if rebuilds[t.Connector] = host.AddRebuild(rebuilds[t.Connector], t.Rebuild); t.Query == nil {
			continue
		}
		sum := sums[t.Connector]
		sum.Late += t.Query.Late
		sum.Skipped += t.Query.Skipped
		sum.Lookups += t.Query.Lookups
		sum.Misses += t.Query.Misses
		sum.Cached += t.Query.Cached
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
		e.count("query_lookups_cached_total", "Lookups of a continuous query that needed no repartition.", sum.Cached, "connector", name)
		e.count("query_lookups_waiting", "Records of a continuous query that wait for a missing row.", sum.Waiting, "connector", name)
		e.count("query_expired_keys_total", "Keys whose state a continuous query has deleted after its time to live.", sum.Expired, "connector", name)
		e.count("query_state_bytes", "Size of a continuous query's state on this node's disk.", sum.StateBytes, "connector", name)
		e.count("query_internal_bytes_total", "Bytes that a continuous query has written to its internal topics.", sum.InternalBytes, "connector", name)
		for _, s := range sum.Steps {
			e.queryStep(name, s)
		}
	}
	for name, rebuild := range rebuilds { // any order
		e.queryRebuild(name, cmp.Or(rebuild, &host.RebuildStatus{}))
	}
}

func (e *emitter) queryStep(query string, s host.QueryStep) {
	labels := []string{"connector", query, "step", s.Step}
	if !s.IsStateless {
		e.count("query_step_state_bytes", "Estimated size of the state of one step of a continuous query.", s.StateBytes, labels...)
	}
	if s.Rows != nil {
		e.count("query_step_rows_in_total", "Rows that have reached one step of a continuous query.", s.Rows.In, labels...)
		e.count("query_step_rows_out_total", "Rows that one step of a continuous query has passed on.", s.Rows.Out, labels...)
	}
}

func (e *emitter) queryRebuild(query string, r *host.RebuildStatus) {
	for _, phase := range []string{host.PhaseBuild, host.PhaseSwitch, host.PhasePublish, host.PhaseFailed} {
		var isCurrent int64
		if phase == r.Phase {
			isCurrent = 1
		}
		e.count("query_rebuild_phase", "1 for the phase that a continuous query's rebuild is in.", isCurrent, "connector", query, "phase", phase)
	}
	gauge := func(name, help string, n int64) { e.count("query_rebuild_"+name, help, n, "connector", query) }
	gauge("read_records", "Records that the new version of a continuous query has read during its rebuild.", r.Read)
	gauge("remaining_records", "Offsets that the new version of a continuous query has yet to pass in its current step.", r.Remaining)
	gauge("compared_records", "Records of both versions that a rebuild has compared.", r.Compared)
	gauge("uncompared_records", "Records of both versions that a rebuild has yet to compare.", max(r.Total-r.Compared, 0))
	gauge("written_rows", "New and changed rows that a rebuild has published.", r.Written)
	gauge("deleted_rows", "Tombstones that a rebuild has published.", r.Deleted)
}
