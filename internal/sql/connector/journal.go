package connector

// A task forgets all when it stops, and the next one may run on another node. So each query has a small compacted topic, its
// journal, for what is no part of its state, but must be told after a restart. A reset deletes it with the other internal topics.
//
// The journal has the ids of topics, because a topic that is deleted takes its committed offsets with it. It has the latest
// warning of each kind of loss, because a failover often causes a loss and also ends the task that has counted it. And it says when
// the query last ran, because compaction keeps a tombstone only for a while.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

const journalSuffix = continuous.JournalSuffix

// The keys of a journal.
const (
	idPrefix         = "id "                  // and a topic's name
	lossPrefix       = "loss "                // and a kind of loss
	startPrefix      = continuous.StartPrefix // and a topic's name; see starts.go
	partitionsPrefix = "partitions "          // and the output's name; see partitions.go
	ranKey           = continuous.RanKey
)

const (
	// lossInterval is the least time between two entries for losses. With hourly segments, a sample has the whole journal.
	lossInterval   = 10 * time.Second
	journalSegment = time.Hour
	journalTimeout = 3 * time.Second
)

// journal is a task's view of that topic.
type journal struct {
	topic   string
	earlier map[string]tables.Record // at the task's start

	mu      sync.Mutex
	written map[string]string

	saving            sync.Mutex // is held by saveLosses, and guards its times
	savedAt, failedAt time.Time
}

// openJournal creates the topic if that is missing.
func openJournal(ctx context.Context, cluster *tables.Cluster, application string) (*journal, error) {
	j := &journal{topic: application + journalSuffix, earlier: map[string]tables.Record{}, written: map[string]string{}}
	topics, err := cluster.Admin().Topics(ctx, j.topic)
	if _, isMissing := errors.AsType[*admin.NotFoundError](err); isMissing {
		configs := map[string]*string{"cleanup.policy": new("compact"), "segment.ms": new(strconv.FormatInt(journalSegment.Milliseconds(), 10))}
		_, err = cluster.Admin().CreateTopic(ctx, admin.NewTopic{Name: j.topic, Partitions: 1, Replication: -1, Configs: configs})
		if errors.Is(err, kerr.TopicAlreadyExists) { // by another task
			return j, nil
		}
		return j, err
	} else if err != nil {
		return nil, err
	}
	records, err := cluster.Sample(ctx, topics[0])
	for _, r := range records {
		if key := string(r.Key); r.Offset >= j.earlier[key].Offset {
			j.earlier[key] = r
		}
	}
	return j, err
}

func (j *journal) write(ctx context.Context, cluster *tables.Cluster, key, text string) error {
	if err := cluster.Client.ProduceSync(ctx, &kgo.Record{Topic: j.topic, Key: []byte(key), Value: []byte(text)}).FirstErr(); err != nil {
		return fmt.Errorf("write to %s: %w", j.topic, err)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.written[key] = text
	return nil
}

// last also knows the entries of earlier tasks.
func (j *journal) last(key string) (text string, isKnown bool) {
	if text, isKnown = j.lastWritten(key); isKnown {
		return text, true
	}
	entry, isKnown := j.earlier[key]
	return string(entry.Value), isKnown
}

func (j *journal) lastWritten(key string) (text string, isWritten bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	text, isWritten = j.written[key]
	return text, isWritten
}

// followTopic keeps a topic's id. If that has changed other than by a failover, it first calls onRecreated, whose error leaves the
// journal as it is.
func (j *journal) followTopic(ctx context.Context, cluster *tables.Cluster, name string, onRecreated func() error) error {
	topic, err := cluster.Topic(ctx, syntax.Name{Text: name})
	if err != nil {
		return err
	}
	key := idPrefix + name
	id, isKnown := j.last(key)
	if isKnown && id == topic.ID {
		return nil
	}
	if isKnown && !cluster.Admin().Links.IsWholeCopy(ctx, id, topic.ID) {
		if err := onRecreated(); err != nil {
			return err
		}
	}
	return j.write(ctx, cluster, key, topic.ID)
}

// lastRun returns about when an earlier task last ran.
func (j *journal) lastRun() (at time.Time, hasRun bool) {
	entry, hasRun := j.earlier[ranKey]
	return time.UnixMilli(entry.Timestamp), hasRun
}

// earlierLosses returns the recent warnings of earlier tasks.
func (j *journal) earlierLosses() (warnings []string) {
	for _, key := range slices.Sorted(maps.Keys(j.earlier)) {
		entry := j.earlier[key]
		if strings.HasPrefix(key, lossPrefix) && time.Since(time.UnixMilli(entry.Timestamp)) < warningTime {
			warnings = append(warnings, "before the task last started, "+string(entry.Value))
		}
	}
	return warnings
}

// saveLosses writes the warnings that have changed, by their kinds. The first of a kind cannot wait, because a commit is about to make
// its loss final. What it cannot write now, it writes later.
func (j *journal) saveLosses(ctx context.Context, h host.Host, losses map[string]string, isLast bool) {
	j.saving.Lock()
	defer j.saving.Unlock()
	hasNewKind := false
	maps.DeleteFunc(losses, func(kind, text string) bool {
		written, isWritten := j.lastWritten(lossPrefix + kind)
		hasNewKind = hasNewKind || !isWritten
		return written == text
	})
	isDue := isLast || time.Since(j.savedAt) >= lossInterval || hasNewKind && time.Since(j.failedAt) >= lossInterval
	if len(losses) == 0 || !isDue {
		return
	}
	j.savedAt = time.Now()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), journalTimeout)
	defer cancel()
	err := withCluster(h, func(cluster *tables.Cluster) (err error) {
		for kind, text := range losses {
			err = errors.Join(err, j.write(ctx, cluster, lossPrefix+kind, text))
		}
		return err
	})
	if err != nil {
		j.failedAt = time.Now()
	}
	if err != nil && isLast {
		h.Logger.Warn("cannot keep the warnings of a query for its next task", "warnings", slices.Sorted(maps.Values(losses)), "error", err)
	}
}
