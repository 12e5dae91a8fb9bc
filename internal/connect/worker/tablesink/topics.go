package worker

// A consumer waits in silence for a topic that does not exist, so a misspelt name looks like an idle topic. But a sink is often
// created just before its source, whose snapshot can take hours to reach a table. So a task reports a topic that it has never seen
// only after a while, and the status leaves it out while a source with that prefix takes its snapshot.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	// topicGrace is how long a new task waits for a topic before it warns.
	topicGrace = 30 * time.Second
	// keptMissingTopics limits the size of a status.
	keptMissingTopics = 100
)

// findMissingTopics updates r.missing, if that is due. A pattern that matches nothing counts as one topic, of the first task.
func (r *tableRun) findMissingTopics() {
	if time.Now().Before(r.missingDue) {
		return
	}
	r.missingDue = time.Now().Add(patternInterval)
	hasWaited := time.Since(r.began) > topicGrace
	var missing []string
	pattern := r.config["topics.regex"]
	if pattern != "" && hasWaited && r.id.Task == 0 && len(r.reader.Client().GetConsumeTopics()) == 0 {
		missing = append(missing, pattern)
	}
	if own := (wholeTopics{config: r.config, task: r.id.Task}).own(r.config.List("topics")); len(own) > 0 {
		ctx, cancel := context.WithTimeout(r.opening, tendInterval)
		defer cancel()
		found, err := kadm.NewClient(r.reader.Client()).ListTopicsWithInternal(ctx, own...)
		if err != nil {
			return // the reader reports an outage
		}
		for _, topic := range own {
			_, hasExisted := r.labels[topic]
			if (hasExisted || hasWaited) && errors.Is(found[topic].Err, kerr.UnknownTopicOrPartition) {
				missing = append(missing, topic)
			}
		}
	}
	missing = missing[:min(len(missing), keptMissingTopics)]
	r.missing.Store(&missing)
}

// withMissingTopics adds an entry without a table for each missing topic. It can be called concurrently.
func (r *tableRun) withMissingTopics(tables []host.TableStatus) []host.TableStatus {
	if missing := r.missing.Load(); missing != nil {
		for _, topic := range *missing {
			tables = append(tables, host.TableStatus{Topic: topic})
		}
	}
	return tables
}

// splitMissingTopics undoes withMissingTopics.
func splitMissingTopics(entries []host.TableStatus) (tables []host.TableStatus, missing []string) {
	for _, t := range entries {
		if t.Table == "" {
			missing = append(missing, t.Topic)
		} else {
			tables = append(tables, t)
		}
	}
	return tables, missing
}

// warnOfMissingTopics completes a task's status. The caller holds w.state.mu.
func (w *Worker) warnOfMissingTopics(connector string, s reportedStatus) reportedStatus {
	sink := w.state.connectors[connector]
	missing := slices.DeleteFunc(slices.Clone(s.MissingTopics), w.awaitsSnapshot)
	if sink == nil || len(missing) == 0 {
		return s
	}
	text := fmt.Sprintf("%s %s; correct the option topics, or wait if a source has yet to write its first record there",
		diagnose.Names(missing), diagnose.Verb(len(missing), "does not exist", "do not exist"))
	text = diagnose.Verb(len(missing), "the topic ", "the topics ") + text
	if pattern := sink.config["topics.regex"]; pattern != "" {
		text = "no topic matches " + pattern + "; correct the option topics.regex, or wait if a source has yet to write its first record"
	}
	s.Warnings = append(s.Warnings, text)
	return s
}

// awaitsSnapshot reports whether a source that may create a topic is taking its first snapshot. The caller holds w.state.mu.
func (w *Worker) awaitsSnapshot(topic string) bool {
	for name, c := range w.state.connectors {
		prefix := c.config["topic.prefix"]
		progress := w.state.statuses[taskID{name, 0}.statusKey()].Progress
		if prefix != "" && strings.HasPrefix(topic, prefix) && strings.HasPrefix(progress, "snapshot") {
			return true
		}
	}
	return false
}
