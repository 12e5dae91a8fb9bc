package connector_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	queries "github.com/gregorhq/gregor/internal/sql/connector"
	"github.com/gregorhq/gregor/test/harness"
)

// Rows move between all tasks of a join, in both directions. So whichever task is first, some row's end follows its successor.
func TestJoinNeedsTheStepThatOrdersItsResults(t *testing.T) {
	const users, towns = 400, 20
	const selection = "SELECT u.id, t.id AS town FROM users u JOIN towns t ON t.id = u.town"
	for _, isOrdered := range []bool{true, false} {
		t.Run(fmt.Sprint("ordered=", isOrdered), func(t *testing.T) {
			t.Parallel()
			plugin := queries.Plugin("test", 1<<30)
			if !isOrdered {
				queries.OmitOrdering(plugin)
			}
			s := newSiteWith(t, plugin, nil)
			write := func(topic string, rows int, townOf func(id int) int) {
				var all []kgo.Record
				for id := range rows {
					all = append(all, kgo.Record{Topic: topic, Partition: int32(id % 3), Key: fmt.Append(nil, id),
						Value: fmt.Appendf(nil, `{"id":%d,"town":%d}`, id, townOf(id))})
				}
				s.produce(all...)
			}
			s.createTopic("users", 3, "compact")
			s.createTopic("towns", 3, "compact")
			write("towns", towns, func(int) int { return 0 })
			write("users", users, func(id int) int { return id % towns })
			s.run("CREATE TABLE homes AS " + selection)
			s.awaitValues("the first rows differ", s.run(selection), func() []string { return s.values("homes", true) })

			write("users", users, func(id int) int { return id / towns })
			want := slices.Sorted(slices.Values(s.run(selection)))
			harness.Retry(s, func() error {
				return s.whileSettled("homes", func() error {
					if got := s.values("homes", true); isOrdered {
						return compareValues("the rows differ", got, want)
					} else if len(got) == len(want) {
						return fmt.Errorf("all %d rows are there", len(got))
					}
					return nil
				})
			})
		})
	}
}
