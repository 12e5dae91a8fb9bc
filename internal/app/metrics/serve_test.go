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

func TestEveryPageHasTheLagOnce(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	client := b.Kafka()
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "one"); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "one"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	commitAt(t, client, "billing", "one", 1)
	for _, query := range []string{"", "?names=cluster", "?detail=partition", "?detail=partition&names=cluster,redpanda"} {
		b.Until("GET /metrics"+query, `gregor_consumer_group_lag{group="billing",topic="one"} 2`)
		if n := strings.Count(b.Want("GET /metrics"+query, "", "200 "), "\ngregor_consumer_group_lag{"); n != 1 {
			t.Errorf("/metrics%s has %d series of the lag", query, n)
		}
	}
	lacks(b, "GET /metrics", `partition="`)
	b.Want("GET /metrics?detail=partition", "", `gregor_log_end_offset{partition="0",topic="one"} 3`,
		`gregor_consumer_group_offset{group="billing",partition="0",topic="one"} 1`)
}
