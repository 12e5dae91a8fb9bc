package api

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// row describes one API.
type row struct {
	key      kmsg.Key
	min, max int16 // the versions that ApiVersions advertises
	// serves is the lowest version that the node accepts, for APIs where that is higher than min; 0 otherwise.
	serves int16
	handle func(a *API, r *request)

	// callers says who may call the API. It is set to "nodes" for APIs that only other nodes call. Such APIs are not
	// advertised, accept requests of any size, and are available before the node starts serving clients.
	callers callers
	// nodesFrom is the first version of an advertised API that is meant for nodes, not for clients; 0 for none. If a
	// node sends this version or a later one, the request is treated like a request to a node-only API.
	nodesFrom int16
	// controller marks APIs that the active controller must handle, because they change the cluster's metadata or read
	// state that only the controller holds. Other nodes forward these requests to it.
	controller bool
	// changes marks APIs that make changes without involving the controller. Their requests are recorded in the audit
	// log, like controller requests.
	changes bool
	// changesIf is like changes, for APIs of which only some requests are changes. See audit_rules.go.
	changesIf func(r *request) bool
	// fresh marks APIs whose answers include every change that was made before the request. See catch_up.go.
	fresh bool
	// timeout is how long a controller request waits for an active controller; 0 for forwardTimeout.
	timeout time.Duration

	// tokens marks the delegation token APIs. They are available only on nodes that have a token secret.
	tokens bool
	// telemetry marks the client telemetry APIs. They are available only on nodes that export metrics.
	telemetry bool
	// cluster is the cluster operation that a client must be allowed to perform; 0 if the handler calls request.may
	// instead, or if all clients may use the API.
	cluster auth.Operation
	// quota is the client quota that applies in addition to quota.RequestTime, if any. See throttle.go.
	quota quota.Kind
}

// oldest returns the lowest version that the node accepts.
func (r *row) oldest() int16 { return max(r.min, r.serves) }

// allVersions is the value of row.nodesFrom for an API whose versions are all meant for nodes.
const allVersions = -1

type callers uint8

const (
	clients callers = iota
	nodes
)

// table lists every supported API. The versions match those that Apache Kafka 4.4 advertises on a broker listener.
// Clients depend on these ranges: a client may use any version that is advertised, and some clients look for exact
// ranges.
//
// The table also has versions that Kafka 4.0 removed (KIP-896), because common clients send them whatever the broker
// advertises:
//   - ListOffsets 0: librdkafka 1.x
//   - OffsetCommit 1, DescribeConfigs 0 and DescribeLogDirs 0: sarama 1.38
//   - CreateTopics 0 and DeleteTopics 0: kafka-go 0.3
var table = []row{
	// If the range does not begin at 0, librdkafka before 2.11 concludes that the broker does not support compression
	// (KAFKA-18659). So versions 0 to 2 of Produce are advertised but not served, as in Kafka. Produce has no handler
	// here: see session.produce.
	{key: kmsg.Produce, min: 0, max: 13, serves: 3, quota: quota.Produce},
	{key: kmsg.Fetch, min: 4, max: 18, handle: handleFetch, quota: quota.Fetch},
	{key: kmsg.ListOffsets, min: 0, max: 11, handle: handleListOffsets},
	{key: kmsg.Metadata, min: 0, max: 13, handle: handleMetadata},
	{key: kmsg.OffsetCommit, min: 1, max: 10, handle: handleOffsetCommit, changesIf: commitsAsNoMember},
	{key: kmsg.OffsetFetch, min: 1, max: 10, handle: handleOffsetFetch},
	{key: kmsg.FindCoordinator, min: 0, max: 6, handle: handleFindCoordinator},
	{key: kmsg.JoinGroup, min: 0, max: 9, handle: handleJoinGroup},
	{key: kmsg.Heartbeat, min: 0, max: 4, handle: handleHeartbeat},
	{key: kmsg.LeaveGroup, min: 0, max: 5, handle: handleLeaveGroup, changesIf: removesOthers},
	{key: kmsg.SyncGroup, min: 0, max: 5, handle: handleSyncGroup},
	{key: kmsg.DescribeGroups, min: 0, max: 6, handle: handleDescribeGroups},
	{key: kmsg.ListGroups, min: 0, max: 5, handle: handleListGroups},
	{key: kmsg.SASLHandshake, min: 0, max: 1, handle: handleSaslHandshake},
	{key: kmsg.ApiVersions, min: 0, max: 5, handle: handleAPIVersions},
	{key: kmsg.CreateTopics, min: 0, max: 7, handle: handleCreateTopics, controller: true, quota: quota.Mutations},
	{key: kmsg.DeleteTopics, min: 0, max: 6, handle: handleDeleteTopics, controller: true, quota: quota.Mutations},
	{key: kmsg.DeleteRecords, min: 0, max: 2, handle: handleDeleteRecords, changes: true},
	{key: kmsg.InitProducerID, min: 0, max: 5, handle: handleInitProducerID},
	{key: kmsg.AddPartitionsToTxn, min: 0, max: 5, nodesFrom: 4, handle: handleAddPartitionsToTxn},
	{key: kmsg.AddOffsetsToTxn, min: 0, max: 4, handle: handleAddOffsetsToTxn},
	{key: kmsg.EndTxn, min: 0, max: 5, handle: handleEndTxn},
	{key: kmsg.WriteTxnMarkers, min: 1, max: 2, nodesFrom: 1, handle: handleWriteTxnMarkers, changesIf: notFromNode},
	{key: kmsg.TxnOffsetCommit, min: 0, max: 6, handle: handleTxnOffsetCommit, changesIf: commitsAsNoMember},
	{key: kmsg.OffsetForLeaderEpoch, min: 2, max: 4, handle: handleOffsetForLeaderEpoch},
	{key: kmsg.DescribeACLs, min: 1, max: 3, handle: handleDescribeACLs, fresh: true, cluster: auth.Describe},
	{key: kmsg.CreateACLs, min: 1, max: 3, handle: handleCreateACLs, controller: true, cluster: auth.Alter},
	{key: kmsg.DeleteACLs, min: 1, max: 3, handle: handleDeleteACLs, controller: true, cluster: auth.Alter},
	{key: kmsg.DescribeConfigs, min: 0, max: 4, handle: handleDescribeConfigs, fresh: true},
	{key: kmsg.AlterConfigs, min: 0, max: 2, handle: handleAlterConfigs, controller: true},
	{key: kmsg.AlterReplicaLogDirs, min: 1, max: 2, handle: handleAlterReplicaLogDirs, cluster: auth.Alter,
		changes: true},
	{key: kmsg.DescribeLogDirs, min: 0, max: 5, handle: handleDescribeLogDirs, cluster: auth.Describe},
	{key: kmsg.SASLAuthenticate, min: 0, max: 2, handle: handleSaslAuthenticate},
	{key: kmsg.CreatePartitions, min: 0, max: 3, handle: handleCreatePartitions, controller: true, quota: quota.Mutations},
	{key: kmsg.CreateDelegationToken, min: 1, max: 3, handle: handleCreateDelegationToken, controller: true, tokens: true},
	{key: kmsg.RenewDelegationToken, min: 1, max: 2, handle: handleRenewDelegationToken, controller: true, tokens: true},
	{key: kmsg.ExpireDelegationToken, min: 1, max: 2, handle: handleExpireDelegationToken, controller: true, tokens: true},
	{key: kmsg.DescribeDelegationToken, min: 1, max: 3, handle: handleDescribeDelegationToken, fresh: true, tokens: true},
	{key: kmsg.DeleteGroups, min: 0, max: 3, handle: handleDeleteGroups, changes: true},
	{key: kmsg.ElectLeaders, min: 0, max: 2, handle: handleElectLeaders, controller: true, cluster: auth.Alter},
	{key: kmsg.IncrementalAlterConfigs, min: 0, max: 1, handle: handleIncrementalAlterConfigs, controller: true},
	{key: kmsg.AlterPartitionAssignments, min: 0, max: 1, handle: handleAlterPartitionReassignments, controller: true, cluster: auth.Alter},
	{key: kmsg.ListPartitionReassignments, min: 0, max: 0, handle: handleListPartitionReassignments, controller: true, cluster: auth.Describe},
	{key: kmsg.OffsetDelete, min: 0, max: 0, handle: handleOffsetDelete, changes: true},
	{key: kmsg.DescribeClientQuotas, min: 0, max: 1, handle: handleDescribeClientQuotas, fresh: true, cluster: auth.DescribeConfigs},
	{key: kmsg.AlterClientQuotas, min: 0, max: 1, handle: handleAlterClientQuotas, controller: true, cluster: auth.AlterConfigs},
	{key: kmsg.DescribeUserSCRAMCredentials, min: 0, max: 0, handle: handleDescribeUserScramCredentials, fresh: true, cluster: auth.Describe},
	{key: kmsg.AlterUserSCRAMCredentials, min: 0, max: 0, handle: handleAlterUserScramCredentials, controller: true, cluster: auth.Alter},
	// An operator should find out quickly that the quorum has no leader, so the request does not wait long for an
	// election.
	{key: kmsg.DescribeQuorum, min: 0, max: 2, handle: handleDescribeQuorum, controller: true, timeout: time.Second, cluster: auth.Describe},
	{key: kmsg.UpdateFeatures, min: 0, max: 2, handle: handleUpdateFeatures, controller: true, cluster: auth.Alter},
	{key: kmsg.DescribeCluster, min: 0, max: 2, handle: handleDescribeCluster},
	{key: kmsg.DescribeProducers, min: 0, max: 0, handle: handleDescribeProducers},
	{key: kmsg.UnregisterBroker, min: 0, max: 0, handle: handleUnregisterBroker, controller: true, cluster: auth.Alter},
	{key: kmsg.DescribeTransactions, min: 0, max: 0, handle: handleDescribeTransactions},
	{key: kmsg.ListTransactions, min: 0, max: 2, handle: handleListTransactions},
	{key: kmsg.ConsumerGroupHeartbeat, min: 0, max: 1, handle: handleConsumerGroupHeartbeat},
	{key: kmsg.ConsumerGroupDescribe, min: 0, max: 1, handle: handleConsumerGroupDescribe},
	{key: kmsg.GetTelemetrySubscriptions, min: 0, max: 0, handle: handleGetTelemetrySubscriptions, telemetry: true},
	{key: kmsg.PushTelemetry, min: 0, max: 0, handle: handlePushTelemetry, telemetry: true},
	{key: kmsg.ListConfigResources, min: 0, max: 1, handle: handleListConfigResources, fresh: true},
	{key: kmsg.DescribeTopicPartitions, min: 0, max: 0, handle: handleDescribeTopicPartitions, fresh: true},
	{key: kmsg.ShareGroupHeartbeat, min: 1, max: 1, handle: handleShareGroupHeartbeat},
	{key: kmsg.ShareGroupDescribe, min: 1, max: 1, handle: handleShareGroupDescribe},
	{key: kmsg.ShareFetch, min: 1, max: 2, handle: handleShareFetch, quota: quota.Fetch},
	{key: kmsg.ShareAcknowledge, min: 1, max: 2, handle: handleShareAcknowledge},
	{key: kmsg.AddRaftVoter, min: 0, max: 1, handle: handleAddRaftVoter, controller: true, cluster: auth.Alter},
	{key: kmsg.RemoveRaftVoter, min: 0, max: 0, handle: handleRemoveRaftVoter, controller: true, cluster: auth.Alter},
	{key: kmsg.InitializeShareGroupState, max: 0, nodesFrom: allVersions, handle: handleShareGroupState, cluster: auth.ClusterAction},
	{key: kmsg.ReadShareGroupState, max: 0, nodesFrom: allVersions, handle: handleShareGroupState, cluster: auth.ClusterAction},
	{key: kmsg.WriteShareGroupState, max: 1, nodesFrom: allVersions, handle: handleShareGroupState, cluster: auth.ClusterAction},
	{key: kmsg.DeleteShareGroupState, max: 0, nodesFrom: allVersions, handle: handleShareGroupState, cluster: auth.ClusterAction},
	{key: kmsg.ReadShareGroupStateSummary, max: 1, nodesFrom: allVersions, handle: handleShareGroupState, cluster: auth.ClusterAction},
	{key: kmsg.StreamsGroupHeartbeat, min: 0, max: 1, handle: handleStreamsGroupHeartbeat},
	{key: kmsg.StreamsGroupDescribe, min: 0, max: 1, handle: handleStreamsGroupDescribe},
	{key: kmsg.DescribeShareGroupOffsets, min: 0, max: 1, handle: handleDescribeShareGroupOffsets},
	{key: kmsg.AlterShareGroupOffsets, min: 0, max: 0, handle: handleAlterShareGroupOffsets, changes: true},
	{key: kmsg.DeleteShareGroupOffsets, min: 0, max: 0, handle: handleDeleteShareGroupOffsets, changes: true},
	{key: kmsg.StreamsGroupTopologyDescriptionUpdate, handle: handleStreamsGroupTopologyDescriptionUpdate},
	{key: kmsg.UnregisterController, handle: handleUnregisterController, controller: true, cluster: auth.Alter},

	{key: kmsg.AlterPartition, min: 2, max: 3, serves: 3, handle: handleAlterPartition, callers: nodes, cluster: auth.ClusterAction},
	{key: kmsg.BrokerRegistration, min: 0, max: 4, handle: handleBrokerRequest, callers: nodes, cluster: auth.ClusterAction},
	{key: kmsg.BrokerHeartbeat, min: 0, max: 1, handle: handleBrokerRequest, callers: nodes, cluster: auth.ClusterAction},
	{key: kmsg.AllocateProducerIDs, min: 0, max: 0, handle: handleBrokerRequest, callers: nodes, cluster: auth.ClusterAction},
	{key: kmsg.AssignReplicasToDirs, min: 0, max: 0, handle: handleBrokerRequest, callers: nodes, cluster: auth.ClusterAction},
	// The rest is Gregor's own inter-node protocol (package wire).
	{key: wire.KeyProgress, handle: handleProgress, callers: nodes, cluster: auth.ClusterAction},
	{key: wire.KeyRaft, handle: handleRaft, callers: nodes, cluster: auth.ClusterAction},
	{key: wire.KeyFetchMetadata, handle: handleFetchMetadata, callers: nodes, cluster: auth.ClusterAction},
	{key: wire.KeyJoinCluster, handle: handleJoinCluster, callers: nodes, cluster: auth.ClusterAction},
	{key: wire.KeyForward, handle: handleForward, callers: nodes, cluster: auth.ClusterAction},
	{key: wire.KeyRegistry, handle: handleRegistry, callers: nodes, cluster: auth.ClusterAction},
	{key: wire.KeyService, handle: handleService, callers: nodes, cluster: auth.ClusterAction},
	{key: wire.KeyActAs, handle: handleActAs, callers: nodes, cluster: auth.ClusterAction},
}
