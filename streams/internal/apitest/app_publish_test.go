package streams_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// A topology is only shown, so neither its change nor its refusal keeps an application from starting.
func TestTopologyIsPublishedOncePerChange(t *testing.T) {
	t.Parallel()
	const topic = "app-gregor-manifest-changelog"
	c := startInOut(t)
	longer := func(steps int) func(*streams.Builder) {
		return func(b *streams.Builder) {
			storeOf(serde.Int64)(b)
			s := stream(b, "in")
			for range steps {
				s = s.Filter(func(_, _ string) bool { return true })
			}
		}
	}
	run := func(steps int, wantRecords int64) {
		t.Helper()
		c.sendKeys("a")
		c.runToEnd(streams.Config{}, longer(steps))
		ends, err := c.admin.ListEndOffsets(t.Context(), topic)
		if got := ends[topic][0].Offset; err != nil || got != wantRecords {
			t.Fatalf("with %d steps, the manifest has %d records, want %d (%v)", steps, got, wantRecords, err)
		}
	}
	run(1, 1)
	run(1, 1)
	run(2, 2)
	c.check(c.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("1500")}}, topic))
	run(300, 3) // without topologies
	run(300, 3)
}
