package tablesink

// A consumer waits in silence for a topic that does not exist, so a misspelt name looks like an idle topic. But a sink is often
// created just before its source, whose snapshot can take hours to reach a table. So a task reports a topic that it has never seen
// only after a while, and the status leaves it out while a source with that prefix takes its snapshot.

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	// topicGrace is how long a new task waits for a topic before it warns.
	topicGrace = 30 * time.Second
	// missingInterval is how often a task looks for missing topics.
	missingInterval = 5 * time.Second
	// keptMissingTopics limits the size of a status.
	keptMissingTopics = 100
)

// findMissingTopics updates r.missing, if that is due. A pattern that matches nothing counts as one topic, of the first task.
func (r *Run) findMissingTopics() {
	if time.Now().Before(r.missingDue) {
		return
	}
	r.missingDue = time.Now().Add(missingInterval)
	hasWaited := time.Since(r.began) > topicGrace
	var missing []string
	pattern := r.task.Config["topics.regex"]
	if pattern != "" && hasWaited && r.task.Number == 0 && len(r.reader.Client().GetConsumeTopics()) == 0 {
		missing = append(missing, pattern)
	}
	if own := (wholeTopics{config: r.task.Config, task: r.task.Number}).own(r.task.Config.List("topics")); len(own) > 0 {
		ctx, cancel := context.WithTimeout(r.opening, tendInterval)
		defer cancel()
		found, err := kadm.NewClient(r.reader.Client()).ListTopicsWithInternal(ctx, own...)
		if err != nil {
			return // the reader reports an outage
		}
		for _, topic := range own {
			_, hasExisted := r.task.Labels[topic]
			if (hasExisted || hasWaited) && errors.Is(found[topic].Err, kerr.UnknownTopicOrPartition) {
				missing = append(missing, topic)
			}
		}
	}
	missing = missing[:min(len(missing), keptMissingTopics)]
	r.missing.Store(&missing)
}

// withMissingTopics adds an entry without a table for each missing topic. It can be called concurrently.
func (r *Run) withMissingTopics(tables []host.TableStatus) []host.TableStatus {
	if missing := r.missing.Load(); missing != nil {
		for _, topic := range *missing {
			tables = append(tables, host.TableStatus{Topic: topic})
		}
	}
	return tables
}

// SplitMissingTopics separates what Task.Show gets into the tables and the topics that do not exist.
func SplitMissingTopics(entries []host.TableStatus) (tables []host.TableStatus, missing []string) {
	for _, t := range entries {
		if t.Table == "" {
			missing = append(missing, t.Topic)
		} else {
			tables = append(tables, t)
		}
	}
	return tables, missing
}
