//go:build integration

package mirror_test

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/monitor"
	"github.com/gregorhq/gregor/test/bench/kafka"
	"github.com/gregorhq/gregor/test/harness"
)

// apacheKafka is the address of an Apache Kafka broker.
type apacheKafka string

func (a apacheKafka) Addr() string { return string(a) }

// TestMoveFromApacheKafka is like TestMoveToAnotherCluster, but the old cluster runs Apache Kafka.
func TestMoveFromApacheKafka(t *testing.T) {
	jars, port := os.Getenv("GREGOR_KAFKA_JARS"), harness.Port()
	if jars == "" {
		t.Fatal("Apache Kafka is not installed; use make integration")
	}
	dir := t.TempDir()
	lines := append(kafka.SingleNode(dir, port, harness.Port()), "group.initial.rebalance.delay.ms=0")
	properties, format, err := kafka.WriteProperties(jars, dir, lines)
	if err != nil {
		t.Fatal(err)
	}
	if out, err := format.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	harness.Launch(t, kafka.Server(jars, properties, "400m"))
	broker := apacheKafka(fmt.Sprintf("127.0.0.1:%d", port))
	connecttest.Eventually(t, func() bool {
		c, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()))
		if err != nil {
			return false
		}
		defer c.Close()
		return c.Ping(t.Context()) == nil
	}, "Apache Kafka did not start")
	testMove(t, broker)
	testLagInApacheKafka(t, broker)
}

// testLagInApacheKafka checks the lag of a group on brokers that cannot count records.
func testLagInApacheKafka(t *testing.T, b broker) {
	createTopic(t, b, "marked", 1)
	if err := beginWith(t, b, record("marked", 0, 0), record("marked", 0, 1)).EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	cluster := admin.New(client(t, b), time.Minute)
	want := func(committed int64, lag diagnose.Amount) {
		t.Helper()
		if err := cluster.Groups.Commit(t.Context(), "marked", map[admin.TopicPartition]admin.Commit{{Topic: "marked"}: {Offset: committed}}); err != nil {
			t.Fatal(err)
		}
		connecttest.Eventually(t, func() bool {
			g, err := cluster.Groups.Describe(t.Context(), "marked")
			watched := monitor.Examine(t.Context(), client(t, b), monitor.Options{}).Group("marked")
			return err == nil && admin.OrUnknown(g.Offsets[0].End) > 2 && g.Amount() == lag && watched != nil && watched.Progress().Amount() == lag
		}, fmt.Sprintf("the lag at offset %d is not %+v", committed, lag))
	}
	want(2, diagnose.Amount{})
	want(1, diagnose.Amount{N: 1})
	produce(t, b, "marked", 1, 2, 102)
	want(2, diagnose.Amount{N: 101, UpTo: true})
}
