package metrics_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
)

func commitAt(t *testing.T, client *kgo.Client, group, topic string, offset int64) {
	t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), group, offsets); err != nil {
		t.Fatal(err)
	}
}

func lacks(b *apptest.Browser, request string, parts ...string) {
	b.T.Helper()
	page := b.Want(request, "", "200 ")
	for _, part := range parts {
		if strings.Contains(page, part) {
			b.T.Errorf("%s has %q", request, part)
		}
	}
}

func TestDeprecatedMetrics(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("orders", 5)
	b.Fill("gone", 2)
	client := b.Kafka()
	if _, err := kadm.NewClient(client).DeleteTopic(t.Context(), "gone"); err != nil {
		t.Fatal(err)
	}
	b.Want("GET /metrics", "", "\ngregor_records_in_total 7\n") // a counter does not fall when a topic is deleted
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
	b.Want("GET /metrics", "", lag, end, "\ngregor_topics 3\n", "\ngregor_deprecated_partitions_omitted 0\n")
	if page := b.Want("GET /metrics?detail=partition", "", lag); strings.Count(page, end) != 1 {
		t.Errorf("the page has %s %d times", end, strings.Count(page, end))
	}
	lacks(b, "GET /metrics?names=cluster", `gregor_consumer_group_lag{group="billing",partition=`)
	b.Want("GET /metrics?labels=deprecated", "", `gregor_requests_total{api="OffsetCommit"} `, `{api="InitProducerID"} `, "\ngregor_connections ")
	lacks(b, "GET /metrics?labels=deprecated", `gregor_requests_total{api="Produce",`, "gregor_connections{")
	b.Want("GET /metrics?labels=old", "", "400", "use deprecated")

	b = apptest.StartConsole(t, "metrics.deprecated.enable=false")
	b.Fill("orders", 1)
	lacks(b, "GET /metrics", "gregor_records_in_total", "gregor_log_end_offset", "gregor_deprecated")
	b.Want("GET /metrics?detail=partition", "", "gregor_log_end_offset{")
}

func TestDeprecatedMetricsKeepTheHighestLags(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t, "metrics.deprecated.partitions.max=2")
	client := b.Kafka()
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
	b.Want("GET /metrics", "", `lag{group="b",partition="0",topic="t"} 3`, `lag{group="c",partition="0",topic="t"} 2`,
		"\ngregor_deprecated_partitions_omitted 1\n")
	lacks(b, "GET /metrics", `{group="a",partition=`)
	b.Want("GET /metrics?detail=partition", "", `offset{group="a",partition="0",topic="t"} 3`)
}
