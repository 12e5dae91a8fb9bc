package console

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

func (c *call) nodes() (Nodes, error) {
	v, err := c.view()
	if err != nil {
		return Nodes{}, err
	}
	c.dependsOn(v, diagnose.PartHealth, diagnose.PartQuorum, diagnose.PartStats, diagnose.PartSizes, diagnose.PartTopics)
	all := Nodes{Items: nodesOf(v), Leaders: leadersOf(v), Summary: v.Resilience(), OneReplica: withOneReplica(v), Moves: movesOf(v)}
	down, behind := 0, 0
	for _, n := range all.Items {
		down, behind = down+count(n.State != string(admin.Serving)), behind+count(n.OutOfSync > 0)
	}
	switch all.Headline = diagnose.Count(len(v.Nodes), "node"); {
	case down > 0:
		all.Headline += fmt.Sprintf(", %d down", down)
	case behind > 0:
		all.Headline += fmt.Sprintf(", %d catching up", behind)
	case len(v.Nodes) > 1 && !v.Partial && v.Failure == "":
		all.Headline += ", all in sync"
	}
	if q := v.Quorum; q != nil {
		all.Quorum = &Quorum{q.Leader, q.Epoch, convert(q.Members, func(m *admin.QuorumMember) QuorumMember {
			return QuorumMember{m.Node, m.Role, m.LogEndOffset, m.Lag}
		})}
	}
	if c.Host != nil {
		all.JoinCommand = diagnose.Command("start", "--data-dir", "DIR", "--listen", "HOST:PORT", "--join", c.Bootstrap)
		if _, authority := c.Host.TLS(); authority != "" {
			all.JoinCommand = diagnose.Command("cluster", "invite")
		}
	}
	return all, nil
}

// withOneReplica returns the value of Nodes.OneReplica. Internal topics come last.
func withOneReplica(v *monitor.View) []string {
	several := v.StayingNodes() > 1
	topics := keep(v.Topics, func(t *diagnose.Topic) bool {
		return several && slices.ContainsFunc(t.Partitions, func(p diagnose.Partition) bool { return len(p.Replicas) == 1 })
	})
	slices.SortStableFunc(topics, func(a, b diagnose.Topic) int { return count(a.Internal) - count(b.Internal) })
	return convert(topics[:min(len(topics), 20)], func(t *diagnose.Topic) string { return t.Name })
}

func nodesOf(v *monitor.View) []Node {
	byID := map[int32]*Node{}
	nodes := convert(v.Nodes, func(n *diagnose.Node) Node { return nodeOf(v, n) })
	for i := range nodes {
		byID[nodes[i].ID] = &nodes[i]
	}
	for _, t := range v.Topics {
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				if n := byID[id]; n != nil {
					n.Replicas, n.Leaders, n.Size = n.Replicas+1, n.Leaders+count(p.Leader == id), n.Size+p.Size
					n.OutOfSync += count(p.IsBehind(id))
				}
			}
		}
	}
	for i := range nodes {
		// The sum above counts a replica that is still being copied with its final size.
		if reported, _ := v.NodeBalance(nodes[i].ID); reported.Measured && v.Balance().Moving > 0 && !v.Partial {
			nodes[i].Size = reported.Bytes
		}
	}
	return nodes
}

func nodeOf(v *monitor.View, n *diagnose.Node) Node {
	node := Node{ID: n.ID, Name: fmt.Sprint("node ", n.ID), Address: n.Address, Rack: n.Rack, State: n.State,
		Version: n.Version, DiskFullAt: knownTime(n.DiskFullAt),
		CertificateExpires: knownTime(n.CertificateExpires)}
	node.Controller = n.ID == v.Controller && !v.NotChecked.Has(diagnose.PartQuorum)
	reported, _ := v.NodeBalance(n.ID)
	node.Drained, node.Removed = reported.Drained, v.IsRemoved(n)
	if reported.MaintenanceUntilMs > 0 {
		node.MaintenanceUntil = new(time.UnixMilli(reported.MaintenanceUntilMs).UTC())
	}
	if n.DiskTotal > 0 && n.DiskFree >= 0 {
		node.DiskTotal, node.DiskUsed = new(n.DiskTotal), new(n.DiskTotal-n.DiskFree)
	}
	if sent := n.Health.Sent; sent != nil && n.Rack != "" {
		node.ConsumersAcross, node.FollowersAcross = new(sent.Consumers.OtherRack), new(sent.Followers.OtherRack)
		node.ConsumersUnknown = new(sent.Consumers.Unknown)
	}
	if u := v.Usage[n.ID]; u != nil {
		node.Started, node.Cores, node.CPU = knownTime(u.Started), known(u.Cores), known(u.CPU)
		node.MemoryUsed, node.MemoryTotal, node.Connections = known(u.MemoryUsed), known(u.MemoryTotal), known(u.Connections)
		node.BytesIn, node.BytesOut = known(u.BytesInRate), known(u.BytesOutRate)
	}
	return node
}

func leadersOf(v *monitor.View) []TopicLeaders {
	all := convert(v.Topics, func(t *diagnose.Topic) TopicLeaders {
		return TopicLeaders{Topic: t.Name, Size: summarize(t).Size, Partitions: len(t.Partitions)}
	})
	slices.SortStableFunc(all, func(a, b TopicLeaders) int { return cmp.Compare(b.Size, a.Size) })
	all = all[:min(len(all), 20)]
	for i := range all {
		partitions := v.Topic(all[i].Topic).Partitions
		all[i].Leaders = convert(partitions[:min(len(partitions), 100)],
			func(p *diagnose.Partition) int32 { return p.Leader })
	}
	return all
}

func (c *call) node() (Node, error) {
	v, err := c.view()
	if err != nil {
		return Node{}, err
	}
	for _, n := range nodesOf(v) {
		if strconv.Itoa(int(n.ID)) == c.r.PathValue("node") {
			n.Limits = limitsOf(v.Node(n.ID))
			return n, nil
		}
	}
	return Node{}, &admin.NotFoundError{Kind: "node", Name: c.r.PathValue("node")}
}

func limitsOf(n *diagnose.Node) []NodeLimit {
	limits := convert(n.Health.Limits, func(l *wire.Limit) diagnose.NodeLimit { return diagnose.NodeLimit{Node: n.ID, Limit: *l} })
	return convert(diagnose.RankLimits(limits), func(l *diagnose.NodeLimit) NodeLimit {
		return NodeLimit{Name: l.Name, What: l.What, Used: l.Used, Max: l.Max, Bytes: l.Bytes, Near: l.IsNear(), Remedy: l.Remedy,
			Cluster: l.Cluster}
	})
}

func (c *call) removeNode() (Change, error) {
	if err := c.needCluster(auth.Alter); err != nil {
		return Change{}, err
	}
	n, err := c.node()
	if err != nil {
		return Change{}, err
	}
	id := strconv.Itoa(int(n.ID))
	brokers, err := c.connect()
	if err != nil {
		return Change{}, err
	}
	if err := brokers.Placement.CheckStopped(c.ctx, n.ID); errors.Is(err, admin.ErrStillServing) {
		return Change{}, conflict("node_in_use", "stop it first", "node %s is serving", id)
	} else if err != nil {
		return Change{}, err
	}
	var only *admin.OnlyCopyError
	if err := brokers.Placement.CheckOnlyCopies(c.ctx, n.ID); err != nil && !errors.As(err, &only) {
		return Change{}, err
	}
	result := c.change(nodeCommand("remove", n.ID), "Node %s is no longer part of the cluster.", id)
	discard := only != nil && c.parameter("discard_data") == "true"
	switch {
	case discard:
		result.Command = nodeCommand("remove", n.ID, "--discard-data")
		result.warn("You give up the records that only this node has, in %s.", c.partitionsText(only.Partitions))
	case only != nil:
		e := conflict("node_in_use", "start it and drain it, or confirm that you give up those records",
			"node %s has the only copy of %s", id, c.partitionsText(only.Partitions))
		e.Command, e.Field = nodeCommand("drain", n.ID), "discard_data"
		return Change{}, e
	case n.Replicas > 0:
		result.warn("It still has %s. Each such partition has one copy less until another node can take it.",
			diagnose.Count(n.Replicas, "replica"))
	}
	result.Irreversible = discard
	result.disclose(surveyor(brokers).NodeRemoval(c.ctx, []int32{n.ID}))
	return c.apply(result, func(brokers *admin.Client) error { return brokers.Placement.RemoveNode(c.ctx, n.ID, discard) },
		func(v *monitor.View) bool { return v.Node(n.ID) == nil || v.Node(n.ID).Unlisted })
}

// apply makes a change, unless this is a dry run. It then waits until the monitor's view shows the change; see settle.
func (c *call) apply(result Change, change func(*admin.Client) error, shows func(*monitor.View) bool) (Change, error) {
	if c.dryRun {
		return result, nil
	}
	brokers, err := c.connect()
	if err == nil {
		err = change(brokers)
	}
	if err == nil {
		c.settle(shows)
	}
	return result, err
}

func (c *call) elect() (Change, error) {
	if err := c.needCluster(auth.Alter); err != nil {
		return Change{}, err
	}
	v, err := c.view()
	if err != nil {
		return Change{}, err
	}
	topic, command := c.parameter("topic"), diagnose.Command("partition", "elect")
	if topic != "" && v.Topic(topic) == nil {
		return Change{}, &admin.NotFoundError{Kind: "topic", Name: topic}
	} else if topic != "" {
		command = diagnose.Command("partition", "elect", topic)
	}
	partitions := []admin.TopicPartition{}
	for _, t := range v.Topics {
		for i, p := range t.Partitions {
			if (topic == "" || topic == t.Name) && len(p.Replicas) > 0 && p.Leader != p.Replicas[0] &&
				slices.Contains(p.InSync, p.Replicas[0]) {
				partitions = append(partitions, admin.TopicPartition{Topic: t.Name, Partition: int32(i)})
			}
		}
	}
	if len(partitions) == 0 {
		return c.change(command, "Every preferred replica that is in sync is already the leader."), nil
	}
	return c.apply(c.change(command, "The preferred replica becomes the leader of %s.",
		diagnose.Count(len(partitions), "partition")), func(brokers *admin.Client) error {
		elections, err := brokers.ElectLeaders(c.ctx, partitions, false)
		if i := slices.IndexFunc(elections, func(e admin.Election) bool { return e.Error != "" }); i >= 0 {
			return fmt.Errorf("elect the leader of %s-%d: %s", elections[i].Topic, elections[i].Partition, elections[i].Error)
		}
		return err
	}, nil)
}

func (c *call) clients() (Clients, error) {
	if c.Host == nil {
		return Clients{}, unsupported("listing clients")
	} else if err := c.needCluster(auth.Describe); err != nil {
		return Clients{}, err
	}
	v, err := c.view()
	if err != nil {
		return Clients{}, err
	}
	c.dependsOn(v, diagnose.PartStats)
	all, hosts, bySoftware := Clients{}, map[string]bool{}, map[string]ClientSoftware{}
	for _, u := range v.Usage {
		all.Connections += u.Connections
		for _, client := range u.Clients {
			name := cmp.Or(client.Software, "unknown")
			s := bySoftware[name]
			hosts[client.Host], bySoftware[name] = true, ClientSoftware{name, append(s.Versions, client.Version),
				append(s.Programs, client.ID), s.Connections + client.Connections}
		}
	}
	distinct := func(names []string) []string {
		names = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(names))), func(s string) bool { return s == "" })
		return names[:min(len(names), 20)]
	}
	all.Hosts, all.Items = len(hosts), convert(slices.Collect(maps.Values(bySoftware)),
		func(s *ClientSoftware) ClientSoftware {
			return ClientSoftware{s.Software, distinct(s.Versions), distinct(s.Programs), s.Connections}
		})
	slices.SortStableFunc(all.Items, func(a, b ClientSoftware) int {
		return cmp.Or(cmp.Compare(b.Connections, a.Connections), cmp.Compare(a.Software, b.Software))
	})
	return all, nil
}

func (c *call) transactions() (List[Transaction], error) {
	v, err := c.view()
	if err != nil {
		return List[Transaction]{}, err
	}
	c.dependsOn(v, diagnose.PartTransactions)
	return page(c, convert(v.Transactions, func(t *diagnose.Transaction) Transaction {
		return Transaction{t.ID, t.State, t.Coordinator, t.Producer, t.Started, t.Timeout.Seconds(),
			convert(t.Partitions, func(p *diagnose.PartitionID) TopicPartition { return TopicPartition(*p) })}
	}), ordering[Transaction]{func(t *Transaction) string { return t.ID }, "started",
		map[string]func(*Transaction) float64{
			"id": nil, "started": func(t *Transaction) float64 { return float64(t.Started.UnixMilli()) }}})
}

func (c *call) abort() (Change, error) {
	id := c.r.PathValue("id")
	if err := c.need(auth.Write, auth.TransactionalID, id); err != nil {
		return Change{}, err
	}
	brokers, err := c.connect()
	if err != nil {
		return Change{}, err
	}
	t, err := brokers.Transactions.Describe(c.ctx, id)
	if err != nil {
		return Change{}, err
	} else if t.State != "Ongoing" {
		return Change{}, conflict("transaction_ended", "", "the transactional id %s has no open transaction", id)
	}
	result := c.change(diagnose.Command("txn", "abort", id), "The records of the open transaction in %s are aborted.",
		diagnose.Count(len(t.Partitions), "partition"))
	result.warn("The producer cannot write until it is restarted.")
	return c.apply(result, func(brokers *admin.Client) error { return brokers.Transactions.AbortTransaction(c.ctx, id) }, nil)
}
