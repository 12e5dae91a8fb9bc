//go:build integration && links

package operations

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// java returns the command line of a small JVM. jars is the variable that names their directory.
func java(jars string, arguments ...string) []string {
	return append([]string{"java", "-Xmx400m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
		"-cp", os.Getenv(jars) + "/*"}, arguments...)
}

const newestJars, oldestJars = "GREGOR_LINK_JARS", "GREGOR_OLDEST_KAFKA_JARS"

// configureKafka writes a broker's settings, and returns their file.
func configureKafka(n *node, lines ...string) string {
	lines = append(lines, "log.dirs="+n.Dir, "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "group.initial.rebalance.delay.ms=0",
		"log.cleaner.backoff.ms=1000", "log.cleaner.dedupe.buffer.size=8000000", "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000", "auto.create.topics.enable=false")
	n.Cluster.Check(os.WriteFile(n.Dir+".properties", []byte(strings.Join(lines, "\n")), 0o600))
	return n.Dir + ".properties"
}

// startKafka starts three nodes of Apache Kafka. Their controllers listen on node.http.
func startKafka(t *testing.T) *cluster {
	c := newCluster(t)
	voters := fmt.Sprintf("0@%s,1@%s,2@%s", c.Add().HTTP, c.Add().HTTP, c.Add().HTTP)
	for id, n := range c.Nodes {
		file := configureKafka(n, "process.roles=broker,controller", fmt.Sprint("node.id=", id), "controller.quorum.voters="+voters,
			"listeners=PLAINTEXT://"+n.Address+",CONTROLLER://"+n.HTTP, "controller.listener.names=CONTROLLER",
			"default.replication.factor=3", "min.insync.replicas=2", "broker.session.timeout.ms=4000", "broker.heartbeat.interval.ms=500")
		c.Run("'%s' format -t 5L6g3nShT-eMCtK--X86sw -c %s", strings.Join(java(newestJars, "kafka.tools.StorageTool"), "' '"), file)
		n.LaunchCommand(java(newestJars, "kafka.Kafka", file))
	}
	awaitInSync(c)
	return c
}

// startOldestKafka starts one node of Kafka 2.8, and ZooKeeper.
func startOldestKafka(t *testing.T) *cluster {
	c, keeper := newCluster(t), newCluster(t).Add()
	host, port, _ := strings.Cut(keeper.Address, ":")
	c.Check(os.WriteFile(keeper.Dir+".cfg", fmt.Appendf(nil, "dataDir=%s\nclientPortAddress=%s\nclientPort=%s\nadmin.enableServer=false\n", keeper.Dir, host, port), 0o600))
	keeper.LaunchCommand(java(oldestJars, "-Dzookeeper.jmx.log4j.disable=true", "org.apache.zookeeper.server.ZooKeeperServerMain", keeper.Dir+".cfg"))
	n := c.Add()
	n.LaunchCommand(java(oldestJars, "kafka.Kafka", configureKafka(n, "broker.id=0", "listeners=PLAINTEXT://"+n.Address, "zookeeper.connect="+keeper.Address,
		"zookeeper.connection.timeout.ms=60000", "offsets.topic.replication.factor=1", "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1")))
	awaitInSync(c)
	return c
}

// awaitInSync waits until each node answers, and sees all nodes and replicas. It works for Kafka and for Gregor.
func awaitInSync(c *cluster) {
	c.Helper()
	for _, n := range c.Nodes {
		c.Eventually("all replicas are in sync for "+n.Address, func() bool {
			client := c.Client(kgo.SeedBrokers(n.Address), kgo.RequestRetries(0))
			defer client.Close()
			ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
			defer cancel()
			m, err := kadm.NewClient(client).Metadata(ctx)
			whole := err == nil && len(m.Brokers) == len(c.Nodes)
			m.Topics.EachPartition(func(p kadm.PartitionDetail) { whole = whole && p.Leader >= 0 && len(p.ISR) == len(p.Replicas) })
			return whole
		})
	}
}
