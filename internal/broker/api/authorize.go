package api

import (
	"fmt"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/sharestate"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// With an authorizer, clients may do only what the ACLs allow. If an API requires a single cluster operation, its row
// in table.go names that operation, and row.serve checks it before the handler runs. All other handlers call
// request.may for each resource. Without an authorizer, everything is allowed.

// may reports whether the client may perform an operation on a resource. If no ACL allows the operation, it also counts
// a refusal and records it in the audit log, even if the operation goes ahead because authorizer.mode is "observe".
func (s *session) may(o auth.Operation, resource auth.ResourceType, name string) bool {
	return s.allowed(o, resource, name) || s.refuse(o, resource, name)
}

// allowed reports whether the ACLs allow the client to perform an operation on a resource.
func (s *session) allowed(o auth.Operation, resource auth.ResourceType, name string) bool {
	return s.api.Authorizer == nil || s.api.Authorizer().Authorize(s.identity(), o, resource, name)
}

// sees is like may, but does not count refusals. Handlers use it to filter lists, and when the client needs only one of
// several permissions.
func (r *request) sees(o auth.Operation, resource auth.ResourceType, name string) bool {
	return r.session.allowed(o, resource, name) || r.session.api.observes()
}

// seesByCluster is like sees, for creating or deleting a topic with that permission on the cluster.
func (r *request) seesByCluster(o auth.Operation, topic string) bool {
	a := r.session.api
	return a.Authorizer == nil || a.Authorizer().AuthorizeByCluster(r.session.identity(), o, topic) || a.observes()
}

// owns reports whether wildcards do not cover a resource, because it holds Gregor's own state.
func (a *API) owns(resource auth.ResourceType, name string) bool {
	return a.Authorizer != nil && a.Authorizer().Owns(resource, name)
}

func (s *session) identity() auth.Client {
	return auth.Client{Principal: s.principal, Address: s.address, Groups: s.caller().Groups}
}

// mayActAsNode reports whether the client may use the inter-node APIs. Without an authorizer, those APIs are open on
// unauthenticated listeners, where nodes cannot prove their identity. A node that has logged in with an invitation also
// passes this check, but it can only join the cluster, because invitedSession refuses all its other requests.
func (s *session) mayActAsNode() bool {
	if s.api.Authorizer == nil && !s.peer.TLS && s.peer.User == "" {
		return true
	}
	return s.principal.Type == auth.NodeType || s.principal.Type == auth.InvitationType ||
		s.api.Authorizer != nil && s.allowed(auth.ClusterAction, auth.Cluster, auth.ClusterName)
}

// MayUse reports whether a client of another protocol, such as HTTP, may perform an operation on a resource. If quiet
// is true, refusals are not counted, which is useful when filtering a list.
func (a *API) MayUse(peer server.Peer, o auth.Operation, resource auth.ResourceType, name string, quiet bool) bool {
	s := session{api: a}
	s.identify(peer)
	if peer.Type == auth.InvitationType {
		return false
	} else if quiet {
		return s.allowed(o, resource, name) || a.observes()
	}
	return s.may(o, resource, name)
}

// MayUseCluster calls MayUse with the cluster as the resource.
func (a *API) MayUseCluster(peer server.Peer, o auth.Operation) bool {
	return a.MayUse(peer, o, auth.Cluster, auth.ClusterName, false)
}

// GroupDenial explains why the groups of a client of another protocol keep it from an operation, or returns "".
func (a *API) GroupDenial(peer server.Peer, o auth.Operation, resource auth.ResourceType, name string) string {
	s := session{api: a}
	s.identify(peer)
	return s.groupDenial(o, resource, name)
}

func (s *session) groupDenial(o auth.Operation, resource auth.ResourceType, name string) string {
	if s.api.Authorizer == nil {
		return ""
	}
	return s.api.Authorizer().GroupDenial(s.identity(), o, resource, name)
}

func (r *request) may(o auth.Operation, resource auth.ResourceType, name string) bool {
	return r.session.may(o, resource, name)
}

// maxUsedTopics limits the size of mayUse's per-connection cache.
const maxUsedTopics = 1024

// mayUse is like may, but only for topics. id is the topic id, or zero if there is none. The decision is cached until
// the ACLs change, because clients name the same topics in every produce or fetch request. The cache is not guarded by
// a lock, so only Produce and Fetch may call mayUse, and only while the request is being dispatched.
func (s *session) mayUse(o auth.Operation, name string, id kafka.TopicID) bool {
	if s.api.Authorizer == nil {
		return true
	}
	a := s.api.Authorizer()
	version := a.Version() // read first, so that a cached decision is never older than its version
	if operations, known := s.topics[id]; known && s.aclVersion == version {
		return operations&(1<<o) != 0 || s.refuse(o, auth.Topic, name)
	}
	operations := a.AuthorizedOperations(s.identity(), auth.Topic, name)
	if !id.IsZero() {
		if s.topics == nil || s.aclVersion != version || len(s.topics) >= maxUsedTopics {
			s.topics, s.aclVersion = map[kafka.TopicID]int32{}, version
		}
		s.topics[id] = operations
	}
	return operations&(1<<o) != 0 || s.refuse(o, auth.Topic, name)
}

// MayRead implements replica.Access.
func (s *session) MayRead(topic string, id kafka.TopicID) bool { return s.mayUse(auth.Read, topic, id) }

// mayUseCluster reports whether the client may perform an operation on the cluster.
func (r *request) mayUseCluster(o auth.Operation) bool {
	return r.may(o, auth.Cluster, auth.ClusterName)
}

// serve handles a request if the client may perform the cluster operation that the API requires, and refuses the
// request otherwise. For inter-node APIs, session.Request has already made this check. A tagged command has its own
// permissions and audit entry.
func (row *row) serve(a *API, r *request) {
	if r.serveCommand() {
		return
	}
	if a.Audit != nil && (row.controller || row.changes || row.changesIf != nil && row.changesIf(r)) {
		r = r.withAudit()
	}
	if row.cluster == 0 || row.callers == nodes || !r.refused(row.cluster, auth.Cluster, auth.ClusterName) {
		row.handle(a, r)
	}
}

// refused checks whether the client may perform an operation on a resource. If not, it replies with a top-level error
// and returns true.
func (r *request) refused(o auth.Operation, resource auth.ResourceType, name string) bool {
	if r.may(o, resource, name) {
		return false
	}
	r.reply(refusal(r.body, notAuthorized[resource]))
	return true
}

// notAuthorized maps each resource type to its authorization error.
var notAuthorized = map[auth.ResourceType]kafka.ErrorCode{
	auth.Topic: kafka.TopicAuthorizationFailed, auth.Group: kafka.GroupAuthorizationFailed, auth.Cluster: kafka.ClusterAuthorizationFailed,
	auth.TransactionalID: kafka.TransactionalIDAuthorizationFailed,
}

// permitted returns the elements of a list that the client may use, and calls refuse for each remaining element.
func permitted[T any](a *API, all []T, may func(*T) bool, refuse func(*T)) []T {
	if a.Authorizer == nil || all == nil {
		return all
	}
	kept := make([]T, 0, len(all))
	for i := range all {
		if may(&all[i]) {
			kept = append(kept, all[i])
		} else {
			refuse(&all[i])
		}
	}
	return kept
}

// repeats returns a function that reports whether an element of the list has the same key as another element. Handlers
// pass such elements to the controller without checking permissions, because the controller rejects duplicates anyway.
func repeats[T any, K comparable](a *API, all []T, key func(*T) K) func(*T) bool {
	times := map[K]int{}
	if a.Authorizer != nil {
		for i := range all {
			times[key(&all[i])]++
		}
	}
	return func(t *T) bool { return times[key(t)] > 1 }
}

// checkTopic returns an error if the client may not perform an operation on a topic. byID reports whether the request
// identifies topics by id.
func (r *request) checkTopic(o auth.Operation, byID bool, name string, id kafka.TopicID) kafka.ErrorCode {
	if byID {
		topic := r.session.api.Image().TopicByID(id)
		if topic == nil {
			return kafka.UnknownTopicID
		}
		name = topic.Name
	}
	if !r.may(o, auth.Topic, name) {
		return kafka.TopicAuthorizationFailed
	}
	return kafka.None
}

// partition returns this node's replica of a partition, or an error code if there is no such replica or the client may
// not perform the operation.
func (r *request) partition(o auth.Operation, topic string, number int32) (*replica.Partition, kafka.ErrorCode) {
	if !r.may(o, auth.Topic, topic) {
		return nil, kafka.TopicAuthorizationFailed
	}
	return r.session.api.partition(topic, number)
}

// authorizedOperations returns the operations that the client may perform on a resource, as a bit field (KIP-430).
func (r *request) authorizedOperations(resource auth.ResourceType, name string) int32 {
	if r.session.api.Authorizer == nil || r.session.api.observes() {
		return auth.AllOperationsOn(resource)
	}
	return r.session.api.Authorizer().AuthorizedOperations(r.session.identity(), resource, name)
}

// clusterOperations returns the operations that the client may perform on the cluster, or 0 if the client may not
// describe the cluster.
func (r *request) clusterOperations() int32 {
	if !r.sees(auth.Describe, auth.Cluster, auth.ClusterName) {
		return 0
	}
	return r.authorizedOperations(auth.Cluster, auth.ClusterName)
}

// refusal returns a response that fails the whole request, with the error in the same fields that Kafka uses.
func refusal(body kmsg.Request, code kafka.ErrorCode) kmsg.Response {
	if resp := sharestate.Refusal(body, code); resp != nil {
		return resp
	}
	resp, text := body.ResponseKind(), message(fmt.Sprintf("the client is not authorized to send %s requests", wire.Name(body.Key())))
	switch req := body.(type) {
	case *kmsg.CreateACLsRequest:
		result := kmsg.CreateACLsResponseResult{ErrorCode: code.Code(), ErrorMessage: text}
		resp.(*kmsg.CreateACLsResponse).Results = repeat(result, len(req.Creations))
		return resp
	case *kmsg.DeleteACLsRequest:
		result := kmsg.DeleteACLsResponseResult{ErrorCode: code.Code(), ErrorMessage: text}
		resp.(*kmsg.DeleteACLsResponse).Results = repeat(result, len(req.Filters))
		return resp
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		refuseUsers(req, resp.(*kmsg.AlterUserSCRAMCredentialsResponse), code, text)
		return resp
	case *kmsg.AlterClientQuotasRequest:
		return controller.QuotaResults(req, func(_ int, c *int16, t **string) { *c, *t = code.Code(), text })
	case *kmsg.AlterReplicaLogDirsRequest:
		refused, _ := moveResults(req, code)
		return refused
	case *kmsg.ElectLeadersRequest:
		refuseElections(req, resp.(*kmsg.ElectLeadersResponse), code, text)
	case *kmsg.AlterPartitionAssignmentsRequest:
		refuseReassignments(req, resp.(*kmsg.AlterPartitionAssignmentsResponse), code, text)
	}
	fields := reflect.ValueOf(resp).Elem()
	fields.FieldByName("ErrorCode").SetInt(int64(code))
	if f := fields.FieldByName("ErrorMessage"); f.IsValid() {
		f.Set(reflect.ValueOf(text))
	}
	return resp
}

func repeat[T any](value T, n int) []T {
	all := make([]T, n)
	for i := range all {
		all[i] = value
	}
	return all
}

func refuseUsers(req *kmsg.AlterUserSCRAMCredentialsRequest, resp *kmsg.AlterUserSCRAMCredentialsResponse, code kafka.ErrorCode, text *string) {
	add := func(user string) {
		resp.Results = append(resp.Results, kmsg.AlterUserSCRAMCredentialsResponseResult{User: user, ErrorCode: code.Code(), ErrorMessage: text})
	}
	for _, d := range req.Deletions {
		add(d.Name)
	}
	for _, u := range req.Upsertions {
		add(u.Name)
	}
	resp.Results = distinct(resp.Results, func(r *kmsg.AlterUserSCRAMCredentialsResponseResult) string { return r.User })
}

func refuseElections(req *kmsg.ElectLeadersRequest, resp *kmsg.ElectLeadersResponse, code kafka.ErrorCode, text *string) {
	for _, t := range req.Topics {
		topic := kmsg.ElectLeadersResponseTopic{Topic: t.Topic}
		for _, number := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.ElectLeadersResponseTopicPartition{Partition: number, ErrorCode: code.Code(), ErrorMessage: text})
		}
		resp.Topics = append(resp.Topics, topic)
	}
}

func refuseReassignments(req *kmsg.AlterPartitionAssignmentsRequest, resp *kmsg.AlterPartitionAssignmentsResponse, code kafka.ErrorCode, text *string) {
	for _, t := range req.Topics {
		topic := kmsg.AlterPartitionAssignmentsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.AlterPartitionAssignmentsResponseTopicPartition{Partition: p.Partition, ErrorCode: code.Code(), ErrorMessage: text})
		}
		resp.Topics = append(resp.Topics, topic)
	}
}
