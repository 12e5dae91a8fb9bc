//go:build integration

package mirror_test

import (
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/connecttest"
	"github.com/gregorhq/gregor/test/bench/kafka"
)

// apacheKafka is the address of an Apache Kafka broker.
type apacheKafka string

func (a apacheKafka) Addr() string { return string(a) }

// TestMoveFromApacheKafka is like TestMoveToAnotherCluster, but the old cluster runs Apache Kafka.
func TestMoveFromApacheKafka(t *testing.T) {
	jars, port := os.Getenv("GREGOR_KAFKA_JARS"), connecttest.FreePort(t)
	if jars == "" {
		t.Fatal("Apache Kafka is not installed; use make integration")
	}
	dir := t.TempDir()
	properties, format, err := kafka.WriteProperties(jars, dir, append(kafka.SingleNode(dir, port), "group.initial.rebalance.delay.ms=0"))
	if err != nil {
		t.Fatal(err)
	}
	if out, err := format.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	server := kafka.Server(jars, properties, "400m")
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = server.Process.Signal(syscall.SIGKILL)
		_ = server.Wait()
	})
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
}
