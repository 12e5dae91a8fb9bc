package redrive

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// letterTopics returns the name of the topic for a group's new dead letters, and the existing topics that can have some. A
// group that names a topic can have letters in its own as well: older ones, and those that the named topic has rejected.
func letterTopics(ctx context.Context, brokers *admin.Client, group string) (current string, existing []admin.Topic, _ error) {
	configs, err := brokers.Configs(ctx, admin.GroupResource(group))
	if err != nil {
		return "", nil, err
	}
	names := []string{kafka.OwnLetterTopic(group)}
	for _, c := range configs {
		if c.Key == config.DeadLetterTopic && c.Value != nil && *c.Value != "" && *c.Value != names[0] {
			names = []string{*c.Value, names[0]}
		}
	}
	for _, name := range names {
		found, err := brokers.FreshTopics(ctx, name)
		_, isMissing := errors.AsType[*admin.NotFoundError](err)
		switch {
		case err == nil:
			existing = append(existing, found[0])
		case isMissing:
		case name != names[0] && errors.Is(err, kerr.TopicAuthorizationFailed): // brokers say so even if it does not exist
		default:
			return "", nil, err
		}
	}
	return names[0], existing, nil
}

// explainConfigsDenial adds the missing permission and its remedy to a refusal to describe a group's configs.
func explainConfigsDenial(ctx context.Context, brokers *admin.Client, group string, denial error) error {
	user := "USER"
	if caller, err := brokers.Access.WhoAmI(ctx); err == nil {
		user = admin.UserMember(caller.User)
	}
	return fmt.Errorf("%w: finding the dead letters needs the permission DescribeConfigs on group %q; ask an admin to run: %s",
		denial, group, diagnose.CommandFor("user allow", user, "--right", "describe-configs=group:"+group))
}
