package monitor

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// collection is a snapshot that is being taken. It asks each broker directly about all the partitions that the broker
// leads, and all the groups and transactions that it coordinates. The number of requests per broker therefore does not
// grow with the cluster, and a broker that is down does not delay the requests to the others.
type collection struct {
	*tracker
	*View
	names    map[[16]byte]string    // of topics, by id
	assigned atomic.Int64           // see maxAssigned
	parts    map[string]*groupParts // the groups that the coordinators have described; guarded by mu
	unlisted string                 // a topic that has logs, but is not in the metadata; guarded by mu

	mu      sync.Mutex // guards the parts of View that are filled in from the brokers' responses
	missing sync.Mutex // guards View.NotChecked; may be taken under mu
}

// collect asks the cluster for its state.
func (t *tracker) collect(ctx context.Context) (*View, error) {
	c := &collection{tracker: t, View: &View{Usage: map[int32]*Usage{}}, names: map[[16]byte]string{},
		parts: map[string]*groupParts{}}
	if err := c.layout(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.stepTimeout)
	defer cancel()
	c.checkCoordinators(ctx, diagnose.PartGroups, kafka.GroupMetadataTopic)
	c.checkCoordinators(ctx, diagnose.PartTransactions, kafka.TransactionStateTopic)
	var all sync.WaitGroup
	for i := range c.Nodes {
		if n := &c.Nodes[i]; n.Up() {
			for _, ask := range []func(context.Context, *diagnose.Node){c.logs, c.groups, c.transactions, c.stats} {
				all.Go(func() { ask(ctx, n) })
			}
		}
	}
	all.Go(func() { c.configs(ctx) })
	var connectors []diagnose.Connector
	all.Go(func() { connectors = c.connectors(ctx) })
	all.Go(func() { c.Subjects = orPrevious(ctx, c, diagnose.PartSchemas, t.options.Subjects, t.previous.Subjects) })
	all.Wait()
	c.ApplyDifferences()
	c.checkCertificates()
	c.checkUnlisted(ctx)
	if c.Partial && connectors == nil { // their topic may be among the hidden ones
		connectors = c.connectors(ctx)
	}
	c.assembleGroups(connectors)
	slices.SortStableFunc(c.Transactions, func(a, b diagnose.Transaction) int {
		return cmp.Or(a.Started.Compare(b.Started), cmp.Compare(a.ID, b.ID))
	})
	return c.View, nil
}

// connectors returns the cluster's connectors. The lag of the sinks depends on them, even if the snapshot does not
// show them.
func (c *collection) connectors(ctx context.Context) []diagnose.Connector {
	if c.options.Connectors != nil {
		c.Connectors = orPrevious(ctx, c, diagnose.PartConnectors, c.options.Connectors, c.previous.Connectors)
		return c.Connectors
	}
	mayBeHidden := c.showConnectors && (c.Partial || !slices.ContainsFunc(c.Brokers, admin.Broker.Examined))
	if c.Topic(ConnectorsTopic) == nil && !mayBeHidden {
		return nil
	}
	reported, err := c.brokers.Groups.Connectors(ctx)
	if c.showConnectors {
		c.Connectors, c.ConnectorsUnknown = reported, err != nil
		if err != nil {
			c.miss(diagnose.PartConnectors, admin.Reason(err))
		}
	}
	return reported
}

// ConnectorsTopic holds the configurations of the connectors that Gregor's nodes run. It exists if there has ever been one.
const ConnectorsTopic = "_connect-configs"

// layout finds the nodes and the partitions.
func (c *collection) layout(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*c.stepTimeout) // includes waiting for brokers that do not answer
	defer cancel()
	cluster, err := c.brokers.Nodes.Cluster(ctx)
	if err != nil {
		return err
	}
	c.ID, c.Controller, c.Brokers, c.Quorum = cluster.ID, cluster.Controller, cluster.Brokers, cluster.Quorum
	c.OnOtherListeners = cluster.OnOtherListeners
	c.NotChecked = cluster.NotChecked.Of(diagnose.PartHealth, diagnose.PartQuorum)
	for _, b := range cluster.Brokers {
		n := nodeOf(b)
		if q := cluster.Quorum; q != nil {
			n.AwaitsVote, n.Displaced = slices.Contains(q.Joining, b.ID), slices.Contains(q.Displaced, b.ID)
			n.Outdated, n.LeftOut = slices.Contains(q.Outdated, b.ID), slices.Contains(q.LeftOut, b.ID)
			n.VoteLags = slices.Contains(q.Lagging, b.ID)
			n.LoadsMetadata = b.Fenced && n.VoteLags && slices.Contains(q.Heard, b.ID)
		}
		c.Nodes = append(c.Nodes, n)
		if cluster.Quorum != nil && cluster.Quorum.IsVoter(b.ID) {
			c.Voters = append(c.Voters, b.ID)
		}
	}
	// Always ask the same broker. Otherwise a new topic, which not all brokers know yet, could appear and disappear.
	request := kmsg.NewPtrMetadataRequest()
	response, err := request.RequestWith(ctx, c.client.SeedBrokers()[0])
	if err != nil {
		if response, err = request.RequestWith(ctx, c.client); err != nil {
			return err
		}
	}
	short := false
	for _, t := range response.Topics {
		if t.Topic != nil && t.ErrorCode == 0 {
			topic := c.topicOf(t)
			c.Topics, c.names[t.TopicID] = append(c.Topics, topic), topic.Name
			short = short || slices.ContainsFunc(topic.Partitions, func(p diagnose.Partition) bool {
				return p.UnderReplicated()
			})
		} else if t.ErrorCode != 0 {
			c.miss(diagnose.PartTopics, admin.Reason(kerr.ErrorForCode(t.ErrorCode)))
		}
	}
	slices.SortFunc(c.Topics, func(a, b diagnose.Topic) int { return cmp.Compare(a.Name, b.Name) })
	c.addMissingNodes()
	c.markOfflineReplicas()
	for i := range c.Topics {
		if tiered := c.Tiered(c.Topics[i].Name); tiered != nil {
			c.Topics[i].RemoteBytes = tiered.Bytes
		}
	}
	if short && c.Controller >= 0 {
		c.markMoves(ctx)
	}
	c.markEligible(ctx)
	return nil
}

// markEligible finds the replicas that have all records of the partitions without a leader. Those that do not fit into
// one response stay unknown.
func (c *collection) markEligible(ctx context.Context) {
	request := kmsg.NewPtrDescribeTopicPartitionsRequest()
	for _, t := range c.Topics {
		if slices.ContainsFunc(t.Partitions, func(p diagnose.Partition) bool { return p.Leader < 0 }) {
			request.Topics = append(request.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: t.Name})
		}
	}
	if len(request.Topics) == 0 || !c.Node(c.Controller).Up() {
		return
	}
	response, err := request.RequestWith(ctx, c.client.Broker(int(c.Controller)))
	if err != nil {
		return // Partition.Eligible stays nil, which means unknown
	}
	for _, t := range response.Topics {
		if t.Topic == nil {
			continue
		}
		for _, described := range t.Partitions {
			if p := c.Partition(*t.Topic, described.Partition); p != nil && p.Leader < 0 {
				p.Eligible = slices.Concat(described.ISR, described.EligibleLeaderReplicas)
			}
		}
	}
}

func nodeOf(b admin.Broker) diagnose.Node {
	n := diagnose.Node{ID: b.ID, Address: b.Address(), State: string(b.State), Health: b.Health, Unexamined: !b.Examined(),
		DiskTotal: diagnose.Unknown, DiskFree: diagnose.Unknown}
	if c := b.Health.Certificates; c != nil && c.ExpiresMs != 0 {
		n.CertificateExpires = time.UnixMilli(c.ExpiresMs)
	}
	if b.Rack != nil {
		n.Rack = *b.Rack
	}
	for _, d := range b.Disks {
		if d.Error != "" {
			n.DiskError = d.Directory + ": " + d.Error
		} else if n.DiskFree < 0 || d.Free < n.DiskFree {
			n.DiskTotal, n.DiskFree = d.Total, d.Free
		}
	}
	return n
}

// addMissingNodes adds the brokers that have replicas but are not listed. Kafka before 4.0 omits fenced brokers.
func (c *collection) addMissingNodes() {
	for _, t := range c.Topics {
		for _, p := range t.Partitions {
			for _, id := range p.Replicas {
				i, found := slices.BinarySearchFunc(c.Nodes, id, func(n diagnose.Node, id int32) int {
					return cmp.Compare(n.ID, id)
				})
				if !found {
					c.Nodes = slices.Insert(c.Nodes, i, diagnose.Node{ID: id, State: string(admin.Fenced), Unlisted: true,
						DiskTotal: diagnose.Unknown, DiskFree: diagnose.Unknown})
				}
			}
		}
	}
}

// markOfflineReplicas corrects the partitions for the replicas that their nodes report as offline. The metadata still
// names such a replica as the leader if no other can take over.
func (c *collection) markOfflineReplicas() {
	for _, n := range c.Nodes {
		for _, f := range n.Health.Faults {
			p := c.Partition(f.Topic, f.Partition)
			if p == nil || !f.Offline() {
				continue
			}
			if p.Leader == n.ID {
				p.Leader = diagnose.Unknown
			}
			p.Faulty, p.InSync = true, slices.DeleteFunc(p.InSync, func(id int32) bool { return id == n.ID })
		}
	}
}

// topicOf converts a topic from a Metadata response. If a broker is down, topicOf does not count it as a leader or as
// an in-sync replica. This is necessary because the metadata still lists such a broker while the cluster has no
// controller.
func (c *collection) topicOf(t kmsg.MetadataResponseTopic) diagnose.Topic {
	topic := diagnose.Topic{Name: *t.Topic, ID: kafka.TopicID(t.TopicID).String(),
		Internal: t.IsInternal || kafka.IsServiceTopic(*t.Topic)}
	slices.SortStableFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int {
		return cmp.Compare(a.Partition, b.Partition)
	})
	down := func(id int32) bool { return !c.Node(id).Up() }
	topic.Partitions = make([]diagnose.Partition, len(t.Partitions))
	for i, p := range t.Partitions {
		if down(p.Leader) {
			p.Leader = diagnose.Unknown
		}
		topic.Partitions[i] = diagnose.Partition{Leader: p.Leader, Replicas: p.Replicas,
			InSync: slices.DeleteFunc(p.ISR, down), Start: diagnose.Unknown, End: diagnose.Unknown, Rate: diagnose.Unknown}
	}
	return topic
}

// logs finds the offsets of the partitions that a node leads, and the sizes of its replicas.
func (c *collection) logs(ctx context.Context, n *diagnose.Node) {
	const earliest, latest = -2, -1
	c.offsets(ctx, n.ID, earliest, func(p *diagnose.Partition, offset int64) { p.Start = offset })
	c.offsets(ctx, n.ID, latest, func(p *diagnose.Partition, offset int64) { p.End = offset })
	response := ask[*kmsg.DescribeLogDirsResponse](ctx, c, diagnose.PartSizes, n.ID, kmsg.NewPtrDescribeLogDirsRequest())
	if response == nil || !c.accepts(diagnose.PartSizes, n.ID, response.ErrorCode) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	n.OutOfSyncBytes = new(int64)
	for _, dir := range response.Dirs {
		for _, t := range dir.Topics {
			if c.Topic(t.Topic) == nil {
				c.unlisted = max(c.unlisted, t.Topic)
			}
			for _, replica := range t.Partitions {
				if p := c.Partition(t.Topic, replica.Partition); p != nil && !replica.IsFuture {
					p.Size, p.TotalSize = max(p.Size, replica.Size), p.TotalSize+replica.Size
					if p.IsBehind(n.ID) {
						*n.OutOfSyncBytes += replica.Size
					}
				}
			}
		}
	}
}

func (c *collection) offsets(ctx context.Context, node int32, timestamp int64, set func(*diagnose.Partition, int64)) {
	request := kmsg.NewPtrListOffsetsRequest()
	c.mu.Lock()
	for _, t := range c.Topics {
		topic := kmsg.ListOffsetsRequestTopic{Topic: t.Name,
			Partitions: make([]kmsg.ListOffsetsRequestTopicPartition, 0, len(t.Partitions)/len(c.Nodes)+1)}
		for number, p := range t.Partitions {
			if p.Leader == node {
				one := kmsg.NewListOffsetsRequestTopicPartition()
				one.Partition, one.Timestamp = int32(number), timestamp
				topic.Partitions = append(topic.Partitions, one)
			}
		}
		if len(topic.Partitions) > 0 {
			request.Topics = append(request.Topics, topic)
		}
	}
	c.mu.Unlock()
	if len(request.Topics) == 0 {
		return
	}
	response := ask[*kmsg.ListOffsetsResponse](ctx, c, diagnose.PartOffsets, node, request)
	if response == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range response.Topics {
		for _, found := range t.Partitions {
			if p := c.Partition(t.Topic, found.Partition); p != nil && c.accepts(diagnose.PartOffsets, node, found.ErrorCode) {
				set(p, found.Offset)
			}
		}
	}
}

// watchedConfigs are the topic configs that a snapshot includes.
var watchedConfigs = []string{"cleanup.policy", "key.index.enable", "message.timestamp.type", "min.insync.replicas", "restore.in.progress",
	"retention.bytes", "retention.ms", "remote.storage.enable", "schema.validation.on.error", "timed.delivery.enable"}

func (c *collection) configs(ctx context.Context) {
	request := kmsg.NewPtrDescribeConfigsRequest()
	c.mu.Lock()
	for i := range c.Topics {
		t := &c.Topics[i]
		if before := c.previous.Topic(t.Name); before != nil && before.ID == t.ID {
			t.Config, t.OwnConfigs, t.MinInSync = before.Config, before.OwnConfigs, before.MinInSync
		}
		request.Resources = append(request.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.Name, ConfigNames: watchedConfigs})
	}
	up := slices.IndexFunc(c.Nodes, func(n diagnose.Node) bool { return n.Up() })
	c.mu.Unlock()
	if up < 0 || len(request.Resources) == 0 {
		return
	}
	response := ask[*kmsg.DescribeConfigsResponse](ctx, c, diagnose.PartConfigs, c.Nodes[up].ID, request)
	if response == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range response.Resources {
		if t := c.Topic(r.ResourceName); t != nil && c.accepts(diagnose.PartConfigs, c.Nodes[up].ID, r.ErrorCode) {
			t.Config, t.OwnConfigs = map[string]string{}, nil
			for _, entry := range r.Configs {
				if entry.Value != nil {
					t.Config[entry.Name] = *entry.Value
				}
				if entry.Source == kmsg.ConfigSourceDynamicTopicConfig {
					t.OwnConfigs = append(t.OwnConfigs, entry.Name)
				}
			}
			t.MinInSync, _ = strconv.Atoi(t.Config["min.insync.replicas"])
		}
	}
}

func (c *collection) transactions(ctx context.Context, n *diagnose.Node) {
	list, describe := kmsg.NewPtrListTransactionsRequest(), kmsg.NewPtrDescribeTransactionsRequest()
	list.StateFilters = []string{"Ongoing", "PrepareCommit", "PrepareAbort"}
	listed := ask[*kmsg.ListTransactionsResponse](ctx, c, diagnose.PartTransactions, n.ID, list)
	if listed == nil || !c.accepts(diagnose.PartTransactions, n.ID, listed.ErrorCode) || len(listed.TransactionStates) == 0 {
		return
	}
	for _, t := range listed.TransactionStates {
		describe.TransactionalIDs = append(describe.TransactionalIDs, t.TransactionalID)
	}
	described := ask[*kmsg.DescribeTransactionsResponse](ctx, c, diagnose.PartTransactions, n.ID, describe)
	if described == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range described.TransactionStates {
		isOpen := t.StartTimestamp >= 0 && slices.Contains(list.StateFilters, t.State)
		if !c.accepts(diagnose.PartTransactions, n.ID, t.ErrorCode) || !isOpen {
			continue
		}
		one := diagnose.Transaction{ID: t.TransactionalID, State: t.State, Coordinator: n.ID, Producer: t.ProducerID,
			Started: time.UnixMilli(t.StartTimestamp).UTC(), Timeout: time.Duration(t.TimeoutMillis) * time.Millisecond}
		for _, topic := range t.Topics {
			for _, number := range topic.Partitions {
				one.Partitions = append(one.Partitions, diagnose.PartitionID{Topic: topic.Topic, Partition: number})
			}
		}
		c.Transactions = append(c.Transactions, one)
	}
}

func (c *collection) stats(ctx context.Context, n *diagnose.Node) {
	if c.options.Stats == nil {
		return
	}
	asked := time.Now()
	s, err := c.options.Stats(ctx, n.ID)
	if err != nil {
		c.miss(diagnose.PartStats, admin.NodeReason(n.ID, err))
		return
	}
	u := &Usage{*s, diagnose.Unknown, diagnose.Unknown, diagnose.Unknown}
	if before := c.previous.Usage[n.ID]; before != nil && before.Started.Equal(s.Started) {
		if u.Time.Sub(before.Time) < time.Second { // too little time has passed to compute new rates
			u.Counters, u.CPU, u.BytesInRate, u.BytesOutRate = before.Counters, before.CPU, before.BytesInRate,
				before.BytesOutRate
		} else {
			u.CPU, u.BytesInRate, u.BytesOutRate, _ = s.rates(&before.Counters)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Usage[n.ID] = u
	n.Version, n.DiskFullAt, n.OthersFillDisk = s.Version, s.DiskFullAt, s.OthersFillDisk
	if n.Health.Certificates == nil { // an older node
		n.CertificateExpires = s.CertificateExpires
	}
	// The node read its clock at some time between the request and the response.
	n.ClockAhead = max(time.Until(s.Time), 0) + min(s.Time.Sub(asked), 0)
}
