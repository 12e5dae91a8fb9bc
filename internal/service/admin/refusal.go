package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// TimedRules says what a topic with timed delivery requires of records.
const TimedRules = "deliver-at and expires-at must be in Unix milliseconds or RFC 3339, " +
	"and deliver-at must be before expires-at and within timed.delivery.max.delay.ms"

// ExplainRefusal adds the reason to a producer's error if one of the topics takes no writes or has a key index, because
// the client library drops the broker's message. It names the link if the user may describe the cluster.
// It returns other errors as they are.
func (c *Client) ExplainRefusal(ctx context.Context, err error, topics ...string) error {
	if !errors.Is(err, kerr.PolicyViolation) && !errors.Is(err, kerr.InvalidRecord) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	if errors.Is(err, kerr.InvalidRecord) {
		if slices.ContainsFunc(topics, func(topic string) bool { return c.RecordRules(ctx, topic).Indexed }) {
			return Explain(err, "a record was rejected: "+KeyIndexRules)
		}
		if slices.ContainsFunc(topics, func(topic string) bool { return c.RecordRules(ctx, topic).Timed }) {
			return Explain(err, "a record was rejected: "+TimedRules)
		}
		return err
	}
	links, _ := c.Links.TopicLinks(ctx) // without them, the explanation is less specific
	for _, topic := range topics {
		if l := links[topic]; l != nil && !l.State.Open() {
			return Explain(err, fmt.Sprintf(`the link %s copies this topic from another cluster: write there, or run "gregor link promote %[1]s"`, l.Name))
		}
	}
	return Explain(err, "the topic takes no writes: a link may be copying it from another cluster, or it is being restored")
}

// explainForbidden gives the reason for each trim that failed with POLICY_VIOLATION, because DeleteRecords has no field for a message.
func (c *Client) explainForbidden(ctx context.Context, trims []Trim) {
	reasons := map[string]string{}
	for i, t := range trims {
		if !t.forbidden {
			continue
		}
		if reasons[t.Topic] == "" {
			reasons[t.Topic] = c.whyUntrimmable(ctx, t.Topic)
		}
		trims[i].Error = Explain(kerr.PolicyViolation, reasons[t.Topic]).Error()
	}
}

func (c *Client) whyUntrimmable(ctx context.Context, topic string) string {
	links, linksErr := c.Links.TopicLinks(ctx)
	if l := links[topic]; l != nil && !l.State.Open() {
		return fmt.Sprintf("the link %s copies this topic from another cluster: trim the topic there", l.Name)
	}
	if row := auth.OwnedTopic(topic); row != nil && row.Storage == auth.Compacted {
		return "the topic holds " + row.Holds + ", so only compaction removes its records"
	}
	// Without the two retention settings, "delete" would also start to expire the current value of each key.
	compacted := `cleanup.policy=compact does not allow deleting records by offset: first run ` +
		`"gregor config set --topic ` + topic + ` cleanup.policy=compact,delete retention.ms=-1 retention.bytes=-1"`
	if linksErr != nil {
		return "either a link copies this topic from another cluster, or its " + compacted
	}
	return "the topic's " + compacted
}
