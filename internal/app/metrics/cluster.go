package metrics

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// partitionCounts is what a node's metadata says about partitions.
type partitionCounts struct {
	leaders, replicas, underReplicated int // on this node
	offline, refusing                  int // in the cluster
}

func countPartitions(own *node.Node) (n partitionCounts) {
	image, self := own.Image(), own.ID()
	image.Topics(func(t *metadata.Topic) bool {
		for number := int32(0); t.Partition(number) != nil; number++ {
			p := t.Partition(number)
			short := len(p.ISR) < len(p.Replicas)-len(p.Adding)
			if p.Leader == kafka.NoNode || p.Leader == self && own.Replicas.TopicByID(t.ID).Partition(number).LeadsOffline() {
				n.offline++
			} else if short && len(p.ISR) < image.MinISR(own.API.Layers(image, t.Name)).Needed(p) {
				n.refusing++
			}
			if slices.Contains(p.Replicas, self) {
				n.replicas++
				n.leaders += int(bit(p.Leader == self))
				n.underReplicated += int(bit(p.Leader == self && short))
			}
		}
		return true
	})
	return n
}

// health reports the state of the node, and that of the cluster as far as the metadata shows it.
func (c *collector) health(e *emitter) {
	emit := e.emit
	emit("gregor_build_info", "Always 1. The labels hold the versions.", 1, "version", c.Version, "kafka", kafka.Level)
	emit("gregor_start_time_seconds", "When the node started, in Unix seconds.", float64(c.Started.Unix()))
	emit("gregor_ready", "1 if /readyz succeeds.", bit(c.NotReady() == ""))
	emit("gregor_active_controller", "1 if this node is the active controller.", bit(c.Node.Quorum().Leads))
	n, nodes, fenced := countPartitions(c.Node), 0.0, 0.0
	c.Node.Image().Brokers(func(b *metadata.Broker) bool {
		nodes, fenced = nodes+1, fenced+bit(b.Fenced)
		return true
	})
	emit("gregor_leader_partitions", "Partitions that this node leads.", float64(n.leaders))
	emit("gregor_replica_partitions", "Partitions that have a replica on this node.", float64(n.replicas))
	emit("gregor_under_replicated_partitions", "Partitions that this node leads and that have a replica out of sync.",
		float64(n.underReplicated))
	emit("gregor_cluster_nodes", "Nodes in the cluster, including those that are down.", nodes)
	emit("gregor_cluster_topics", "Topics in the cluster.", float64(c.Node.Image().TopicCount()))
	emit("gregor_cluster_partitions", "Partitions in the cluster.", float64(c.Node.Image().PartitionCount()))
	emit("gregor_cluster_fenced_nodes", "Nodes that the controller has taken out of service.", fenced)
	emit("gregor_cluster_offline_partitions", "Partitions without a leader, and those that this node leads but cannot serve.", float64(n.offline))
	emit("gregor_cluster_under_min_isr_partitions", "Partitions that reject writes with acks=all.", float64(n.refusing))
}

// cluster reports the cluster-wide metrics that come from the monitor's view rather than from the metadata.
func (c *collector) cluster(e *emitter, v *monitor.View) {
	counts := map[[2]string]float64{}
	for _, p := range c.Problems(v) {
		counts[[2]string{p.Kind, string(p.Severity)}]++
	}
	for key, n := range counts { // any order
		e.emit("gregor_problems", "Problems that the console shows.", n, "kind", key[0], "severity", key[1])
	}
	e.emit("gregor_checks_missing", "Checks without an answer. Unless it is 0, problems and groups may be missing.",
		float64(len(v.NotChecked)))
	for _, connector := range v.Connectors[:min(len(v.Connectors), MaxConnectors)] {
		states := map[string]float64{"running": 0, "failed": 0}
		critical := 0
		for _, t := range connector.Tasks {
			if len(t.Critical) > 0 {
				critical++
			}
			states[strings.ToLower(t.State)]++
		}
		for state, n := range states { // any order
			e.emit("gregor_connector_tasks", "Tasks of a connector.", n, "connector", connector.Name, "state", state)
		}
		e.emit("gregor_connector_critical_tasks", "Running tasks that have a stopped table, or that lose or overwrite data.",
			float64(critical), "connector", connector.Name)
		e.emit("gregor_connector_mismatched_tables", "Tables of a database source whose copies may be wrong.",
			float64(len(connector.Mismatches)), "connector", connector.Name)
		e.emit("gregor_connector_repairing_tables", "Tables whose topics a database source is repairing by itself, or is about to.",
			float64(len(connector.Repairs)), "connector", connector.Name)
		if g := v.SinkGroup(connector.Name); g != nil {
			p := g.Progress()
			if !p.LagUnknown {
				e.emit("gregor_connector_lag", "Records that a sink has not written yet.", float64(p.Lag), "connector", connector.Name)
			}
			if p.Waiting >= 0 {
				e.emit("gregor_connector_lag_seconds", "How long a sink's oldest unwritten record has been waiting.",
					p.Waiting.Seconds(), "connector", connector.Name)
			}
		}
	}
	if len(v.Transactions) == 0 && v.NotChecked.Has(diagnose.PartCluster, diagnose.PartTransactions) {
		return
	}
	states, oldest := map[string]float64{"Ongoing": 0, "PrepareCommit": 0, "PrepareAbort": 0}, 0.0
	for _, t := range v.Transactions {
		states[t.State]++
		oldest = max(oldest, v.Time.Sub(t.Started).Seconds())
	}
	for state, n := range states { // any order
		e.emit("gregor_transactions", "Open transactions.", n, "state", state)
	}
	e.emit("gregor_transaction_oldest_seconds", "Age of the oldest open transaction, or 0.", oldest)
}

// groupProgress reports the groups that are furthest behind, and reports the others as one sum.
func (c *collector) groupProgress(e *emitter, v *monitor.View) {
	groups, progress := make([]*diagnose.Group, len(v.Groups)), map[*diagnose.Group]diagnose.Progress{}
	for i := range v.Groups {
		groups[i], progress[&v.Groups[i]] = &v.Groups[i], v.Groups[i].Progress()
	}
	slices.SortStableFunc(groups, func(a, b *diagnose.Group) int {
		p, q := progress[a], progress[b]
		return cmp.Or(cmp.Compare(q.Waiting, p.Waiting), cmp.Compare(q.Lag, p.Lag))
	})
	members := func(group string, n int) {
		e.emit("gregor_consumer_group_members", "Members of a group.", float64(n), "group", group)
	}
	lag := func(group, topic string, p diagnose.Progress) {
		if !p.LagUnknown {
			e.emit("gregor_consumer_group_lag", "Records that a group has not read yet.", float64(p.Lag),
				"group", group, "topic", topic)
		}
		e.emit("gregor_consumer_group_lag_exact", "1 if a group's lag is exact, and 0 if it is an upper bound or unknown.",
			bit(!p.LagUpTo && !p.LagUnknown), "group", group, "topic", topic)
		if p.Waiting >= 0 {
			e.emit("gregor_consumer_group_lag_seconds", "How long a group's oldest unread record has been waiting.",
				p.Waiting.Seconds(), "group", group, "topic", topic)
		}
	}
	limit, others, otherMembers, rest := c.seriesLimit(), 0, 0, diagnose.Progress{}
	for i, g := range groups {
		if p := progress[g]; i >= limit || g.Name == otherLabel {
			others, otherMembers = others+1, otherMembers+len(g.Members)
			rest.Lag, rest.Waiting = rest.Lag+p.Lag, max(rest.Waiting, p.Waiting)
			rest.LagUpTo, rest.LagUnknown = rest.LagUpTo || p.LagUpTo, rest.LagUnknown || p.LagUnknown
			continue
		}
		members(g.Name, len(g.Members))
		for topic, p := range g.Topics() {
			lag(g.Name, topic, p)
		}
	}
	if others > 0 {
		members(otherLabel, otherMembers)
		lag(otherLabel, otherLabel, rest)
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
			if !p.LagUnknown {
				e.emit("kafka_consumergroup_lag", "Unread records.", float64(p.Lag), labels...)
			}
			sums[p.Topic] += max(p.Committed, 0)
		}
		for topic, p := range g.Topics() {
			labels := []string{"consumergroup", g.Name, "topic", topic}
			e.emit("kafka_consumergroup_current_offset_sum", "Sum of the committed offsets.", float64(sums[topic]), labels...)
			if !p.LagUnknown {
				e.emit("kafka_consumergroup_lag_sum", "Unread records of a topic.", float64(p.Lag), labels...)
			}
		}
	}
}
