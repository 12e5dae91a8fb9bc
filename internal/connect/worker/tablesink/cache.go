package tablesink

import (
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/connect/host"
)

// trimInterval is how often a task looks for topics that are no longer its own.
const trimInterval = time.Minute

// trimCache has the sink forget the topics that are deleted, no longer read, or another task's. The assignment does not tell, since
// a task also loses its topics in an outage.
func (r *Run) trimCache() error {
	cache, ok := r.writer.(host.TableCache)
	if !ok || time.Now().Before(r.trimDue) {
		return nil
	}
	r.trimDue = time.Now().Add(trimInterval)
	ctx, cancel := context.WithTimeout(r.opening, brokerTimeout)
	defer cancel()
	listed := r.task.Config.List("topics")
	found, err := kadm.NewClient(r.reader.Client()).ListTopicsWithInternal(ctx, listed...)
	if err != nil {
		return nil // the reader reports an outage
	}
	topics := slices.DeleteFunc(found.Names(), func(topic string) bool {
		isRead := len(listed) > 0 || r.matchesPattern(topic)
		return !isRead || errors.Is(found[topic].Err, kerr.UnknownTopicOrPartition)
	})
	own := wholeTopics{config: r.task.Config, task: r.task.Number}.own(topics)
	return cache.KeepOnly(r.task.Writing, slices.AppendSeq(own, maps.Keys(r.open)))
}

func (r *Run) matchesPattern(topic string) bool {
	matches, _ := regexp.MatchString("^(?:"+r.task.Config["topics.regex"]+")$", topic) // a sink with an invalid pattern does not run
	return matches
}
