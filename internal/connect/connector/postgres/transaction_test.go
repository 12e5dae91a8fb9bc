//go:build integration

package postgres_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

// transactionMetadata restarts the source after each batch.
func transactionMetadata(s scene) {
	options := connect.Config{"provide.transaction.metadata": "true", "topic.transaction": "tx", "max.batch.size": "1"}
	s.run("CREATE TABLE u (n int)")
	position := s.copyAndStop(options)
	s.run("BEGIN", "INSERT INTO t VALUES (2), (3)", "INSERT INTO u VALUES (1)", "UPDATE t SET id = 4 WHERE id = 1", "COMMIT",
		"CREATE INDEX ON u (n)", "INSERT INTO u VALUES (2)")
	want := []string{
		"p.tx BEGIN", "c 1 1", "c 2 2", "c 3 1", "d 4 3", "c 5 4", "p.tx END 5 public.t=4 public.u=1",
		"p.tx BEGIN", "c 1 1", "p.tx END 1 public.u=1",
	}
	var got []string
	ids := map[any]bool{}
	for len(got) < len(want) {
		c := s.resume(options, position)
		for _, r := range c.Next() {
			if value, ok := r.Value.(*connect.Struct); ok {
				text, id := describeMetadata(r.Topic, value)
				got, ids[id] = append(got, text), true
			}
		}
		c.Source.Close()
		position = c.Position
	}
	if !slices.Equal(got, want) || len(ids) != 2 {
		s.Errorf("got %q with the ids %v, want %q with two", got, ids, want)
	}
}

func describeMetadata(topic string, value *connect.Struct) (text string, id any) {
	if block, ok := value.Get("transaction").(*connect.Struct); ok {
		return fmt.Sprint(value.Get("op"), " ", block.Get("total_order"), " ", block.Get("data_collection_order")), block.Get("id")
	}
	parts := []string{topic, value.Get("status").(string)}
	if counts, ok := value.Get("data_collections").([]any); ok {
		parts = append(parts, fmt.Sprint(value.Get("event_count")))
		for _, count := range counts {
			parts = append(parts, fmt.Sprintf("%s=%d", count.(*connect.Struct).Values...))
		}
	}
	return strings.Join(parts, " "), value.Get("id")
}
