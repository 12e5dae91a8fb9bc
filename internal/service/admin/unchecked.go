package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// This file finds out what an answer leaves out, and why.

// Reason says why a request has failed, in the words of a diagnose.Unchecked.
func Reason(err error) string {
	switch {
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return diagnose.NeedsDescribe
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return "you lack a permission on a topic"
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		return "you may not describe every group"
	case errors.Is(err, context.DeadlineExceeded):
		return "no answer in time"
	}
	return Explain(err, "").Error()
}

// ConfigsReason is like Reason, for a request for the configs of topics.
func ConfigsReason(err error) string {
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return "that needs the permission DescribeConfigs on each topic"
	}
	return Reason(err)
}

// NodeReason is like Reason, for a request to one node. It names the node, unless all nodes would deny the request.
func NodeReason(node int32, err error) string {
	for _, denial := range []error{kerr.ClusterAuthorizationFailed, kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed} {
		if errors.Is(err, denial) {
			return Reason(err)
		}
	}
	return fmt.Sprintf("node %d: %s", node, Reason(err))
}

// Examined reports whether the broker has answered the request for its disks and its health.
func (b Broker) Examined() bool { return b.State == Serving && b.refusal == nil }

// refused notes a part as missing for each probed broker that has answered with an error.
func refused(part diagnose.Part, brokers []Broker) (missing diagnose.NotChecked) {
	for _, b := range brokers {
		if b.refusal != nil {
			missing.Add(part, NodeReason(b.ID, b.refusal))
		}
	}
	return missing
}

// unexamined is like refused, but also covers the brokers that are down or do not answer.
func unexamined(part diagnose.Part, brokers []Broker) diagnose.NotChecked {
	missing := refused(part, brokers)
	fenced := idsInState(brokers, Fenced)
	isWitness := func(b Broker) bool { return b.Health.Agreement.HearsFenced(fenced...) }
	if slices.ContainsFunc(brokers, isWitness) {
		missing.Add(part, diagnose.NodesAreOutOfService(fenced))
	} else if len(fenced) > 0 {
		missing.Add(part, diagnose.NodesAreDown(fenced))
	}
	if silent := idsInState(brokers, Unreachable); len(silent) > 0 {
		missing.Add(part, diagnose.NodesDoNotAnswer(silent))
	}
	return missing
}

func idsInState(brokers []Broker, state BrokerState) (ids []int32) {
	for _, b := range brokers {
		if b.State == state {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// supports reports whether the brokers know a request. In doubt, it returns true.
func supports(ctx context.Context, broker kmsg.Requestor, key kmsg.Key) bool {
	response, err := apiVersions(ctx, broker)
	isKey := func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == key.Int16() }
	return err != nil || slices.ContainsFunc(response.ApiKeys, isKey)
}

// Administers reports whether the user is known to have the permission to alter the cluster. Brokers leave out what a
// user may not see without saying so, and an empty list means little for other users. The question causes no denial.
func (c *Client) Administers(ctx context.Context) bool {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeClusterAuthorizedOperations = true
	response, err := request.RequestWith(ctx, c.kafka)
	return err == nil && response.ClusterAuthorizedOperations&(1<<kmsg.ACLOperationAlter) != 0
}

// coordinatorTopics are the topics whose leaders coordinate a part.
var coordinatorTopics = map[diagnose.Part]string{
	diagnose.PartGroups:       kafka.GroupMetadataTopic,
	diagnose.PartTransactions: kafka.TransactionStateTopic,
}

// NoCoordinator is the reason for the groups or transactions in a partition without a leader.
const NoCoordinator = "some have no coordinator, because a node or its disk is down"

// MissingCoordinators says why the running brokers may not list all groups or transactions. They do not report that
// themselves. certain is false if the user may not see whether other nodes have taken over from one that is down.
func (c *Client) MissingCoordinators(ctx context.Context, part diagnose.Part) (missing diagnose.NotChecked, certain bool) {
	cluster, err := c.Nodes.brokers(ctx)
	if err != nil {
		missing.Add(part, Reason(err))
		return missing, false
	}
	down := idsInState(cluster.Brokers, Fenced)
	if len(down) == 0 {
		return nil, false
	}
	topics, err := c.FreshTopics(ctx, coordinatorTopics[part])
	switch {
	case errors.As(err, new(*NotFoundError)):
	case err != nil:
		missing.Add(part, diagnose.NodesAreDown(down)+", so some may have no coordinator")
	case slices.ContainsFunc(topics[0].Partitions, Partition.Leaderless):
		missing.Add(part, NoCoordinator)
		certain = true
	}
	return missing, certain
}

// checkCoordinators returns an error that matches ErrIncomplete if some groups or transactions have no coordinator.
func (c *Client) checkCoordinators(ctx context.Context, part diagnose.Part) error {
	if _, certain := c.MissingCoordinators(ctx, part); certain {
		return withCode(ErrIncomplete, "some %s have no coordinator, because a node is down", part)
	}
	return nil
}
