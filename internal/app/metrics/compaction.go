package metrics

// compaction reports the backlog and the work of compaction.
func (c *collector) compaction(e *emitter) {
	s := c.Node.Replicas.Cleaner().Status()
	e.count("compaction_backlog_partitions", "Replicas on this node that are due for compaction.", s.Partitions)
	e.count("compaction_backlog_bytes", "Uncompacted bytes in the replicas that are due for compaction.", s.DirtyBytes)
	e.emit("gregor_compaction_delay_seconds", "The longest time for which a replica has been due for compaction.", s.Delay.Seconds())
	e.count("compaction_bytes_total", "Bytes that compaction has read and written.", s.Bytes)
	const runs = "Compactions of a replica. With a full buffer, its new keys did not all fit in log.cleaner.dedupe.buffer.size."
	e.count("compaction_runs_total", runs, s.Runs.Complete, "result", "complete")
	e.count("compaction_runs_total", runs, s.Runs.BufferFull, "result", "buffer_full")
	e.count("compaction_runs_total", runs, s.Runs.Failed, "result", "failed")
}
