package sql

// A topic that is deleted takes its committed offsets with it. A query that was stopped meanwhile would read a new topic of that
// name as if nothing had happened. The streams library notices this only for applications with state, so a query without state
// keeps the ids of its inputs in an internal topic of its own. A reset deletes that topic with the others.

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/sql/continuous"
	"github.com/gregorhq/gregor/internal/connect/sql/syntax"
	"github.com/gregorhq/gregor/internal/connect/sql/tables"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

const inputsSuffix = "-gregor-inputs-changelog"

// checkInputs treats an input that has another id than before as a gap.
func (q *query) checkInputs(ctx context.Context, cluster *tables.Cluster, config connect.Config) error {
	if hasState := len(q.Meanings()) > 0; hasState {
		return nil
	}
	ledger := config[wire.QueryApplicationOption] + inputsSuffix
	known, err := knownInputs(ctx, cluster, ledger)
	if err != nil {
		return fmt.Errorf("read the ids of the query's inputs: %w", err)
	}
	for _, name := range q.Inputs() {
		topic, err := cluster.Topic(ctx, syntax.Name{Text: name})
		if err != nil {
			return err
		}
		id, isKnown := known[name]
		if isKnown && id == topic.ID {
			continue
		}
		if isKnown {
			gap := "topic " + name + " was deleted and created again, and any unread records of the old one are lost"
			if config[continuous.LossOption] != continuous.Continue {
				return stop{gapError(config["name"], gap)}
			}
			q.tally.gaps.add(0, gap)
		}
		if err := cluster.Client.ProduceSync(ctx, &kgo.Record{Topic: ledger, Key: []byte(name), Value: []byte(topic.ID)}).FirstErr(); err != nil {
			return fmt.Errorf("store the id of %s: %w", name, err)
		}
	}
	return nil
}

// knownInputs returns the topic ids by name. It creates their topic if that is missing.
func knownInputs(ctx context.Context, cluster *tables.Cluster, ledger string) (map[string]string, error) {
	topics, err := cluster.Admin().Topics(ctx, ledger)
	if _, isMissing := errors.AsType[*admin.NotFoundError](err); isMissing {
		wanted := admin.NewTopic{Name: ledger, Partitions: 1, Replication: -1, Configs: map[string]*string{"cleanup.policy": new("compact")}}
		if _, err = cluster.Admin().CreateTopic(ctx, wanted); errors.Is(err, kerr.TopicAlreadyExists) { // by another task
			return nil, nil
		}
		return nil, err
	} else if err != nil {
		return nil, err
	}
	records, err := cluster.Sample(ctx, topics[0]) // it has all records of so small a topic
	known, offsets := map[string]string{}, map[string]int64{}
	for _, r := range records {
		if name := string(r.Key); r.Offset >= offsets[name] {
			known[name], offsets[name] = string(r.Value), r.Offset
		}
	}
	return known, err
}
