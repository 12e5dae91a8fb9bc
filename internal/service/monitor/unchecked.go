package monitor

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// This file records what a snapshot lacks. Requests go through ask, and error codes through
// accepts, so that no failure looks like an empty answer.

// miss notes that the snapshot lacks a part.
func (c *collection) miss(part diagnose.Part, why string) {
	c.missing.Lock()
	defer c.missing.Unlock()
	c.NotChecked.Add(part, why)
}

// ask sends a request to one broker. If that fails, it notes the part as missing, and returns nil.
func ask[Response kmsg.Response](ctx context.Context, c *collection, part diagnose.Part, node int32, r kmsg.Request) Response {
	var none Response
	if err := ctx.Err(); err != nil { // an earlier request has used up the time, so this node is not to blame
		c.miss(part, admin.Reason(err))
		return none
	}
	answer, err := c.client.Broker(int(node)).RetriableRequest(ctx, r)
	if err != nil {
		c.miss(part, admin.NodeReason(node, err))
		return none
	}
	return answer.(Response)
}

// accepts reports whether an error code is 0. Otherwise it notes the part as missing, unless the code says that the
// subject has been deleted since it was listed.
func (c *collection) accepts(part diagnose.Part, node int32, code int16) bool {
	switch err := kerr.ErrorForCode(code); err {
	case nil:
		return true
	case kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.GroupIDNotFound, kerr.TransactionalIDNotFound:
	default:
		if part == diagnose.PartConfigs {
			c.miss(part, admin.ConfigsReason(err))
		} else {
			c.miss(part, admin.NodeReason(node, err))
		}
	}
	return false
}

// orPrevious returns the result of calling read. If that fails, it notes the part as missing, and returns previous.
func orPrevious[T any](ctx context.Context, c *collection, part diagnose.Part, read func(context.Context) ([]T, error),
	previous []T) []T {
	if read == nil {
		return nil
	}
	answer, err := read(ctx)
	if err != nil {
		c.miss(part, admin.Reason(err))
		return previous
	}
	return answer
}

// checkCoordinators notes a part as missing if the topic of its coordinators lacks a leader. No broker reports that.
func (c *collection) checkCoordinators(ctx context.Context, part diagnose.Part, topic string) {
	if t := c.Topic(topic); t != nil {
		if slices.ContainsFunc(t.Partitions, func(p diagnose.Partition) bool { return p.Leader < 0 }) {
			c.miss(part, admin.NoCoordinator)
		}
	} else if slices.ContainsFunc(c.Nodes, func(n diagnose.Node) bool { return !n.Up() }) { // the topic may be hidden
		missing, _ := c.brokers.MissingCoordinators(ctx, part)
		for _, u := range missing {
			c.miss(part, u.Why)
		}
	}
}

// checkCertificates notes the nodes of Gregor that have not said when their certificates expire.
func (c *collection) checkCertificates() {
	for _, b := range c.Brokers {
		if b.HasHealth && b.Health.Certificates == nil && c.Usage[b.ID] == nil {
			c.miss(diagnose.PartCertificates, "nodes with an older version do not report them")
		}
	}
}

// checkUnlisted finds out whether a topic with logs is missing from the metadata because the user may not describe it.
// It may also be new, or just deleted. The answer is remembered, because each denial is audited.
func (c *collection) checkUnlisted(ctx context.Context) {
	if c.unlisted == "" {
		return
	}
	if c.unlisted != c.hiddenTopic {
		if _, err := c.brokers.FreshTopics(ctx, c.unlisted); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			return
		}
	}
	c.hiddenTopic, c.Partial = c.unlisted, true
	c.miss(diagnose.PartTopics, HiddenTopics)
}

// HiddenTopics is the reason for diagnose.PartTopics.
const HiddenTopics = "you may not describe every topic"
