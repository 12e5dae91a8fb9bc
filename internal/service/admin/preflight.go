package admin

// This file has the checks that tell whether the cluster would accept a change, without making it.

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// CheckAddPartitions returns the error that AddPartitions would return.
func (c *Client) CheckAddPartitions(ctx context.Context, topic string, total int) error {
	answers, err := c.admin.ValidateUpdatePartitions(ctx, total, topic)
	if err != nil {
		return err
	}
	return Explain(answers[topic].Err, answers[topic].ErrMessage)
}

// CheckClusterOperation returns an error unless the client may perform an operation on the cluster.
func (c *Client) CheckClusterOperation(ctx context.Context, o auth.Operation) error {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeClusterAuthorizedOperations = true
	response, err := request.RequestWith(ctx, c.kafka)
	if err != nil {
		return err
	}
	if response.ErrorCode == 0 && response.ClusterAuthorizedOperations&(1<<o) == 0 {
		return withCode(kerr.ClusterAuthorizationFailed, "this needs the permission %v on the cluster", o)
	}
	return codeError(response.ErrorCode, response.ErrorMessage)
}

// CheckDeleteTopic returns an error unless the client may delete a topic.
func (c *Client) CheckDeleteTopic(ctx context.Context, topic string) error {
	answers, err := c.topicOperations(ctx, []string{topic})
	for _, t := range answers {
		if t.AuthorizedOperations&(1<<auth.Delete) == 0 {
			return withCode(kerr.TopicAuthorizationFailed, "this needs the permission Delete on the topic")
		}
	}
	return err
}

// CheckSeesAllTopics returns an error unless the client may describe every topic. Brokers leave the other topics out of
// their lists without a sign. The check therefore asks for each name that an ACL mentions, and for one that none does.
func (c *Client) CheckSeesAllTopics(ctx context.Context) error {
	acls, err := c.Access.ACLs(ctx, auth.Topic)
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil
	} else if err != nil {
		return fmt.Errorf("cannot tell whether ACLs hide some from this user: %w", err)
	}
	names := []string{"-any-other-topic"}
	for _, a := range acls {
		if a.Pattern == auth.Prefixed {
			a.Name += "-"
		}
		if kafka.CheckTopicName(a.Name) == nil {
			names = append(names, a.Name)
		}
	}
	slices.Sort(names)
	answers, err := c.topicOperations(ctx, slices.Compact(names))
	for _, t := range answers {
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			return errors.New("some may be hidden, because this user may not describe all topics")
		}
	}
	return err
}

func (c *Client) topicOperations(ctx context.Context, names []string) ([]kmsg.MetadataResponseTopic, error) {
	request := kmsg.NewPtrMetadataRequest()
	request.AllowAutoTopicCreation = false
	request.IncludeTopicAuthorizedOperations = true
	for _, name := range names {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	response, err := request.RequestWith(ctx, c.kafka)
	if err != nil {
		return nil, err
	}
	return response.Topics, nil
}
