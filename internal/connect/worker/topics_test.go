package worker_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func TestExistingTopicsGetSmallSegmentsUnlessTheyHaveTheirOwn(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	cluster := admin.New(client, time.Minute)
	for name, configs := range map[string]map[string]*string{"offsets": {}, "statuses": {"segment.bytes": new("50000000")}} {
		configs["cleanup.policy"] = new("compact")
		if _, err := cluster.CreateTopic(t.Context(), admin.NewTopic{Name: name, Partitions: 1, Replication: 1, Configs: configs}); err != nil {
			t.Fatal(err)
		}
	}
	w := startWorkerWith(t, func(o *worker.Options) { o.OffsetTopic, o.StatusTopic = "offsets", "statuses" }, broker.Addr())
	w.until("GET", "/connectors?expand=check", "", "200")
	for name, want := range map[string]string{"offsets": "8388608", "statuses": "50000000"} {
		configs, err := cluster.Configs(t.Context(), admin.TopicResource(name))
		got := ""
		for _, c := range configs {
			if c.Key == "segment.bytes" {
				got = *c.Value
			}
		}
		if got != want {
			t.Errorf("%s has segments of %s bytes, want %s: %v", name, got, want, err)
		}
	}
}
