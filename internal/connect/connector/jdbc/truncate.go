package jdbc

// A truncation deletes all rows of a table. That is right only if all of them came from earlier records, or if the
// later records arrive again. Both hold when the table's records are in one partition: after a crash, a repeated
// truncation is followed by everything that followed it before. Records in another partition or topic may be newer than
// the truncation and already committed, so the sink refuses it wherever there can be such records.
//
// The statement is DELETE, because SQLite has no TRUNCATE, and in MySQL it would commit the transaction.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

func isTruncation(r *connect.Record) bool {
	event, isStruct := r.Value.(*connect.Struct)
	return isStruct && debezium.Unwrap(event) == nil && event.Get("op") == "t"
}

// truncation returns the batch that empties a table. It returns nil if there is nothing to do, or it rejects the record.
func (s *sink) truncation(ctx context.Context, r *connect.Record, index int) (*batch, error) {
	t := parseTable(s.tableOf(r))
	obstacle, err := s.truncationObstacle(ctx, r)
	if err != nil {
		return nil, err
	}
	if obstacle != "" {
		s.rejected[index] = fmt.Errorf("the record truncates the table %s, but %s, or skip the record with errors.tolerance=all",
			t, obstacle)
		return nil, nil
	}
	delete(s.known, t.String())
	known, err := s.target(ctx, t)
	if err != nil {
		return nil, err
	}
	if len(known.folded) == 0 && s.config.Bool("auto.create") {
		return nil, nil
	}
	return &batch{table: t, truncate: true}, nil
}

// truncationObstacle returns why a truncation cannot be applied, and the remedy. It returns "" if it can.
func (s *sink) truncationObstacle(ctx context.Context, r *connect.Record) (string, error) {
	topic := cmp.Or(r.Origin, r.Topic)
	namedAfterTopic := topic == r.Topic && strings.Contains(s.config["table.name.format"], "${topic}")
	switch {
	case !s.config.Bool("truncate.enabled"):
		return "truncation is turned off; set truncate.enabled=true to delete all rows", nil
	case s.update:
		return "insert.mode=update would never fill it again; set insert.mode=upsert", nil
	case !namedAfterTopic && len(s.config.List("topics")) != 1:
		return "it may also hold rows from other topics; use a connector whose option topics names only " + topic, nil
	case isRerouted(r.Value.(*connect.Struct), topic):
		return "the topic may also hold rows of other tables; use a topic whose name ends with that of the source table", nil
	}
	partitions, err := s.countPartitions(ctx, topic)
	if err != nil {
		err = fmt.Errorf("count the partitions of the topic %s: %w", topic, err)
		if kerr.IsRetriable(err) {
			return "", &connect.RetryError{Err: err}
		}
		return "", err
	}
	if partitions != 1 {
		return fmt.Sprintf("the topic has %d partitions, so newer rows could be lost; use a topic with one", partitions), nil
	}
	return "", nil
}

// isRerouted reports whether a change event is in a topic that is not named after its table.
func isRerouted(event *connect.Struct, topic string) bool {
	source, hasSource := event.Get("source").(*connect.Struct)
	if !hasSource {
		return true
	}
	name, _ := source.Get("table").(string)
	name = strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '-' {
			return r
		}
		return '_'
	}, name)
	return !strings.HasSuffix(topic, name)
}

func (s *sink) countPartitions(ctx context.Context, topic string) (int, error) {
	if s.host.Client == nil {
		return 0, errors.New("the connector has no access to the cluster")
	}
	client, err := s.host.Client()
	if err != nil {
		return 0, err
	}
	defer client.Close()
	topics, err := kadm.NewClient(client).ListTopics(ctx, topic)
	if err != nil {
		return 0, err
	}
	return len(topics[topic].Partitions), topics[topic].Err
}
