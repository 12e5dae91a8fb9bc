package api_test

import (
	"cmp"
	"crypto/pbkdf2"
	"crypto/sha256"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// apiPermission describes the permissions required for an API, or for some of its requests.
type apiPermission struct {
	key  kmsg.Key
	what string // the requests that this entry covers; empty for all of the API's requests
	// needs lists permissions in the order in which the broker checks them, separated by commas. If one is missing, the
	// client gets the error for that resource type. Permissions separated by "or" are alternatives.
	needs string
	// lists is the name of the response field from which the broker omits the resources that the client may not see. It
	// is empty if the broker returns errors for such resources instead.
	lists string
	// edit adjusts a request after fill has populated it, so that a permitted request changes nothing that the test
	// relies on.
	edit func(kmsg.Request)
}

// apiPermissions lists the permissions required for each API. TestPermissions compares it with a broker's responses,
// and TestPermissionsAreDocumented compares it with docs/reference/permissions.md.
var apiPermissions = []apiPermission{
	{key: kmsg.Produce, needs: "Write Topic", edit: func(r kmsg.Request) {
		r.(*kmsg.ProduceRequest).Acks = -1
		r.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records = batchOf(record.DefaultBatchOptions(), "v")
	}},
	{key: kmsg.Fetch, needs: "Read Topic"},
	{key: kmsg.ListOffsets, needs: "Describe Topic"},
	{key: kmsg.Metadata, what: "named topics", needs: "Describe Topic", edit: func(r kmsg.Request) {
		r.(*kmsg.MetadataRequest).Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("t")}}
	}},
	{key: kmsg.Metadata, what: "all topics", needs: "Describe Topic", lists: "Topics", edit: func(r kmsg.Request) { r.(*kmsg.MetadataRequest).Topics = nil }},
	{key: kmsg.Metadata, what: "missing topics that the broker may create", needs: "Describe Topic, Create Topic or Create Cluster", edit: func(r kmsg.Request) {
		r.(*kmsg.MetadataRequest).Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr(fmt.Sprintf("t-%d", missingTopics.Add(1)))}}
		r.(*kmsg.MetadataRequest).AllowAutoTopicCreation = true
	}},
	{key: kmsg.OffsetCommit, needs: "Read Group, Read Topic"},
	{key: kmsg.OffsetFetch, what: "named topics", needs: "Describe Group, Describe Topic"},
	{key: kmsg.OffsetFetch, what: "all topics", needs: "Describe Group, Describe Topic", lists: "Topics", edit: func(r kmsg.Request) {
		req := r.(*kmsg.OffsetFetchRequest)
		req.Version, req.Topics = max(req.Version, 2), nil
		for i := range req.Groups {
			req.Groups[i].Topics = nil
		}
	}},
	{key: kmsg.FindCoordinator, what: "groups", needs: "Describe Group", edit: func(r kmsg.Request) { findCoordinator(r, 0, "g") }},
	{key: kmsg.FindCoordinator, what: "transactional ids", needs: "Describe TransactionalId", edit: func(r kmsg.Request) { findCoordinator(r, 1, "x") }},
	{key: kmsg.JoinGroup, needs: "Read Group"}, // the request has no session timeout, so the client does not join
	{key: kmsg.Heartbeat, needs: "Read Group"},
	{key: kmsg.LeaveGroup, needs: "Read Group"},
	{key: kmsg.SyncGroup, needs: "Read Group"},
	{key: kmsg.DescribeGroups, needs: "Describe Group"},
	{key: kmsg.ListGroups, needs: "Describe Cluster or Describe Group", lists: "Groups"},
	{key: kmsg.SASLHandshake}, {key: kmsg.ApiVersions}, {key: kmsg.SASLAuthenticate}, {key: kmsg.DescribeCluster},
	{key: kmsg.GetTelemetrySubscriptions}, {key: kmsg.PushTelemetry},
	{key: kmsg.CreateTopics, needs: "Create Topic or Create Cluster"},
	{key: kmsg.DeleteTopics, needs: "Delete Topic or Delete Cluster", edit: func(r kmsg.Request) {
		req := r.(*kmsg.DeleteTopicsRequest)
		req.TopicNames, req.Topics = []string{"t-deleted"}, []kmsg.DeleteTopicsRequestTopic{{Topic: kmsg.StringPtr("t-deleted")}}
	}},
	{key: kmsg.DeleteRecords, needs: "Delete Topic"},
	{key: kmsg.InitProducerID, what: "without a transactional id", needs: "IdempotentWrite Cluster or Write Topic", edit: func(r kmsg.Request) { r.(*kmsg.InitProducerIDRequest).TransactionalID = nil }},
	{key: kmsg.InitProducerID, what: "with a transactional id", needs: "Write TransactionalId"},
	{key: kmsg.OffsetForLeaderEpoch, needs: "Describe Topic"},
	{key: kmsg.AddPartitionsToTxn, needs: "Write TransactionalId, Write Topic", edit: func(r kmsg.Request) { r.SetVersion(min(r.GetVersion(), 3)) }},
	{key: kmsg.AddPartitionsToTxn, what: "from a node", needs: "ClusterAction Cluster", edit: func(r kmsg.Request) { r.SetVersion(max(r.GetVersion(), 4)) }},
	{key: kmsg.AddOffsetsToTxn, needs: "Write TransactionalId, Read Group"},
	{key: kmsg.EndTxn, needs: "Write TransactionalId"},
	{key: kmsg.WriteTxnMarkers, needs: "Alter Cluster"},
	{key: kmsg.TxnOffsetCommit, needs: "Write TransactionalId, Read Group, Read Topic"},
	{key: kmsg.DescribeACLs, needs: "Describe Cluster", edit: func(r kmsg.Request) {
		req := r.(*kmsg.DescribeACLsRequest)
		req.ResourceType, req.ResourcePatternType, req.Operation, req.PermissionType = 2, 3, 3, 3
	}},
	{key: kmsg.CreateACLs, needs: "Alter Cluster", edit: func(r kmsg.Request) {
		r.(*kmsg.CreateACLsRequest).Creations = []kmsg.CreateACLsRequestCreation{{ResourceType: 2, ResourcePatternType: 3, ResourceName: "other", Principal: "User:bob", Host: "*", Operation: 3, PermissionType: 3}}
	}},
	{key: kmsg.DeleteACLs, needs: "Alter Cluster", edit: func(r kmsg.Request) {
		r.(*kmsg.DeleteACLsRequest).Filters = []kmsg.DeleteACLsRequestFilter{{ResourceType: 2, ResourcePatternType: 3, ResourceName: kmsg.StringPtr("other"), Operation: 3, PermissionType: 3}}
	}},
	{key: kmsg.DescribeConfigs, what: "topics", needs: "DescribeConfigs Topic", edit: func(r kmsg.Request) { configsOf(r, kmsg.ConfigResourceTypeTopic, "t") }},
	{key: kmsg.DescribeConfigs, what: "groups", needs: "DescribeConfigs Group", edit: func(r kmsg.Request) { configsOf(r, kmsg.ConfigResourceTypeGroupConfig, "g") }},
	{key: kmsg.DescribeConfigs, what: "brokers, loggers and client metrics", needs: "DescribeConfigs Cluster", edit: func(r kmsg.Request) { configsOf(r, kmsg.ConfigResourceTypeBroker, "") }},
	{key: kmsg.AlterConfigs, what: "topics", needs: "AlterConfigs Topic", edit: func(r kmsg.Request) { configsOf(r, kmsg.ConfigResourceTypeTopic, "t") }},
	{key: kmsg.AlterConfigs, what: "groups", needs: "AlterConfigs Group", edit: func(r kmsg.Request) { configsOf(r, kmsg.ConfigResourceTypeGroupConfig, "g") }},
	{key: kmsg.AlterConfigs, what: "brokers, loggers and client metrics", needs: "AlterConfigs Cluster", edit: func(r kmsg.Request) { configsOf(r, kmsg.ConfigResourceTypeBroker, "") }},
	{key: kmsg.IncrementalAlterConfigs, what: "topics", needs: "AlterConfigs Topic", edit: func(r kmsg.Request) { configsOf(r, kmsg.ConfigResourceTypeTopic, "t") }},
	{key: kmsg.IncrementalAlterConfigs, what: "groups", needs: "AlterConfigs Group", edit: func(r kmsg.Request) { configsOf(r, kmsg.ConfigResourceTypeGroupConfig, "g") }},
	{key: kmsg.IncrementalAlterConfigs, what: "brokers, loggers and client metrics", needs: "AlterConfigs Cluster", edit: func(r kmsg.Request) { configsOf(r, kmsg.ConfigResourceTypeBroker, "") }},
	{key: kmsg.AlterReplicaLogDirs, needs: "Alter Cluster"},
	{key: kmsg.DescribeLogDirs, what: "before version 3", needs: "Describe Cluster", lists: "Dirs", edit: func(r kmsg.Request) { r.SetVersion(min(r.GetVersion(), 2)) }},
	{key: kmsg.DescribeLogDirs, what: "since version 3", needs: "Describe Cluster", edit: func(r kmsg.Request) { r.SetVersion(max(r.GetVersion(), 3)) }},
	{key: kmsg.CreatePartitions, needs: "Alter Topic"},
	{key: kmsg.ElectLeaders, needs: "Alter Cluster"},
	{key: kmsg.AlterPartitionAssignments, needs: "Alter Cluster"},
	{key: kmsg.ListPartitionReassignments, needs: "Describe Cluster"},
	{key: kmsg.DescribeClientQuotas, needs: "DescribeConfigs Cluster"},
	{key: kmsg.AlterClientQuotas, needs: "AlterConfigs Cluster"},
	{key: kmsg.DescribeUserSCRAMCredentials, needs: "Describe Cluster"},
	{key: kmsg.AlterUserSCRAMCredentials, needs: "Alter Cluster"},
	{key: kmsg.DescribeQuorum, needs: "Describe Cluster"},
	{key: kmsg.UpdateFeatures, needs: "Alter Cluster"},
	{key: kmsg.DescribeProducers, needs: "Read Topic"},
	{key: kmsg.UnregisterBroker, needs: "Alter Cluster", edit: func(r kmsg.Request) { r.(*kmsg.UnregisterBrokerRequest).BrokerID = 99 }},
	{key: kmsg.DescribeTransactions, needs: "Describe TransactionalId"},
	{key: kmsg.ListTransactions, needs: "Describe TransactionalId", lists: "TransactionStates", edit: func(r kmsg.Request) { *r.(*kmsg.ListTransactionsRequest) = kmsg.NewListTransactionsRequest() }},
	{key: kmsg.ConsumerGroupHeartbeat, needs: "Read Group, Describe Topic", edit: func(r kmsg.Request) { r.(*kmsg.ConsumerGroupHeartbeatRequest).MemberEpoch = 5 }},
	{key: kmsg.ConsumerGroupDescribe, needs: "Describe Group"},
	{key: kmsg.ShareGroupHeartbeat, needs: "Read Group, Describe Topic"},
	{key: kmsg.ShareGroupDescribe, needs: "Describe Group"},
	{key: kmsg.ShareFetch, needs: "Read Group, Read Topic", edit: func(r kmsg.Request) {
		req := r.(*kmsg.ShareFetchRequest)
		req.MemberID = kmsg.StringPtr("m")
		req.MaxRecords, req.ForgottenTopicsData, req.Topics[0].Partitions[0].AcknowledgementBatches = 1, nil, nil
	}},
	{key: kmsg.ShareAcknowledge, needs: "Read Group, Read Topic", edit: func(r kmsg.Request) {
		req := r.(*kmsg.ShareAcknowledgeRequest) // it uses the session that ShareFetch has opened
		req.MemberID = kmsg.StringPtr("m")
		req.ShareSessionEpoch = int32(req.Version)
		req.Topics[0].Partitions[0].AcknowledgementBatches[0].AcknowledgeTypes = []int8{1}
	}},
	{key: kmsg.DescribeShareGroupOffsets, needs: "Describe Group, Describe Topic"},
	{key: kmsg.AlterShareGroupOffsets, needs: "Read Group, Read Topic"},
	{key: kmsg.DeleteShareGroupOffsets, needs: "Delete Group, Read Topic"},
	{key: kmsg.StreamsGroupHeartbeat, needs: "Read Group, Describe Topic", edit: func(r kmsg.Request) {
		r.(*kmsg.StreamsGroupHeartbeatRequest).Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SourceTopics: []string{"t"}}}}
	}},
	{key: kmsg.StreamsGroupDescribe, needs: "Describe Group"},
	{key: kmsg.StreamsGroupTopologyDescriptionUpdate, needs: "Read Group"},
	{key: kmsg.UnregisterController, needs: "Alter Cluster"},
	{key: kmsg.InitializeShareGroupState, needs: "ClusterAction Cluster"},
	{key: kmsg.ReadShareGroupState, needs: "ClusterAction Cluster"},
	{key: kmsg.WriteShareGroupState, needs: "ClusterAction Cluster"},
	{key: kmsg.DeleteShareGroupState, needs: "ClusterAction Cluster"},
	{key: kmsg.ReadShareGroupStateSummary, needs: "ClusterAction Cluster"},
	{key: kmsg.FindCoordinator, what: "share partitions", needs: "ClusterAction Cluster",
		edit: func(r kmsg.Request) { findCoordinator(r, 2, "g") }},
	{key: kmsg.ListConfigResources, needs: "DescribeConfigs Cluster"},
	{key: kmsg.DescribeTopicPartitions, what: "named topics", needs: "Describe Topic", edit: func(r kmsg.Request) { r.(*kmsg.DescribeTopicPartitionsRequest).Cursor = nil }},
	{key: kmsg.DescribeTopicPartitions, what: "all topics", needs: "Describe Topic", lists: "Topics", edit: func(r kmsg.Request) {
		*r.(*kmsg.DescribeTopicPartitionsRequest) = kmsg.NewDescribeTopicPartitionsRequest()
	}},
	{key: kmsg.CreateDelegationToken, what: "for the calling user"},
	{key: kmsg.CreateDelegationToken, what: "for another user", needs: "CreateTokens User", edit: func(r kmsg.Request) {
		req := r.(*kmsg.CreateDelegationTokenRequest)
		req.Version, req.OwnerPrincipalType, req.OwnerPrincipalName, req.Renewers = 3, kmsg.StringPtr("User"), kmsg.StringPtr("bob"), nil
	}},
	{key: kmsg.RenewDelegationToken, what: "by its owner, requester or a renewer"},
	{key: kmsg.ExpireDelegationToken, what: "by its owner, requester or a renewer"},
	{key: kmsg.DescribeDelegationToken, what: "tokens of other users", needs: "Describe DelegationToken or DescribeTokens User", lists: "TokenDetails", edit: func(r kmsg.Request) {
		r.(*kmsg.DescribeDelegationTokenRequest).Owners = []kmsg.DescribeDelegationTokenRequestOwner{{PrincipalType: "User", PrincipalName: "carol"}}
	}},
	{key: kmsg.AddRaftVoter, needs: "Alter Cluster"},
	{key: kmsg.RemoveRaftVoter, needs: "Alter Cluster", edit: func(r kmsg.Request) { r.(*kmsg.RemoveRaftVoterRequest).VoterID = 99 }},
	// These two come last, because they delete the group that other requests need.
	{key: kmsg.OffsetDelete, needs: "Delete Group, Read Topic"},
	{key: kmsg.DeleteGroups, needs: "Delete Group"},
}

const permissionsPage = "../../../docs/reference/permissions.md"

// TestPermissionsAreDocumented compares docs/reference/permissions.md with apiPermissions. "make generate" writes the page.
func TestPermissionsAreDocumented(t *testing.T) {
	var b strings.Builder
	b.WriteString(`# Permissions

With an [authorizer](../secure/acls.md), clients need the permissions below, as in Kafka. A request that names
several topics or groups needs the permissions for each of them. If a permission is missing, the response contains the
error shown, or omits what the client may not see.

- In the permissions column, a comma means "and": "A, B or C" requires A, and also either B or C.
- *Describe* is implied by Read, Write, Delete and Alter, and *DescribeConfigs* by AlterConfigs.
- Unlike in Kafka, Read Topic is enough for a *DescribeConfigs* request that names only cleanup.policy.
- *Produce* also needs Write TransactionalId if the records belong to a transaction.
- *ConsumerGroupDescribe* and *ShareGroupDescribe* also need Describe Topic for all topics that are assigned to members.
  *DescribeTransactions* omits the topics that the client may not describe.
- *StreamsGroupDescribe* also needs Describe Topic for all topics of the topology. *StreamsGroupHeartbeat* creates
  missing internal topics only if the client has the permissions for CreateTopics.
- *ClusterAction* is reserved for nodes and super users. Granting it in an ACL has no effect.
- Wildcards do not cover [Gregor's own topics, groups and transactional ids](own-state.md).
- A client has the permissions of its user, of [its groups](../secure/acls.md#groups), and of their roles. A denial for any
  of these wins.

| API | request | permissions | if one is missing |
|--|--|--|--|
`)
	sorted := slices.Clone(apiPermissions)
	slices.SortStableFunc(sorted, func(a, b apiPermission) int { return cmp.Compare(a.key, b.key) })
	for _, api := range sorted {
		var refused []string
		for _, permission := range strings.Split(api.needs, ", ") {
			if code := errorFor(permission).Error(); api.needs != "" && !slices.Contains(refused, code) {
				refused = append(refused, code)
			}
		}
		if api.lists != "" {
			refused[len(refused)-1] = "omitted"
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", wire.Name(api.key.Int16()), api.what, cmp.Or(api.needs, "none"), strings.Join(refused, ", "))
	}
	describeTaggedPermissions(&b)
	checkPage(t, permissionsPage, b.String())
}

// checkPage compares a generated page with its text. With -update, it writes the page first.
func checkPage(t *testing.T, page, text string) {
	if flag.Lookup("update").Value.String() == "true" {
		if err := os.WriteFile(page, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != text {
		t.Errorf("%s is out of date: run make generate", page)
	}
}

// missingTopics counts the topics that the broker auto-creates, so that each gets a unique name.
var missingTopics atomic.Int32

func findCoordinator(r kmsg.Request, kind int8, key string) {
	req := r.(*kmsg.FindCoordinatorRequest)
	if req.Version == 0 && kind != 0 {
		req.Version = 1
	}
	req.CoordinatorType, req.CoordinatorKey, req.CoordinatorKeys = kind, key, []string{key}
}

func configsOf(r kmsg.Request, kind kmsg.ConfigResourceType, name string) {
	switch req := r.(type) {
	case *kmsg.DescribeConfigsRequest:
		req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}
	case *kmsg.AlterConfigsRequest:
		req.Resources, req.ValidateOnly = []kmsg.AlterConfigsRequestResource{{ResourceType: kind, ResourceName: name}}, true
	case *kmsg.IncrementalAlterConfigsRequest:
		req.Resources, req.ValidateOnly = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kind, ResourceName: name}}, true
	}
}

// fill makes a request refer to partition 0 of topic t, group g and transactional id x. Each list gets one element. All
// other fields keep their defaults.
func fill(v reflect.Value, topic kafka.TopicID) {
	for i := range v.NumField() {
		field := v.Field(i)
		name := map[string]string{"Topic": "t", "Topics": "t", "TopicNames": "t", "SubscribedTopicNames": "t", "Group": "g", "Groups": "g",
			"GroupID": "g", "GroupIDs": "g",
			"TransactionalID": "x", "TransactionalIDs": "x", "ProtocolType": "consumer", "Protocol": "range"}[v.Type().Field(i).Name]
		switch value := field.Addr().Interface().(type) {
		case *string:
			*value = cmp.Or(name, *value)
		case **string:
			if name != "" {
				*value = &name
			}
		case *[]string:
			if name != "" {
				*value = []string{name}
			}
		case *[]int32:
			*value = []int32{0}
		case *[16]byte:
			if v.Type().Field(i).Name == "TopicID" {
				*value = topic
			}
		default:
			if field.Kind() == reflect.Slice && field.Type().Elem().Kind() == reflect.Struct {
				field.Set(reflect.MakeSlice(field.Type(), 1, 1))
				field.Index(0).Addr().Interface().(interface{ Default() }).Default()
				fill(field.Index(0), topic)
			}
		}
	}
}

// inspect returns the authorization errors in a response, and the total length of the lists in fields with the given
// name.
func inspect(v reflect.Value, list string) (codes []kafka.ErrorCode, length int) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return inspect(v.Elem(), list)
		}
	case reflect.Slice:
		for i := range v.Len() {
			c, n := inspect(v.Index(i), list)
			codes, length = append(codes, c...), length+n
		}
	case reflect.Struct:
		for i := range v.NumField() {
			field, name := v.Field(i), v.Type().Field(i).Name
			if strings.HasSuffix(name, "ErrorCode") && slices.Contains(notAuthorized, kafka.ErrorCode(field.Int())) {
				codes = append(codes, kafka.ErrorCode(field.Int()))
			} else if name != "UnknownTags" {
				c, n := inspect(field, list)
				codes, length = append(codes, c...), length+n
			}
			if name == list {
				length += field.Len()
			}
		}
	}
	return codes, length
}

var notAuthorized = []kafka.ErrorCode{kafka.TopicAuthorizationFailed, kafka.GroupAuthorizationFailed, kafka.ClusterAuthorizationFailed, kafka.TransactionalIDAuthorizationFailed, kafka.DelegationTokenAuthorizationFailed}

// grants are ACLs for one user, such as "Read Topic". With the prefix "DENY ", they deny the operation.
type grants []string

// allow reports whether Kafka's rules let the user perform an operation on a resource type, such as "Read Topic".
func (g grants) allow(permission string) bool {
	operation, resource, _ := strings.Cut(permission, " ")
	has := func(operations ...string) bool {
		return slices.ContainsFunc(operations, func(o string) bool { return slices.Contains(g, o+" "+resource) })
	}
	switch {
	case has("DENY "+operation, "DENY All") || operation == "ClusterAction": // only nodes may perform ClusterAction
		return false
	case operation == "Describe" && has("Read", "Write", "Delete", "Alter"), operation == "DescribeConfigs" && has("AlterConfigs"):
		return true
	}
	return has(operation, "All")
}

// missing returns the first permission in a list that the user lacks, and whether it is the last in the list. It
// returns "" if the user has all of the permissions.
func (g grants) missing(needs string) (permission string, last bool) {
	if needs == "" {
		return "", false
	}
	all := strings.Split(needs, ", ")
	for i, alternatives := range all {
		if !slices.ContainsFunc(strings.Split(alternatives, " or "), g.allow) {
			return alternatives, i == len(all)-1
		}
	}
	return "", false
}

// errorFor returns the error code for a missing permission.
func errorFor(permission string) kafka.ErrorCode {
	_, resource, _ := strings.Cut(strings.Split(permission, " or ")[0], " ")
	return map[string]kafka.ErrorCode{"Topic": kafka.TopicAuthorizationFailed, "Group": kafka.GroupAuthorizationFailed,
		"Cluster": kafka.ClusterAuthorizationFailed, "TransactionalId": kafka.TransactionalIDAuthorizationFailed, "User": kafka.DelegationTokenAuthorizationFailed}[resource]
}

// allGrants returns the sets of ACLs to test: the empty set, each ACL on its own, each API's full set of required ACLs,
// and that full set with each ACL denied in turn.
func allGrants() (all []grants) {
	all = append(all, grants{})
	for _, single := range []string{"All Topic", "Read Topic", "Write Topic", "Create Topic", "Describe Topic", "Delete Topic", "Alter Topic", "DescribeConfigs Topic", "AlterConfigs Topic",
		"All Group", "Read Group", "Describe Group", "Delete Group", "DescribeConfigs Group", "AlterConfigs Group",
		"All Cluster", "Create Cluster", "Delete Cluster", "ClusterAction Cluster", "DescribeConfigs Cluster", "AlterConfigs Cluster", "IdempotentWrite Cluster", "Alter Cluster", "Describe Cluster",
		"All TransactionalId", "Describe TransactionalId", "Write TransactionalId"} {
		all = append(all, grants{single})
	}
	seen := map[string]bool{}
	for _, api := range apiPermissions {
		if seen[api.needs] || api.needs == "" {
			continue
		}
		seen[api.needs] = true
		var full grants
		for _, alternatives := range strings.Split(api.needs, ", ") {
			full = append(full, strings.Split(alternatives, " or ")...)
		}
		all = append(all, full)
		for _, denied := range full {
			all = append(all, append(slices.Clone(full), "DENY "+denied))
		}
	}
	return all
}

// setACLs replaces all ACLs with the given grants for user alice.
func setACLs(t *testing.T, admin *peer, g grants) {
	t.Helper()
	remove := kmsg.NewPtrDeleteACLsRequest()
	remove.Version, remove.Filters = 3, []kmsg.DeleteACLsRequestFilter{{ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1}}
	want(t, "DeleteAcls", admin.call(remove).(*kmsg.DeleteACLsResponse).Results[0].ErrorCode, kafka.None)
	var acls []string
	for _, grant := range g {
		permission := "ALLOW"
		if rest, denied := strings.CutPrefix(grant, "DENY "); denied {
			grant, permission = rest, "DENY"
		}
		operation, resource, _ := strings.Cut(grant, " ")
		pattern := map[string]string{"Topic": "TOPIC:PREFIXED:t", "Group": "GROUP:LITERAL:g", "Cluster": "CLUSTER:LITERAL:kafka-cluster", "TransactionalId": "TRANSACTIONAL_ID:LITERAL:x",
			"DelegationToken": "DELEGATION_TOKEN:LITERAL:*", "User": "USER:LITERAL:*"}[resource]
		acls = append(acls, fmt.Sprintf("%s User:alice 127.0.0.1 %s %s", pattern, operation, permission))
	}
	if got := createACLs(t, admin, acls...); strings.Trim(strings.ReplaceAll(got, "NONE", ""), " ") != "" {
		t.Fatalf("%v: %s", g, got)
	}
}

// startAuthorized starts a broker with an authorizer and an audit log in topic "audit". It returns one connection for a
// super user and one for user alice.
func startAuthorized(t *testing.T) (admin, alice *peer) {
	t.Helper()
	d, err := host.Start(t.Context(), host.Config{FS: vfs.NewMemory(), Dir: "/data", Logger: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})), Static: config.Static{
		"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS", "delegation.token.secret.key": "secret", "audit.topic": "audit", "audit.log.max.bytes": "1048576"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	admin, alice = dial(t, d.Addresses()[0]), dial(t, d.Addresses()[1])
	logIn(t, admin, alice, "alice")
	return admin, alice
}

// TestPermissions calls each API at its lowest and highest version under each set of ACLs.
func TestPermissions(t *testing.T) {
	admin, alice := startAuthorized(t)
	topic := admin.createTopic("t", 1)
	commit, transaction := kmsg.NewPtrOffsetCommitRequest(), kmsg.NewPtrInitProducerIDRequest()
	fill(reflect.ValueOf(commit).Elem(), topic)
	commit.Version, commit.Generation = 9, -1
	transaction.TransactionalID, transaction.TransactionTimeoutMillis = kmsg.StringPtr("x"), 60_000
	for _, key := range []string{"g", "x"} {
		find := kmsg.NewPtrFindCoordinatorRequest()
		find.Version = 3
		findCoordinator(find, map[string]int8{"g": 0, "x": 1}[key], key)
		retry(t, func() kafka.ErrorCode {
			return kafka.ErrorCode(admin.call(find).(*kmsg.FindCoordinatorResponse).ErrorCode)
		})
	}
	retry(t, func() kafka.ErrorCode {
		return kafka.ErrorCode(admin.call(transaction).(*kmsg.InitProducerIDResponse).ErrorCode)
	})
	carol, token := dial(t, alice.conn.RemoteAddr()), kmsg.NewPtrCreateDelegationTokenRequest()
	token.Version = 1
	logIn(t, admin, carol, "carol")
	want(t, "CreateDelegationToken", carol.call(token).(*kmsg.CreateDelegationTokenResponse).ErrorCode, kafka.None)
	advertised := map[int16]kmsg.ApiVersionsResponseApiKey{}
	for _, api := range admin.call(kmsg.NewPtrApiVersionsRequest()).(*kmsg.ApiVersionsResponse).ApiKeys {
		advertised[api.ApiKey] = api
	}
	tested := map[int16]bool{}
	for _, g := range allGrants() {
		setACLs(t, admin, g)
		retry(t, func() kafka.ErrorCode {
			return kafka.ErrorCode(admin.call(commit).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
		})
		create := kmsg.NewPtrCreateTopicsRequest()
		create.Version, create.Topics = 7, []kmsg.CreateTopicsRequestTopic{{Topic: "t-deleted", NumPartitions: 1, ReplicationFactor: 1}}
		admin.call(create) // fails if the topic still exists
		for _, api := range apiPermissions {
			tested[api.key.Int16()] = true
			if api.needs == "" {
				continue
			}
			versions := advertised[api.key.Int16()]
			for _, version := range []int16{versions.MinVersion, versions.MaxVersion} {
				req := kmsg.RequestForKey(api.key.Int16())
				req.SetVersion(version)
				if api.key == kmsg.Produce {
					req.SetVersion(max(version, 3))
				}
				fill(reflect.ValueOf(req).Elem(), topic)
				if api.edit != nil {
					api.edit(req)
				}
				codes, length := inspect(reflect.ValueOf(alice.call(req)), api.lists)
				missing, last := g.missing(api.needs)
				code := kafka.None
				if missing != "" && (api.lists == "" || !last) {
					code = errorFor(missing)
				}
				other := func(c kafka.ErrorCode) bool { return c != code }
				if len(codes) > 0 != (code != kafka.None) || slices.ContainsFunc(codes, other) || api.lists != "" && length > 0 != (missing == "") {
					t.Errorf("%s v%d (%s) with %q: got %v and %d elements, want %v; missing %q", kmsg.NameForKey(req.Key()), req.GetVersion(), api.what, g, codes, length, code, missing)
				}
			}
		}
	}
	for key := range advertised {
		if !tested[key] {
			t.Errorf("%s has no entry in apiPermissions", kmsg.NameForKey(key))
		}
	}
}

// In the consumer protocol, the broker itself finds the topics that match a regular expression. It must find only
// topics that the member may describe.
func TestRegularExpressionsMatchOnlyPermittedTopics(t *testing.T) {
	admin, alice := startAuthorized(t)
	visible := admin.createTopic("t", 1)
	admin.createTopic("hidden", 1)
	setACLs(t, admin, grants{"Read Group", "Describe Topic"})
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version, find.CoordinatorKey = 3, "g"
	retry(t, func() kafka.ErrorCode {
		return kafka.ErrorCode(alice.call(find).(*kmsg.FindCoordinatorResponse).ErrorCode)
	})
	heartbeat := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	heartbeat.Version, heartbeat.Group, heartbeat.MemberID, heartbeat.RebalanceTimeoutMillis = 1, "g", "member", 60_000
	heartbeat.SubscribedTopicRegex, heartbeat.Topics = kmsg.StringPtr(".*"), []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for {
		var resp *kmsg.ConsumerGroupHeartbeatResponse
		retry(t, func() kafka.ErrorCode {
			resp = alice.call(heartbeat).(*kmsg.ConsumerGroupHeartbeatResponse)
			return kafka.ErrorCode(resp.ErrorCode)
		})
		if resp.Assignment != nil && len(resp.Assignment.Topics) > 0 {
			if len(resp.Assignment.Topics) != 1 || resp.Assignment.Topics[0].TopicID != visible {
				t.Errorf("assigned: %+v", resp.Assignment.Topics)
			}
			return
		}
		heartbeat.MemberEpoch = resp.MemberEpoch
		heartbeat.SubscribedTopicRegex, heartbeat.Topics, heartbeat.RebalanceTimeoutMillis = nil, nil, -1
		time.Sleep(10 * time.Millisecond)
	}
}

func TestAuthorizedOperationsFollowACLs(t *testing.T) {
	admin, alice := startAuthorized(t)
	admin.createTopic("t", 1)
	metadata, cluster := kmsg.NewPtrMetadataRequest(), kmsg.NewPtrDescribeClusterRequest()
	metadata.Version, metadata.IncludeTopicAuthorizedOperations, metadata.IncludeClusterAuthorizedOperations = 8, true, true
	cluster.IncludeClusterAuthorizedOperations = true
	for _, c := range []struct {
		client         *peer
		acls           grants
		topic, cluster int32
	}{
		{admin, nil, 3576, 8096},
		{alice, grants{"Read Topic", "Alter Cluster"}, 1<<3 | 1<<8, 1<<7 | 1<<8},
		{alice, grants{"Read Topic", "Create Cluster"}, 1<<3 | 1<<8, 0}, // the client may not describe the cluster
	} {
		setACLs(t, admin, c.acls)
		m := c.client.call(metadata).(*kmsg.MetadataResponse)
		if got := m.Topics[0].AuthorizedOperations; got != c.topic || m.AuthorizedOperations != c.cluster {
			t.Errorf("Metadata with %q: topic %d, cluster %d", c.acls, got, m.AuthorizedOperations)
		}
		if got := c.client.call(cluster).(*kmsg.DescribeClusterResponse).ClusterAuthorizedOperations; got != c.cluster {
			t.Errorf("DescribeCluster with %q: %d", c.acls, got)
		}
	}
}

func dial(t *testing.T, address net.Addr) *peer {
	t.Helper()
	c, err := net.Dial("tcp", address.String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(3 * time.Minute))
	return &peer{t: t, conn: c}
}

// logIn creates a user and logs client in as that user.
func logIn(t *testing.T, admin, client *peer, user string) {
	t.Helper()
	create := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	password, err := pbkdf2.Key(sha256.New, "secret", []byte("salt"), 4096, sha256.Size)
	if err != nil {
		t.Fatal(err)
	}
	create.Upsertions = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{Name: user, Mechanism: 1, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: password}}
	want(t, "AlterUserScramCredentials", admin.call(create).(*kmsg.AlterUserSCRAMCredentialsResponse).Results[0].ErrorCode, kafka.None)
	handshake := kmsg.NewPtrSASLHandshakeRequest()
	handshake.Version, handshake.Mechanism = 1, "PLAIN"
	want(t, "SaslHandshake", client.call(handshake).(*kmsg.SASLHandshakeResponse).ErrorCode, kafka.None)
	authenticate := kmsg.NewPtrSASLAuthenticateRequest()
	authenticate.Version, authenticate.SASLAuthBytes = 2, []byte("\x00"+user+"\x00secret")
	want(t, "SaslAuthenticate", client.call(authenticate).(*kmsg.SASLAuthenticateResponse).ErrorCode, kafka.None)
}

// retry repeats a request until the coordinator is ready.
func retry(t *testing.T, try func() kafka.ErrorCode) {
	t.Helper()
	for {
		switch code := try(); code {
		case kafka.None:
			return
		case kafka.CoordinatorNotAvailable, kafka.CoordinatorLoadInProgress, kafka.NotCoordinator:
			time.Sleep(10 * time.Millisecond)
		default:
			t.Fatal(code)
		}
	}
}

// TestRefusedRequestsDoNotChangeTransactions sends requests with another client's transactional id. None of them may
// begin a transaction, because that transaction would time out, and the other client would get an error.
func TestRefusedRequestsDoNotChangeTransactions(t *testing.T) {
	admin, alice := startAuthorized(t)
	topic := admin.createTopic("t", 1)
	setACLs(t, admin, grants{"Read Group", "Read Topic", "Write Topic"})
	init, describe := kmsg.NewPtrInitProducerIDRequest(), kmsg.NewPtrDescribeTransactionsRequest()
	init.TransactionalID, init.TransactionTimeoutMillis, describe.TransactionalIDs = kmsg.StringPtr("x"), 60_000, []string{"x"}
	for key, kind := range map[string]int8{"g": 0, "x": 1} {
		find := kmsg.NewPtrFindCoordinatorRequest()
		find.Version = 3
		findCoordinator(find, kind, key)
		retry(t, func() kafka.ErrorCode {
			return kafka.ErrorCode(admin.call(find).(*kmsg.FindCoordinatorResponse).ErrorCode)
		})
	}
	var producer *kmsg.InitProducerIDResponse
	retry(t, func() kafka.ErrorCode {
		producer = admin.call(init).(*kmsg.InitProducerIDResponse)
		return kafka.ErrorCode(producer.ErrorCode)
	})
	add, commit, offsets := kmsg.NewPtrAddPartitionsToTxnRequest(), kmsg.NewPtrTxnOffsetCommitRequest(), kmsg.NewPtrOffsetFetchRequest()
	add.Version, add.TransactionalID, add.ProducerID, add.ProducerEpoch = 3, "x", producer.ProducerID, producer.ProducerEpoch
	offsets.Version, offsets.Group = 7, "g"
	retry(t, func() kafka.ErrorCode { // the group coordinator may still be starting
		return kafka.ErrorCode(admin.call(offsets).(*kmsg.OffsetFetchResponse).ErrorCode)
	})
	commit.Version = 5
	fill(reflect.ValueOf(commit).Elem(), topic)
	commit.ProducerID, commit.ProducerEpoch = producer.ProducerID, producer.ProducerEpoch
	for _, req := range []kmsg.Request{add, commit} {
		alice.call(req)
		if state := admin.call(describe).(*kmsg.DescribeTransactionsResponse).TransactionStates[0].State; state != "Empty" {
			t.Errorf("after %T, the transaction is %s", req, state)
		}
	}
}

// TestAuditTopicCannotBeDeleted checks that permission on all topics is not enough to delete the audit topic.
func TestAuditTopicCannotBeDeleted(t *testing.T) {
	admin, alice := startAuthorized(t)
	admin.createTopic("t", 1)
	create, topic := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "audit", 1, 1
	create.Version, create.TimeoutMillis, create.Topics = 7, 5000, append(create.Topics, topic)
	if code := kafka.ErrorCode(admin.call(create).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode); code != kafka.None && code != kafka.TopicAlreadyExists {
		t.Fatal(code) // TOPIC_ALREADY_EXISTS is fine: the node may have created the audit topic itself
	}
	setACLs(t, admin, grants{"All Cluster", "All Topic"})
	for name, code := range map[string]kafka.ErrorCode{"audit": kafka.TopicAuthorizationFailed, "t": kafka.None} {
		remove := kmsg.NewPtrDeleteTopicsRequest()
		remove.Version, remove.TopicNames = 1, []string{name}
		want(t, name, alice.call(remove).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode, code)
	}
}

// TestPlaceholdersInConfigsAreText sends configs with a placeholder. In Kafka, clients without any permission could use
// placeholders to read a broker's files (CVE-2026-112375).
func TestPlaceholdersInConfigsAreText(t *testing.T) {
	const placeholder = "${file:/etc/passwd:root}"
	_, alice := startAuthorized(t)
	want(t, "a client without permission", alice.alter(4, "", "log.retention.ms", 0, placeholder), kafka.ClusterAuthorizationFailed)
	p := connect(t, gregortest.Start(t))
	for key, value := range map[string]string{"config.providers": "file", "config.providers.file.class": "org.apache.kafka.common.config.provider.FileConfigProvider",
		"listener.name.external.ssl.keystore.location": placeholder} {
		want(t, key, p.alter(4, "0", key, 0, value), kafka.None)
	}
	for key, c := range p.describe(4, "0", "listener.name.external.ssl.keystore.location") {
		if *c.Value != placeholder {
			t.Errorf("%s=%s", key, *c.Value)
		}
	}
}

// TestTransactionalRecordsNeedPermission sends transactional records without permission on the transactional id. In
// Kafka, a request that omitted the id used to bypass the check (CVE-2018-17196).
func TestTransactionalRecordsNeedPermission(t *testing.T) {
	admin, alice := startAuthorized(t)
	topic := admin.createTopic("t", 1)
	setACLs(t, admin, grants{"Write Topic"})
	options := record.DefaultBatchOptions()
	options.Transactional, options.Producer, options.Sequence = true, kafka.Producer{ID: 1}, 0
	for _, id := range []*string{nil, kmsg.StringPtr("x")} {
		produce := kmsg.NewPtrProduceRequest()
		produce.SetVersion(11)
		fill(reflect.ValueOf(produce).Elem(), topic)
		produce.Acks, produce.TransactionID = -1, id
		produce.Topics[0].Partitions[0].Records = batchOf(options, "v")
		code := alice.call(produce).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
		want(t, "Produce", code, kafka.TransactionalIDAuthorizationFailed)
	}
}
