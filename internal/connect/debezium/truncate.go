package debezium

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// TruncationOff is the obstacle in a sink without truncate.enabled.
const TruncationOff = "truncation is turned off; set truncate.enabled=true to delete all rows"

// IsTruncation reports whether a record is the change event for a TRUNCATE.
func IsTruncation(r *connect.Record) bool {
	event, isStruct := r.Value.(*connect.Struct)
	return isStruct && Unwrap(event) == nil && event.Get("op") == "t"
}

// RefuseTruncation returns the error for a truncation that a sink cannot apply.
func RefuseTruncation(table, obstacle string) error {
	return fmt.Errorf("the record truncates the table %s, but %s, or skip the record with errors.tolerance=all", table, obstacle)
}

// TruncationObstacle returns why a truncation's topic can have rows that it must not delete, and the remedy. It returns "" if not.
func TruncationObstacle(ctx context.Context, h host.Host, r *connect.Record) (string, error) {
	topic := cmp.Or(r.Origin, r.Topic)
	if isRerouted(r.Value.(*connect.Struct), topic) {
		return "the topic may also hold rows of other tables; use a topic whose name ends with that of the source table", nil
	}
	partitions, err := countPartitions(ctx, h, topic)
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

func countPartitions(ctx context.Context, h host.Host, topic string) (int, error) {
	if h.Client == nil {
		return 0, errors.New("the connector has no access to the cluster")
	}
	client, err := h.Client()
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
