package daemon

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func commitAt(t *testing.T, client *kgo.Client, group, topic string, offset int64) {
	t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), group, offsets); err != nil {
		t.Fatal(err)
	}
}

func (b *browser) lacks(request string, parts ...string) {
	b.t.Helper()
	page := b.want(request, "", "200 ")
	for _, part := range parts {
		if strings.Contains(page, part) {
			b.t.Errorf("%s has %q", request, part)
		}
	}
}

func TestDeprecatedMetrics(t *testing.T) {
	b := startConsole(t)
	b.fill("orders", 5)
	b.fill("gone", 2)
	client := b.kafka()
	if _, err := kadm.NewClient(client).DeleteTopic(t.Context(), "gone"); err != nil {
		t.Fatal(err)
	}
	b.want("GET /metrics", "", "\ngregor_records_in_total 7\n") // a counter does not fall when a topic is deleted
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "one"); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "one"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	commitAt(t, client, "billing", "one", 1)
	const lag, end = `gregor_consumer_group_lag{group="billing",partition="0",topic="one"} 2`, `gregor_log_end_offset{partition="0",topic="one"} 3`
	b.want("GET /metrics", "", lag, end, "\ngregor_topics 3\n", "\ngregor_deprecated_partitions_omitted 0\n")
	if page := b.want("GET /metrics?detail=partition", "", lag); strings.Count(page, end) != 1 {
		t.Errorf("the page has %s %d times", end, strings.Count(page, end))
	}
	b.lacks("GET /metrics?names=cluster", `gregor_consumer_group_lag{group="billing",partition=`)
	b.want("GET /metrics?labels=deprecated", "", `gregor_requests_total{api="OffsetCommit"} `, `{api="InitProducerID"} `, "\ngregor_connections ")
	b.lacks("GET /metrics?labels=deprecated", `gregor_requests_total{api="Produce",`, "gregor_connections{")
	b.want("GET /metrics?labels=old", "", "400", "use deprecated")

	b = startConsole(t, "metrics.deprecated.enable=false")
	b.fill("orders", 1)
	b.lacks("GET /metrics", "gregor_records_in_total", "gregor_log_end_offset", "gregor_deprecated")
	b.want("GET /metrics?detail=partition", "", "gregor_log_end_offset{")
}

func TestDeprecatedMetricsKeepTheHighestLags(t *testing.T) {
	b := startConsole(t, "metrics.deprecated.partitions.max=2")
	client := b.kafka()
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for group, offset := range map[string]int64{"a": 3, "b": 0, "c": 1} {
		commitAt(t, client, group, "t", offset)
	}
	b.want("GET /metrics", "", `lag{group="b",partition="0",topic="t"} 3`, `lag{group="c",partition="0",topic="t"} 2`,
		"\ngregor_deprecated_partitions_omitted 1\n")
	b.lacks("GET /metrics", `{group="a",partition=`)
	b.want("GET /metrics?detail=partition", "", `offset{group="a",partition="0",topic="t"} 3`)
}

func BenchmarkSeriesOf10000Partitions(b *testing.B) {
	rows := make([]row, 10000)
	for i := range rows {
		rows[i].TopicPartition = kafka.TopicPartition{Topic: fmt.Sprint("topic-", i%100), Partition: int32(i / 100)}
	}
	b.ReportAllocs()
	for b.Loop() {
		tabulate(replicaColumns, highest(rows, len(rows)), false)
	}
}
