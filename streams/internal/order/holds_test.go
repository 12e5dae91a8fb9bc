package order

import (
	"slices"
	"testing"
)

// A window's results are joined with a table, and then go to another window.
func TestQuietHolderDoesNotFollowTheTimeOfATable(t *testing.T) {
	source := func(subtopology int, topic string, feeders ...*Source) *Source {
		return &Source{Subtopology: subtopology, Partitions: []Partition{{Topic: topic}}, Feeders: feeders, NeedsTime: feeders != nil}
	}
	for _, loadsFirst := range []bool{false, true} {
		events, rows := source(0, "events"), source(1, "rows")
		results, table := source(2, "results", events), source(2, "table", rows)
		joined := source(3, "joined", results, table)
		results.FollowsHolder, joined.FollowsHolder = true, true
		results.LooksUp, table.FillsTable, table.LoadsFirst = !loadsFirst, !loadsFirst, loadsFirst
		peers := NewPlan([]*Source{events, rows, results, table, joined}, Settings{}).peers[events.Subtopology]
		if !slices.Contains(peers, events) || slices.Contains(peers, rows) {
			t.Errorf("the table loads first: %v; the stream counts: %v; the table counts: %v",
				loadsFirst, slices.Contains(peers, events), slices.Contains(peers, rows))
		}
	}
}
