package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

// PrepareDeadLetters is called after the configs of a topic or group have changed. If the changes turn on dead
// letters, it creates their topic unless that exists. It returns an error that says what is left to do if the topic
// cannot take dead letters. It never changes an existing topic, which may belong to another application.
func (c *Client) PrepareDeadLetters(ctx context.Context, of Resource, changes []ConfigChange) error {
	name := deadLetterTopic(of, changes)
	if name == "" {
		return nil
	}
	configs := map[string]*string{config.AcceptsDeadLetters: new("true")}
	if of.kind == kmsg.ConfigResourceTypeGroupConfig {
		if prefix := c.deadLetterPrefix(ctx); !strings.HasPrefix(name, prefix) {
			return fmt.Errorf("topic %q cannot take dead letters: its name must start with %q (%s)",
				name, prefix, config.DeadLetterPrefix)
		}
		configs["message.timestamp.type"] = new("CreateTime") // as in a topic that a broker creates for a group
	}
	if exists, err := c.checkDeadLetterTopic(ctx, name); exists {
		return err
	}
	_, err := c.CreateTopic(ctx, NewTopic{Name: name, Partitions: -1, Replication: -1, Configs: configs})
	if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
		return nil
	}
	return fmt.Errorf("the dead letter topic may be missing: %w; create it with: gregor topic create %s -c %s=true",
		err, name, config.AcceptsDeadLetters)
}

// DeadLetterObstacle returns the reason why a topic that is set to turn invalid records into dead letters rejects them
// instead. It returns nil if there is no such reason, or if the client may not read the configs. The broker gives the
// same reason in its response, but the Go client does not pass that on.
func (c *Client) DeadLetterObstacle(ctx context.Context, topic string) error {
	if value, _ := c.configValue(ctx, TopicResource(topic), config.OnInvalidRecord); value != config.DeadLetter {
		return nil
	}
	_, err := c.checkDeadLetterTopic(ctx, topic+config.DeadLetterSuffix)
	return err
}

// deadLetterTopic returns the dead letter topic that the changes ask for, or "".
func deadLetterTopic(of Resource, changes []ConfigChange) string {
	for _, change := range changes {
		if change.Value == nil {
			continue
		}
		switch value := strings.TrimSpace(*change.Value); {
		case of.kind == kmsg.ConfigResourceTypeTopic && change.Key == config.OnInvalidRecord && value == config.DeadLetter:
			return of.name + config.DeadLetterSuffix
		case of.kind == kmsg.ConfigResourceTypeGroupConfig && change.Key == config.DeadLetterTopic:
			return value
		}
	}
	return ""
}

// checkDeadLetterTopic reports whether a topic is known to exist, and returns an error if it refuses dead letters.
func (c *Client) checkDeadLetterTopic(ctx context.Context, name string) (exists bool, err error) {
	value, exists := c.configValue(ctx, TopicResource(name), config.AcceptsDeadLetters)
	if exists && value != "true" {
		err = fmt.Errorf("topic %q does not accept dead letters; allow them with: gregor topic alter %[1]s -c %s=true",
			name, config.AcceptsDeadLetters)
	}
	return exists, err
}

// deadLetterPrefix returns the prefix that the brokers require, or "" if the client cannot read it.
func (c *Client) deadLetterPrefix(ctx context.Context) string {
	broker, err := c.AnyBroker(ctx)
	if err != nil {
		return ""
	}
	prefix, _ := c.configValue(ctx, broker, config.DeadLetterPrefix)
	return prefix
}

// configValue returns the value of one config. ok is false if the resource's configs cannot be read.
func (c *Client) configValue(ctx context.Context, of Resource, key string) (value string, ok bool) {
	configs, err := c.Configs(ctx, of)
	for _, one := range configs {
		if one.Key == key && one.Value != nil {
			value = *one.Value
		}
	}
	return value, err == nil
}
