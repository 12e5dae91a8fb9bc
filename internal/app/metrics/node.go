package metrics

import (
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// RequestCounts counts requests by API.
type RequestCounts [128]atomic.Int64

// Request counts a request.
func (c *RequestCounts) Request(key int16) {
	if key >= 0 && int(key) < len(c) {
		c[key].Add(1)
	}
}

// own reports the metrics that describe this node. docs/reference/metrics.md lists them.
func (c *collector) own(e *emitter) {
	if c.Node.Replicas.Hang().Stuck { // the other reports take locks that may be held for ever, and so may an earlier scrape
		c.health(e)
		c.connections(e)
		c.memory(e)
		c.disk(e)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, report := range []func(*emitter){c.health, c.connections, c.requests, c.security, c.memory, c.disk,
		c.replication, c.damage, c.agreement, c.bucket, c.trash, c.links, c.balance, c.keys, c.topicTraffic, c.rebalances, c.shares,
		c.services, c.connectors, c.compaction, c.usage, c.limits} {
		report(e)
	}
	c.clients(e.out)
}

func (c *collector) connections(e *emitter) {
	stats, open := &c.Server.Stats, c.Server.Connections()
	accepted := stats.ByListener.Load()
	listeners := map[string]bool{}
	if b := c.Node.Image().Broker(c.Node.ID()); b != nil {
		for _, endpoint := range b.Endpoints {
			listeners[endpoint.Listener] = true
		}
	}
	for name := range accepted { // any order
		listeners[name] = true
	}
	for name := range listeners { // any order
		e.count("connections", "Open connections.", int64(open[name]), "listener", name)
		e.count("connections_accepted_total", "Connections accepted.", accepted[name], "listener", name)
	}
	for reason, n := range stats.Closures() { // any order
		e.count("connections_closed_total", "Connections that the node has closed, by reason.", n, "reason", reason)
	}
	e.count("requests_waiting_for_memory", "Requests and responses that wait for memory.", int64(c.Server.WaitingForMemory()))
	e.count("requests_dropped_total", "Writes that had arrived, whole or in part, when their connection ended.", stats.Dropped.Load())
	e.count("fetches_shortened_total", "Fetches that could not wait for records because memory was short.", stats.ShortenedFetches.Load())
	e.count("socket_buffers_denied_total", "Times that a connection has needed a larger receive buffer than memory allowed.",
		stats.Starved.Load())
	e.count("network_bytes_total", "Bytes on accepted connections.", stats.BytesIn.Load(), "direction", "in")
	e.count("network_bytes_total", "Bytes on accepted connections.", stats.BytesOut.Load(), "direction", "out")
}

func (c *collector) requests(e *emitter) {
	for key := range c.Requests {
		api, results := wire.Name(int16(key)), &c.Node.API.Stats.Results[key]
		counts := map[string]int64{"error": results.Failed.Load(), "denied": results.Denied.Load(),
			"throttled": results.Throttled.Load()}
		total := c.Requests[key].Load()
		if total == 0 {
			continue
		}
		// Successes are not counted separately: they are the requests that have arrived, minus those with other
		// results. A running request may still fail, which lowers that difference, but a counter must not go down.
		c.succeeded[key] = max(c.succeeded[key], total-counts["error"]-counts["denied"]-counts["throttled"])
		counts["ok"] = c.succeeded[key]
		for result, n := range counts { // any order
			e.count("requests_total", "Requests, by API and result.", n, "api", api, "result", result)
		}
		if times := c.Server.Stats.Times[key].Load(); times.Sum > 0 {
			e.histogram("request_seconds", "Latency of sampled requests, measured until the response is ready.",
				times, 4, prometheus.Labels{"api": api})
		}
	}
	disk, replicas := c.Node.Replicas.Acknowledgements()
	const help = "Wait time of sampled acks=all writes, labeled by what finished last: the disk or a follower."
	e.histogram("acknowledge_seconds", help, disk, 2, prometheus.Labels{"waits_for": "disk"})
	e.histogram("acknowledge_seconds", help, replicas, 2, prometheus.Labels{"waits_for": "replicas"})
	stats := &c.Node.Replicas.Stats
	e.count("produce_errors_total", "Partition errors in produce responses.", stats.FailedProduce.Load())
	e.count("fetch_errors_total", "Partition errors in fetch responses.", stats.FailedFetch.Load())
	e.count("fetch_sessions", "Incremental fetch sessions.", int64(c.Node.Replicas.FetchSessions()))
	c.losses(e)
}

func (c *collector) security(e *emitter) {
	api := c.Node.API
	for result, counts := range map[string]map[string]int64{ // any order
		"ok": api.Stats.Logins.Load(), "failed": api.Stats.FailedLogins.Load(),
	} {
		for mechanism, n := range counts { // any order
			e.count("authentications_total", "SASL authentications.", n, "mechanism", mechanism, "result", result)
		}
	}
	for resource, n := range api.Stats.Denied.Load() { // any order
		e.count("denied_total", "Operations that no ACL allowed.", n, "kind", strings.ToLower(resource.String()))
	}
	for state, n := range api.Stats.DeniedByGroup.Load() { // any order
		e.count("denied_by_group_total", "Operations that an ACL denied to a user's group, or to any group if the user's are unknown.",
			n, "groups", state)
	}
	for kind := range quota.Kinds {
		throttled := &api.Throttled[kind]
		e.count("throttles_total", "Times that a quota delayed a client.", throttled.Count.Load(), "kind", kind.String())
		e.emit("gregor_throttled_seconds_total", "Total time that quotas delayed clients.",
			float64(throttled.Nanoseconds.Load())/1e9, "kind", kind.String())
	}
	for listener, identity := range c.TLS { // any order
		e.count("certificate_expiry_timestamp_seconds", "When a listener's certificate expires, in Unix seconds.",
			identity.Expiry().Unix(), "use", listener)
	}
	for listener, issuers := range c.Issuers { // any order
		for _, issuer := range issuers {
			up := int64(0)
			if hasKeys, failure := issuer.State(); hasKeys && failure == nil {
				up = 1
			}
			e.count("token_issuer_up", "Whether the last request for an issuer's keys has succeeded.", up,
				"issuer", issuer.Label(), "listener", listener)
		}
	}
	if c.Audit != nil {
		e.count("audit_entries_dropped_total", "Entries that are missing from the audit log.", c.Audit.Dropped())
	}
}

func (c *collector) memory(e *emitter) {
	for use, part := range map[string]interface {
		Used() int64
		Limit() int64
	}{
		"connections": c.Memory.Connections, "decompression": c.Memory.Decompression, "groups": c.Memory.Groups,
		"producers": c.Memory.Producers, "indexes": c.Memory.Indexes,
		"socket_buffers": c.Memory.SocketBuffers, "busy_clients": c.Memory.BusyClients, "responses": c.Memory.Responses,
	} {
		e.count("memory_used_bytes", "Memory that the node uses for its clients, by purpose.", part.Used(), "use", use)
		e.count("memory_budget_bytes", "Limit on gregor_memory_used_bytes.", part.Limit(), "use", use)
	}
}

func (c *collector) limits(e *emitter) {
	for _, l := range c.Node.API.Limits() {
		e.count("limit_used", "How much of a limit is in use.", l.Used, "limit", l.Name)
		e.count("limit_max", "The highest value that gregor_limit_used can reach.", l.Max, "limit", l.Name)
	}
	const help = "Producers that a partition has forgotten for lack of memory. The retries of recent ones can be stored twice."
	forgotten := c.Node.Directories().ForgottenProducers()
	e.count("producers_forgotten_total", help, forgotten.Idle, "state", "idle")
	e.count("producers_forgotten_total", help, forgotten.Recent, "state", "recent")
}

func (c *collector) disk(e *emitter) {
	const offline = "1 if a log directory has failed or is missing, 0 otherwise."
	for _, u := range c.Node.Directories().Unopened() {
		e.count("log_dir_offline", offline, 1, "directory", u.Path)
	}
	flushes, flushed := loop.Latencies{}, int64(0)
	var byPath [len(storage.FlushPaths)]int64
	for _, d := range c.Node.Directories().All() {
		times, bytes := d.Flushes()
		flushes.Merge(&times)
		flushed += bytes
		for _, path := range storage.FlushPaths {
			byPath[path] += d.Flushed(path)
		}
		hung := slices.ContainsFunc(c.Node.HungDisks(), func(h wire.HungDisk) bool { return h.Directory == d.Path() })
		e.emit("gregor_log_dir_hung", "1 if a log directory's disk hangs, or has done so until recently, 0 otherwise.",
			bit(hung), "directory", d.Path())
		e.emit("gregor_log_dir_saturated", "1 if a log directory's disk has limited the producers for 30 seconds, 0 otherwise.",
			bit(d.Load().Saturated), "directory", d.Path())
		failed := d.Failed() != nil
		if e.emit("gregor_log_dir_offline", offline, bit(failed), "directory", d.Path()); !failed {
			logDirectory(e, d)
		}
	}
	e.histogram("flush_seconds", "Duration of each group commit.", flushes, 2, nil)
	e.count("flush_bytes_total", "Bytes that fsyncs have made durable.", flushed)
	for _, path := range storage.FlushPaths {
		e.count("flush_path_bytes_total", "Bytes made durable in each way: by the journal (journal; overlapped with earlier writes; "+
			"as a burst of one log), or by an fsync of the segments.", byPath[path], "path", path.String())
	}
}

func logDirectory(e *emitter, d *storage.Directory) {
	label := []string{"directory", d.Path()}
	size, used := d.Journal()
	e.count("journal_size_bytes", "Size of a log directory's journal.", size, label...)
	e.count("journal_used_bytes", "Journal bytes not yet fsynced to their logs.", used, label...)
	limit, delayed := d.JournalLimit()
	e.count("journal_limit_bytes", "Size to which a log directory's journal may grow.", limit, label...)
	e.emit("gregor_journal_delay_seconds_total", "Time for which a nearly full journal has held up fsyncs.", delayed.Seconds(), label...)
	frames, saved := d.JournalCompressed()
	e.count("journal_compressed_frames_total", "Writes that a journal has compressed, to spare a saturated disk.", frames, label...)
	e.count("journal_saved_bytes_total", "Bytes that a journal's compression has saved.", saved, label...)
	if total, free, err := d.Usage(); err == nil {
		e.count("disk_size_bytes", "Size of a log directory's disk.", total, label...)
		e.count("disk_free_bytes", "Free space on a log directory's disk.", free, label...)
		e.emit("gregor_log_dir_full", "1 if a log directory's disk is full, 0 otherwise.",
			bit(kafka.DiskFull(total, free)), label...)
	}
}

func (c *collector) replication(e *emitter) {
	n := c.Node
	changes, stats := n.Changes(), &n.Replicas.Stats
	const isr, elections = "Changes to the in-sync replicas of partitions that this node leads.",
		"Times that this node was elected as a partition's leader."
	e.count("isr_changes_total", isr, changes.Shrinks.Load(), "change", "shrink")
	e.count("isr_changes_total", isr, changes.Expands.Load(), "change", "expand")
	e.count("elections_total", elections, changes.Preferred.Load(), "kind", "preferred")
	e.count("elections_total", elections, changes.Failover.Load(), "kind", "failover")
	e.count("elections_total", elections, changes.Unclean.Load(), "kind", "unclean")
	const copied = "Bytes of record batches received from leaders and sent to followers."
	e.count("replication_bytes_total", copied, stats.BytesReplicated.Load(), "direction", "in")
	e.count("replication_bytes_total", copied, stats.BytesToFollowers.Load(), "direction", "out")
	sentByRack(e, "consumer", stats.ToConsumers.Load())
	sentByRack(e, "follower", stats.ToFollowers.Load())
	e.emit("gregor_replica_lag_seconds", "Time since the slowest out-of-sync follower was last caught up.",
		n.Replicas.ReplicaLag().Seconds())
	for _, waits := range n.Replicas.FollowerWaits() {
		label := []string{"follower", strconv.Itoa(int(waits.Follower))}
		e.emit("gregor_follower_wait_seconds_total", "Time for which partitions have waited for one follower alone.",
			waits.Time.Seconds(), label...)
		e.count("follower_waits_total", "Records whose wait for one follower alone was timed.", waits.Count, label...)
	}
	e.count("metadata_offset", "Metadata offset that this node has applied.", n.Image().Offset())
	e.count("metadata_epoch", "Epoch of the metadata quorum.", int64(n.Quorum().Epoch))
	e.emit("gregor_metadata_behind_seconds", "How long this node has lagged behind the committed metadata.",
		n.MetadataBehind().Seconds())
}

func sentByRack(e *emitter, receiver string, sent wire.RackBytes) {
	const name, help = "rack_sent_bytes_total", "Bytes of record batches that this node has sent, by where the receiver is. " +
		"That is unknown unless both state a rack."
	e.count(name, help, sent.SameRack, "to", receiver, "in", "same_rack")
	e.count(name, help, sent.OtherRack, "to", receiver, "in", "other_rack")
	e.count(name, help, sent.Unknown, "to", receiver, "in", "unknown")
}

func (c *collector) shares(e *emitter) {
	shares := c.Node.API.Shares
	s := &shares.Stats
	e.count("share_sessions", "Share sessions.", shares.Sessions())
	e.count("share_deliveries_total", "Deliveries of records to members of share groups.", s.Delivered.Load())
	const help = "Records that members of share groups have acknowledged."
	e.count("share_acknowledgements_total", help, s.Accepted.Load(), "type", "accept")
	e.count("share_acknowledgements_total", help, s.Released.Load(), "type", "release")
	e.count("share_acknowledgements_total", help, s.Rejected.Load(), "type", "reject")
	e.count("share_dead_letters_total", "Dead letters that share groups have written.", s.DeadLetters.Load())
}

// services reports the metrics of the schema registry and the console, without starting either.
func (c *collector) services(e *emitter) {
	versions, rejects := c.Registry.Counts()
	if versions >= 0 {
		e.count("schemas", "Schema versions in the registry, including soft-deleted ones.", int64(versions))
	}
	e.count("schema_rejects_total", "Records that failed schema validation.", rejects)
	searches, read := c.Searches()
	e.count("console_searches", "Searches, downloads and replays that are running.", int64(searches))
	e.count("console_read_bytes_total", "Bytes of keys and values that searches have read.", read)
	queries, ended := c.Queries()
	e.count("console_queries", "SQL queries that are running in the console.", int64(queries))
	for outcome, n := range ended { // any order
		e.count("console_queries_ended_total", "SQL queries of the console that have ended or were refused.", n, "outcome", outcome)
	}
	e.postgres(c.Postgres())
	for service, tally := range c.Gaps() { // any order
		gaps, records := tally.Totals()
		e.count("reader_gaps_total", "Gaps that this node's services have met in topics.", gaps, "service", service)
		e.count("reader_missed_records_total", "Offsets that were deleted before a service read them.", records, "service", service)
	}
}

// damage reports damaged replicas, strays and the scrubber's work.
func (c *collector) damage(e *emitter) {
	replicas := c.Node.Replicas
	faults := map[wire.FaultKind]int64{wire.Damaged: 0, wire.Flawed: 0, wire.Cut: 0, wire.Unopened: 0}
	for _, f := range replicas.Faults() {
		faults[f.Kind]++
	}
	for kind, n := range faults { // any order
		e.count("faulty_replicas", "Replicas on this node that are offline or have lost records.", n, "kind", string(kind))
	}
	const repairs = "Corrupt replicas that were replaced with a new copy, or repaired with a loss."
	e.count("replica_repairs_total", repairs, replicas.Stats.Replaced.Load(), "how", "copied")
	e.count("replica_repairs_total", repairs, replicas.Stats.Repaired.Load(), "how", "loss_accepted")
	e.count("handover_timeouts_total",
		"Partitions whose followers did not catch up before a planned change of leader, or whose leader did not learn its outcome.",
		replicas.Stats.HandoverTimeouts.Load())
	e.count("stray_logs", "Logs that this node keeps although the metadata does not know them.", int64(len(replicas.Strays())))
	e.count("scrub_bytes_total", "Bytes of logs that the scrubber has checked.", replicas.Stats.BytesScrubbed.Load())
	e.count("scrub_finished_timestamp_seconds", "When the scrubber last finished checking all logs, in Unix seconds, or 0.",
		replicas.Stats.LastScrub.Load())
}
