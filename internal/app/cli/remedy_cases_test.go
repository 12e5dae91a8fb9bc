package cli

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// scene is the snapshot of a healthy cluster, which a case spoils. It has four nodes, and two topics with two partitions on
// nodes 1 and 2. Its first topic, its group and its connector share a name.
type scene struct {
	diagnose.Snapshot
	name      string
	health    *wire.Health // of the controller, node 0
	topic     *diagnose.Topic
	group     *diagnose.Group
	connector *diagnose.Connector
}

const secondTopic = "second"

func newScene(name string) *scene {
	s := &scene{name: name, Snapshot: diagnose.Snapshot{Time: time.Now(), LagLimit: diagnose.DefaultLagLimit, Voters: []int32{0, 1, 2}}}
	balance := new(wire.BalanceStatus)
	for id := range int32(4) {
		s.Nodes = append(s.Nodes, diagnose.Node{ID: id, Address: nowhere.Bootstrap, State: "serving", Version: "1", DiskTotal: 1e12, DiskFree: 5e11})
		balance.Nodes = append(balance.Nodes, wire.NodeBalance{Node: id})
	}
	s.Nodes[0].Health = wire.Health{Balance: balance, Keys: new(wire.KeyHealth), Agreement: new(wire.Agreement),
		Certificates: new(wire.CertificateHealth), Backup: new(wire.BackupStatus), Bucket: &wire.BucketHealth{URL: "file://DIR"}}
	p := diagnose.Partition{Leader: 1, Replicas: []int32{1, 2}, InSync: []int32{1, 2}, Size: 1e9}
	for _, topic := range []string{name, secondTopic} {
		s.Topics = append(s.Topics, diagnose.Topic{Name: topic, Config: map[string]string{}, Partitions: []diagnose.Partition{p, p}})
	}
	s.Groups = []diagnose.Group{{Name: name, Members: make([]diagnose.Member, 1)}}
	s.Connectors = []diagnose.Connector{{Name: name, State: "RUNNING", Tasks: []diagnose.Task{{State: "RUNNING"}}}}
	s.health, s.topic, s.group, s.connector = &s.Nodes[0].Health, &s.Topics[0], &s.Groups[0], &s.Connectors[0]
	return s
}

func (s *scene) eachPartition(change func(*diagnose.Partition)) {
	for _, t := range s.Topics {
		for i := range t.Partitions {
			change(&t.Partitions[i])
		}
	}
}

func (s *scene) withoutLeaders() *scene {
	s.eachPartition(func(p *diagnose.Partition) { p.Leader = diagnose.Unknown })
	return s
}

func (s *scene) withOneReplica() *scene {
	s.eachPartition(func(p *diagnose.Partition) { p.Replicas = p.Replicas[:1] })
	return s
}

func (s *scene) withRacks(racks ...string) *scene {
	for i, rack := range racks {
		s.Nodes[i].Rack = rack
	}
	return s
}

func (s *scene) withConfig(pairs ...string) *scene {
	for pair := range slices.Chunk(pairs, 2) {
		s.topic.Config[pair[0]] = pair[1]
	}
	return s
}

// fence takes nodes out of service, and returns the first.
func (s *scene) fence(ids ...int32) *diagnose.Node {
	for _, id := range ids {
		s.Node(id).State = "fenced"
	}
	return s.Node(ids[0])
}

func (s *scene) damage(fault wire.ReplicaFault) *scene {
	for partition := range int32(2) {
		for _, t := range s.Topics {
			fault.Topic, fault.Partition = t.Name, partition
			s.health.Faults = append(s.health.Faults, fault)
		}
	}
	return s
}

// collision returns a case in which node 1 cannot open its logs because its disk ignores case.
func collision(adding []int32, inSync ...int32) func(*scene) {
	return func(s *scene) {
		s.health = &s.Nodes[1].Health
		s.fence(2, 3) // the commands run on a cluster that has only node 0
		s.damage(wire.ReplicaFault{Kind: wire.Unopened, CaseCollision: true})
		s.eachPartition(func(p *diagnose.Partition) { p.Replicas, p.Adding, p.InSync = []int32{0, 1}, adding, inSync })
	}
}

func losing(reason wire.LossReason) func(*scene) {
	return func(s *scene) {
		s.health.Losses = []wire.Loss{{Topic: s.name, User: s.name, Reason: reason, Bytes: 2e6}}
	}
}

func expiredIntoTrash(s *scene) {
	s.health.Losses = []wire.Loss{{Topic: s.name, Reason: wire.LossExpired, Entry: "0a1b2c3d"}}
}

func collisionBesideSpareNode(s *scene) {
	collision(nil, 0)(s)
	s.Nodes[2].State = "serving"
}

func (s *scene) stray(topic string, replaced bool) {
	s.health.Strays = []wire.StrayLog{{Topic: topic, TopicID: s.name[:1] + "AAAAAAAAAAAAAAAAAAAAQ", Replaced: replaced}}
}

func (s *scene) ignore(scope wire.SettingScope, keys ...string) {
	for _, key := range keys {
		s.health.Ignored = append(s.health.Ignored, wire.IgnoredSetting{Scope: scope, Key: key, Count: 2, Names: []string{s.name, secondTopic}})
	}
}

func (s *scene) link(state wire.LinkedTopic) *wire.LinkStatus {
	link := wire.LinkStatus{Name: s.name, State: wire.Copying}
	for _, t := range s.Topics {
		state.Topic = t.Name
		link.Topics = append(link.Topics, state)
	}
	s.health.Links = []wire.LinkStatus{link}
	return &s.health.Links[0]
}

func pausedQuery(s *scene) {
	g := s.lag(diagnose.Position{Written: 1})
	g.Name, g.Members = "sql-"+s.name+"-n0123456789ab", nil
	s.connector.State, s.connector.Query = "PAUSED", &diagnose.Query{Application: g.Name}
}

func (s *scene) lag(p diagnose.Position) *diagnose.Group {
	p.Topic, p.Member, p.Lag, p.Waiting, p.Written = s.name, &s.group.Members[0], 1000, time.Hour, 10
	s.group.Positions = []diagnose.Position{p}
	return s.group
}

// problemCases has the ways to cause each kind of problem. Together, they bring out all of its remedies.
var problemCases = map[string][]func(s *scene){
	// Nodes and racks.
	"cluster_unreachable": {func(s *scene) { s.Failure = "no answer" }},
	"listener_missing":    {func(s *scene) { s.OnOtherListeners = []int32{1, 2} }},
	"no_controller":       {func(s *scene) { s.fence(1, 2); s.Controller = diagnose.Unknown }},
	"voters_joining":      {func(s *scene) { s.Node(3).AwaitsVote = true }},
	"voter_behind":        {func(s *scene) { s.Node(1).VoteLags = true }},
	"quorum_lost":         {func(s *scene) { s.Node(1).VoteLags, s.fence(2).VoteLags = true, true }},
	"limit_near":          {func(s *scene) { s.health.Limits = []wire.Limit{{Name: "acls", Used: 9, Max: 10}} }},
	"node_cut_off":        {func(s *scene) { s.health.Agreement.Unreachable = []int32{1} }},
	"node_distant":        {func(s *scene) { s.health.Agreement.Contacts = []wire.Contact{{Node: 1, RoundTripMicros: 300_000}} }},
	"node_down": {
		func(s *scene) {
			s.health.Agreement.Contacts = []wire.Contact{{Node: s.fence(2).ID, AnswersFenced: true}}
		},
		func(s *scene) { s.Node(1).State = "unreachable" },
		func(s *scene) { s.fence(2, 3) },
		func(s *scene) { s.fence(2).Outdated = true },
		func(s *scene) { s.fence(2).Displaced = true },
		func(s *scene) { s.fence(2).LeftOut = true },
		func(s *scene) { s.withoutLeaders().fence(1) },
		func(s *scene) { s.withoutLeaders().fence(1).Unlisted = true },
		func(s *scene) { s.withoutLeaders().withOneReplica().fence(1).Unlisted = true },
	},
	"rack_down": {
		func(s *scene) { s.withRacks("a", "b", "c", "c").fence(2, 3) },
		func(s *scene) { s.withRacks("a", "b", "b", "c").withoutLeaders().fence(1, 2) },
	},
	"rack_missing":         {func(s *scene) { s.withRacks("a") }},
	"no_racks":             {func(s *scene) { s.Node(3).Address = "node-3.invalid:9092" }},
	"replicas_in_one_rack": {func(s *scene) { s.withRacks("a", "b", "b", "c") }},
	"voters_in_one_rack": {func(s *scene) {
		s.withRacks("a", "a", "b", "c")
		s.health.Balance.Nodes[2].NoVote, s.health.Balance.Nodes[3].NoVote = true, true
	}},
	"drain_stalled": {func(s *scene) {
		s.health.Balance.Stalls = []wire.Stall{{Reason: "drain", Obstacle: "pinned", Partitions: 2, Topic: s.name}}
	}},
	"versions_differ": {func(s *scene) { s.Node(1).Version = "2" }},
	"clock_differs":   {func(s *scene) { s.Node(1).ClockAhead = time.Hour }},
	"deletion_waits":  {func(s *scene) { s.health.Agreement.Unanswered = []int32{1, 2} }},

	// Disks and replicas.
	"disk_failed":         {func(s *scene) { s.Node(1).DiskError = "I/O error" }},
	"disk_full":           {func(s *scene) { s.Node(1).DiskFree = 0 }},
	"disk_low":            {func(s *scene) { s.withConfig("cleanup.policy", "compact").Node(1).DiskFree = 2e10 }},
	"disk_hung":           {func(s *scene) { s.health.Hung = []wire.HungDisk{{Node: 1}} }},
	"disk_saturated":      {func(s *scene) { s.health.Saturated = []wire.SaturatedDisk{{JournaledPercent: 100}} }},
	"partitions_offline":  {func(s *scene) { s.withoutLeaders() }},
	"out_of_sync":         {func(s *scene) { s.topic.Partitions[0].InSync = []int32{1} }},
	"one_replica":         {func(s *scene) { s.withOneReplica() }},
	"all_replicas_needed": {func(s *scene) { s.topic.MinInSync = 2 }},
	"replica_damaged":     {func(s *scene) { s.damage(wire.ReplicaFault{Kind: wire.Cut, OnlyCopy: true}).stray(s.name, true) }},
	"replica_replacing":   {func(s *scene) { s.damage(wire.ReplicaFault{Kind: wire.Cut}) }},
	"replica_offline":     {func(s *scene) { s.damage(wire.ReplicaFault{Kind: wire.Unopened}) }},
	"topic_names_collide": {collision(nil, 0), collision(nil, 1), collision([]int32{1}, 0), collisionBesideSpareNode},
	"metadata_lost":       {func(s *scene) { s.health.MetadataLost = true }},
	"logs_unknown":        {func(s *scene) { s.stray(s.name, false) }, func(s *scene) { s.stray("forgotten", false) }},

	// Settings and security.
	"settings_differ": {func(s *scene) {
		s.health.Agreement.Settings = []wire.Disagreement{{Key: "log.retention.ms", Values: []wire.NodesValue{{Value: "-1"}, {Value: "1"}}}}
	}},
	"node_ignores_settings": {
		func(s *scene) { s.ignore(wire.OfBroker, "max.connections", "num.io.threads") },
		func(s *scene) {
			s.health.Ignored = []wire.IgnoredSetting{{Scope: wire.OfBroker, Key: "num.replica.fetchers", Consequence: config.Dormant}}
		},
		func(s *scene) {
			s.health.Ignored = []wire.IgnoredSetting{{Scope: wire.OfBroker, Key: "log.cleaner.threads", Consequence: config.Dormant}}
		},
	},
	"setting_ignored": {
		func(s *scene) { s.ignore(wire.OfAllBrokers, "max.connections") },
		func(s *scene) { s.ignore(wire.OfTopics, "remote.storage.enable") },
		func(s *scene) { s.ignore(wire.OfGroups, "consumer.session.timeout.ms") },
	},
	"acl_never_matches":   {func(s *scene) { s.ignore(wire.OfACLs, "") }, func(s *scene) { s.ignore(wire.OfWildcardGroup, "") }},
	"user_groups_ignored": {func(s *scene) { s.ignore(wire.OfGroupRules, "") }},
	"certificate_expires": {func(s *scene) { s.Node(1).CertificateExpires = s.Time }},
	"authority_expires":   {func(s *scene) { s.health.Certificates.AuthorityExpiresMs = 1 }},
	"authority_rotation":  {func(s *scene) { s.health.Certificates.Rotating = true }},
	"authority_leaked":    {func(s *scene) { s.health.Certificates.Leaked = true }},

	// Topics and their clients.
	"topic_grows_for_ever": {func(s *scene) { s.withConfig("cleanup.policy", "compact", "timed.delivery.enable", "true") }},
	"key_index_not_ready":  {func(s *scene) { s.health.Keys.Indexing = []string{s.name} }},
	"keys_misplaced":       {func(s *scene) { s.health.Keys.Misplaced = []string{s.name} }},
	"key_history_at_risk": {func(s *scene) {
		s.withConfig("key.index.enable", "true", "cleanup.policy", "compact,delete", "retention.ms", "1", "retention.bytes", "1")
	}},
	"erasure_stuck":          {func(s *scene) { s.fence(3); s.health.Keys.Erasures = 2 }},
	"client_too_old":         {func(s *scene) { s.health.OldClients = []wire.OldClient{{ID: s.name}} }},
	"authentication_failing": {losing(wire.LossAuthentication)},
	"records_expiring":       {losing(wire.LossExpired), losing(wire.LossSeconds), expiredIntoTrash},
	"records_dropped":        {losing(wire.LossFalseRetry)},
	"records_refused":        {losing(wire.LossTooLarge), losing(wire.LossTimestamp), losing(wire.LossDenied), losing(wire.LossCreationOff)},
	"transaction_open":       {func(s *scene) { s.Transactions = []diagnose.Transaction{{ID: s.name}} }},
	"group_behind": {
		pausedQuery,
		func(s *scene) { s.lag(diagnose.Position{}).Members = nil },
		func(s *scene) { s.lag(diagnose.Position{Stalled: time.Hour}) },
		func(s *scene) { s.lag(diagnose.Position{Read: 1}) },
		func(s *scene) { s.lag(diagnose.Position{Read: diagnose.Unknown}) },
	},

	// The bucket and restores.
	"bucket_failing":        {func(s *scene) { s.health.Bucket.Error = "denied" }},
	"upload_behind":         {func(s *scene) { s.health.Bucket.Topics = []wire.TieredTopic{{LagSince: 1}} }},
	"tier_gap":              {func(s *scene) { s.health.Bucket.Gaps = []string{"a", "b"} }},
	"object_damaged":        {func(s *scene) { s.health.Bucket.Damaged = []string{"a", "b"} }},
	"behind_bucket":         {func(s *scene) { s.health.Bucket.Behind = "it has newer objects" }},
	"backup_behind":         {func(s *scene) { s.health.Backup.Running = true }},
	"restore_held":          {func(s *scene) { s.health.Backup.Held = true }},
	"restore_unfinished":    {func(s *scene) { s.withConfig("restore.in.progress", "true") }},
	"trash_restore_stalled": {func(s *scene) { s.health.StalledRestores = []wire.StalledRestore{{Topic: s.name}} }},

	// Links.
	"link_source_written": {func(s *scene) { s.link(wire.LinkedTopic{State: wire.FailedOver, Reason: wire.MissedErasure}) }},
	"link_state_incomplete": {
		func(s *scene) { s.link(wire.LinkedTopic{State: wire.Copying, IncompleteState: s.name}) },
		func(s *scene) { s.link(wire.LinkedTopic{State: wire.FailedOver, IncompleteState: s.name}) },
		func(s *scene) {
			s.link(wire.LinkedTopic{State: wire.FailedOver, IncompleteState: "sql-totals-n0123456789ab"})
		},
	},
	"link_topic_failed":   {func(s *scene) { s.link(wire.LinkedTopic{State: wire.Failed}) }},
	"link_topic_unlinked": {func(s *scene) { s.link(wire.LinkedTopic{State: wire.Unlinked}) }},
	"link_topic_held":     {func(s *scene) { s.link(wire.LinkedTopic{State: wire.Copying, Reason: "denied"}) }},
	"link_state_refused":  {func(s *scene) { s.link(wire.LinkedTopic{State: wire.Copying, Reason: wire.RefusedState}) }},
	"link_at_risk":        {func(s *scene) { s.link(wire.LinkedTopic{State: wire.Copying, AtRisk: true}) }},
	"link_offsets_stale": {func(s *scene) {
		link := s.link(wire.LinkedTopic{State: wire.Copying})
		link.GroupsError, link.GroupsFailingSince = "denied", 1
	}},
	"link_unreachable": {func(s *scene) {
		link := s.link(wire.LinkedTopic{State: wire.Copying})
		link.Error, link.FailingSince = "no answer", 1
	}},

	// Connectors.
	"query_incomplete":     {func(s *scene) { s.connector.Query, s.connector.Tasks[0].Warnings = new(diagnose.Query), []string{"a"} }},
	"query_rebuild_failed": {func(s *scene) { s.connector.Query = &diagnose.Query{RebuildFailure: "a"} }},
	"query_leftovers":      {func(s *scene) { s.Groups = []diagnose.Group{{Name: "sql-" + s.name + "-n0123456789ab"}} }},
	"connector_failed": {
		func(s *scene) { s.connector.State = "FAILED" },
		func(s *scene) { s.connector.Query, s.connector.Tasks[0].State = new(diagnose.Query), "FAILED" },
	},
	"connector_without_tasks":   {func(s *scene) { s.connector.Tasks = nil }},
	"connector_tasks_waiting":   {func(s *scene) { s.connector.Tasks[0].State = "UNASSIGNED" }},
	"connector_outage":          {func(s *scene) { s.connector.Tasks[0].Outage = "no answer" }},
	"connector_risks_data":      {func(s *scene) { s.connector.Tasks[0].Warnings = []string{"a", "b"} }},
	"connector_ignores_options": {func(s *scene) { s.connector.Ignored = []string{"a", "b"} }},
	"connector_loses_data":      {func(s *scene) { s.connector.Tasks[0].Critical = []string{"a", "b"} }},
	"connector_table_stopped": {func(s *scene) {
		s.connector.Tasks[0].Critical, s.connector.Tasks[0].StoppedTables = []string{"a"}, 1
	}},
	"connector_table_differs": {func(s *scene) {
		s.connector.Mismatches = []diagnose.Mismatch{{Table: "shop.order lines"}, {Table: s.name, Sinks: []string{s.name}}, {Unverifiable: true},
			{Table: "a.b", Skipped: true}, {Table: "a.c", Rebuild: true, Failure: "other keys"}, {Table: "a.d", Obstacle: "no key"}}
	}},
}
