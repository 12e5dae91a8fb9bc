package scan

// A table that has lost its oldest records lacks the rows that have not changed since. It is whole again if it still has everything
// since the beginning of a snapshot that has ended. Gregor's sources note such a snapshot, and Debezium's rows have marks.

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// markSearchTime limits the search for a snapshot's marks, which may read the whole topic.
const markSearchTime = 20 * time.Second

// CheckStart rejects a table whose rows would be incomplete. The ranges begin at the start of each partition.
func CheckStart(ctx context.Context, cluster *tables.Cluster, s *plan.Source, topic admin.Topic, ranges []admin.Range) error {
	t := s.Table
	if t.Read != tables.CurrentRows || t.MayLackStart || !slices.ContainsFunc(ranges, func(r admin.Range) bool { return r.From > 0 }) {
		return nil
	}
	remedy := fmt.Sprintf(`run "gregor config set --topic %s cleanup.policy=compact", and take a new snapshot with "gregor connector snapshot"`, t.Name)
	if t.UsesBefore { // compaction would remove its rows, and a snapshot would repeat them
		remedy = "capture the table under a new topic.prefix"
	}
	isWhole, err := hasNotedSnapshot(ctx, cluster, topic, ranges)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		remedy, err = remedy+", which you can see only with Read on "+host.SnapshotsTopic, nil
	}
	if err == nil && !isWhole && t.IsEnvelope {
		isWhole, err = hasMarkedSnapshot(ctx, cluster, t, topic, ranges)
	}
	if err != nil || isWhole {
		return err
	}
	const lost = "%s has lost its oldest records to retention or trimming, so rows that have not changed since are missing"
	return syntax.Errorf(s.Syntax.Table.Span, lost, t.Name).Try("%s; to use the rows that are left, start with "+
		"CREATE TEMPORARY TABLE %s WITH ('%s' = 'true');", remedy, tables.QuoteTopic(t.Name), tables.LackStartOption)
}

func hasNotedSnapshot(ctx context.Context, cluster *tables.Cluster, topic admin.Topic, ranges []admin.Range) (isWhole bool, err error) {
	_, err = cluster.ReadAll(ctx, host.SnapshotsTopic, func(r *browse.Record) {
		var start host.SnapshotStart
		if string(r.Key) == topic.ID && json.Unmarshal(r.Value, &start) == nil {
			isWhole = !slices.ContainsFunc(ranges, func(r admin.Range) bool { return r.From > start.Ends[r.Partition] })
		}
	})
	return isWhole, err
}

// moment is a record's place in a topic.
type moment struct {
	position
	timestamp int64
}

// precedes is false if the order is unknown.
func (m moment) precedes(other moment) bool {
	if m.partition == other.partition {
		return m.offset <= other.offset
	}
	return m.timestamp < other.timestamp
}

// snapshotMarks is what a search has found so far.
type snapshotMarks struct {
	oldest        []moment // the first record that is left, in each partition that has lost some
	firsts, lasts []moment
}

func (m *snapshotMarks) showWholeSnapshot() bool {
	return slices.ContainsFunc(m.firsts, func(first moment) bool {
		mayLackRows := slices.ContainsFunc(m.oldest, func(oldest moment) bool { return !oldest.precedes(first) })
		return !mayLackRows && slices.ContainsFunc(m.lasts, first.precedes)
	})
}

func hasMarkedSnapshot(ctx context.Context, cluster *tables.Cluster, t *tables.Table, topic admin.Topic, ranges []admin.Range) (bool, error) {
	if configs, err := cluster.Configs(ctx, t.Name); err == nil && !tables.IsCompacted(configs) {
		return false, nil
	}
	var marks snapshotMarks
	source, decoder := browse.NewSource(cluster.Client, topic, cluster.Timeout), tables.NewDecoder(t, nil, false, cluster.Schemas, time.UTC)
	for _, r := range ranges {
		if r.From == 0 {
			continue
		}
		known := len(marks.oldest)
		err := source.Scan(ctx, r.Partition, r.From, r.To, func(found *browse.Record) error {
			marks.oldest = append(marks.oldest, moment{position{r.Partition, found.Offset}, found.Timestamp})
			return browse.ErrStop
		})
		if err != nil || len(marks.oldest) == known {
			return false, err
		}
	}
	isWhole, began := false, time.Now()
	for _, r := range ranges {
		err := source.Scan(ctx, r.Partition, r.From, r.To, func(found *browse.Record) error {
			if isWhole || time.Since(began) > markSearchTime {
				return browse.ErrStop
			}
			mayHaveMark := bytes.Contains(found.Value, []byte("first")) || bytes.Contains(found.Value, []byte("last"))
			if found.Transaction != "" || !mayHaveMark {
				return nil
			}
			at := moment{position{r.Partition, found.Offset}, found.Timestamp}
			switch mark := decoder.SnapshotMark(ctx, found.Value); {
			case strings.HasPrefix(mark, `"first`):
				marks.firsts = append(marks.firsts, at)
			case strings.HasPrefix(mark, `"last`):
				marks.lasts = append(marks.lasts, at)
			default:
				return nil
			}
			isWhole = marks.showWholeSnapshot()
			return nil
		})
		if err != nil || isWhole {
			return isWhole, err
		}
	}
	return false, nil
}
