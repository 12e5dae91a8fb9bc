//go:build integration

package flink

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

// output has the committed rows that a query has written so far.
type output struct {
	*testing.T
	client *kgo.Client
	rows   map[string]int  // how often each has come, without those of the last records
	ends   map[string]bool // the keys of the last records that have a row
}

func follow(t *testing.T, c *harness.Cluster, topic string) *output {
	client := c.Client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	t.Cleanup(client.Close)
	return &output{t, client, map[string]int{}, map[string]bool{}}
}

func (o *output) readMore() {
	ctx, cancel := context.WithTimeout(o.Context(), 200*time.Millisecond)
	defer cancel()
	for ctx.Err() == nil {
		for _, r := range o.client.PollFetches(ctx).Records() {
			var row struct{ K string }
			if err := json.Unmarshal(r.Value, &row); err != nil {
				o.Fatalf("%s has the value %q: %v", r.Topic, r.Value, err)
			}
			if strings.HasPrefix(row.K, endPrefix) {
				o.ends[row.K] = true
			} else {
				o.rows[string(r.Value)]++
			}
		}
	}
}

// surplus returns some of the rows that o has more often than the other.
func (o *output) surplus(other *output) string {
	rows := slices.DeleteFunc(slices.Sorted(maps.Keys(o.rows)), func(row string) bool { return o.rows[row] <= other.rows[row] })
	return fmt.Sprintf("%d of %d rows\n%s", len(rows), len(o.rows), strings.Join(rows[:min(len(rows), 8)], "\n"))
}

func awaitSameRows(t *testing.T, ours, theirs *output) {
	harness.Retry(t, func() error {
		ours.readMore()
		theirs.readMore()
		if len(ours.ends) < endKeys || len(theirs.ends) < endKeys {
			return fmt.Errorf("of the %d last keys, Gregor has reached %d and Flink %d", endKeys, len(ours.ends), len(theirs.ends))
		}
		if len(ours.rows) == 0 || !maps.Equal(ours.rows, theirs.rows) {
			return fmt.Errorf("only Gregor has %s\nonly Flink has %s", ours.surplus(theirs), theirs.surplus(ours))
		}
		return nil
	})
	t.Logf("both have the same %d rows", len(ours.rows))
}
