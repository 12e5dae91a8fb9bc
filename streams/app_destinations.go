package streams

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// A write to a topic that does not exist fails only after many seconds, and takes the transaction with it. So the app
// checks the topics that it knows at its start, and a task checks each topic before it first writes to it.

// fixedOutputs returns the topics that the topology names as its outputs, and whether it also chooses topics per record.
func (t *Topology) fixedOutputs() (topics []string, others bool) {
	for _, n := range t.nodes {
		if n.kind != sinkNode || n.internal {
			continue
		}
		if topic, fixed := n.fixedOutput(); fixed {
			topics = append(topics, topic)
		} else {
			others = true
		}
	}
	return topics, others
}

// fixedOutput returns the external topic of a sink, unless a function chooses it.
func (n *node) fixedOutput() (topic string, isFixed bool) {
	topic, isFixed = strings.CutPrefix(n.target, "topic: ")
	return topic, isFixed && n.kind == sinkNode && !n.internal
}

// newTopicTime is how long a start waits for the brokers to learn of a topic that has just been created.
const newTopicTime = time.Second

// checkOutputs warns of missing output and dead letter topics. The app starts anyway, because it may never write to them.
func (a *App) checkOutputs(ctx context.Context) {
	topics, _ := a.topology.fixedOutputs()
	if topic := a.config.Errors.DeadLetterTopic; topic != "" {
		topics = append(topics, topic)
	}
	slices.Sort(topics)
	deadline := time.Now().Add(newTopicTime)
	for _, topic := range slices.Compact(topics) {
		if err := a.outputs.waitFor(ctx, topic, time.Until(deadline)); err != nil && ctx.Err() == nil {
			a.logger.Warn("the app cannot go on once it has a record for a missing topic", "error", err)
		}
	}
}

// waitFor returns an error if the brokers say that a topic does not exist, and it does not appear in time. A stop ends
// the wait for it to appear, and ctx the wait for the brokers.
func (o *outputTopics) waitFor(ctx context.Context, topic string, patience time.Duration) error {
	if o.brokers.Kafka.OptValue(kgo.AllowAutoTopicCreation) == true {
		return nil
	}
	missing := fmt.Errorf(`output topic %s does not exist (%w): run "gregor topic create %s", or add kgo.AllowAutoTopicCreation `+
		"to Config.ClientOptions", topic, kerr.UnknownTopicOrPartition, topic)
	for start := time.Now(); ; {
		var s follow.State
		err := o.brokers.Retry(ctx, func() (err error) {
			s, err = follow.Describe(ctx, o.brokers.Kafka, follow.Cursor{Topic: topic, Fixed: true})
			return err
		})
		if err != nil || s.Exists() { // after an error, the write itself fails with the broker's reason
			return nil
		}
		if time.Since(start) >= patience {
			return missing
		}
		if time.Since(start) > newTopicTime {
			o.brokers.Warnings.Log("the app will stop unless a topic is created", "error", missing)
		}
		select {
		case <-o.running.Done():
			return missing
		case <-time.After(topicCheckPause):
		}
	}
}

// awaitOutput implements taskConfig.awaitOutput.
func (o *outputTopics) awaitOutput(topic string) error {
	return o.waitFor(o.lifetime, topic, brokers.MissingTopicTime)
}

// maxKnownOutputs limits how many topics a task remembers as existing.
const maxKnownOutputs = 10_000

// requireOutput returns an error if a topic that the task is about to write to does not exist.
func (t *streamTask) requireOutput(topic string) error {
	if t.config.awaitOutput == nil || t.knownOutputs[topic] {
		return nil
	}
	if err := t.config.awaitOutput(topic); err != nil {
		return notTheRecord{err}
	}
	if t.knownOutputs == nil || len(t.knownOutputs) == maxKnownOutputs {
		t.knownOutputs = map[string]bool{}
	}
	t.knownOutputs[topic] = true
	return nil
}

// Writes implements engine.Task.
func (t *streamTask) Writes(topic string) bool {
	fixed, others := t.topology.fixedOutputs()
	repartitions := slices.ContainsFunc(t.topology.repartitions, func(r repartitionTopic) bool { return t.topic(r.name, true) == topic })
	return others || repartitions || slices.Contains(fixed, topic) || topic == t.config.Errors.DeadLetterTopic
}
