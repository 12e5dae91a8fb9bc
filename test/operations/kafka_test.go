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
func (n *node) configureKafka(lines ...string) string {
	lines = append(lines, "log.dirs="+n.dir, "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "group.initial.rebalance.delay.ms=0",
		"log.cleaner.backoff.ms=1000", "log.cleaner.dedupe.buffer.size=8000000", "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000", "auto.create.topics.enable=false")
	n.c.check(os.WriteFile(n.dir+".properties", []byte(strings.Join(lines, "\n")), 0o600))
	return n.dir + ".properties"
}

// startKafka starts three nodes of Apache Kafka. Their controllers listen on node.http.
func startKafka(t *testing.T) *cluster {
	c := newCluster(t)
	voters := fmt.Sprintf("0@%s,1@%s,2@%s", c.add().http, c.add().http, c.add().http)
	for id, n := range c.nodes {
		file := n.configureKafka("process.roles=broker,controller", fmt.Sprint("node.id=", id), "controller.quorum.voters="+voters,
			"listeners=PLAINTEXT://"+n.address+",CONTROLLER://"+n.http, "controller.listener.names=CONTROLLER",
			"default.replication.factor=3", "min.insync.replicas=2", "broker.session.timeout.ms=4000", "broker.heartbeat.interval.ms=500")
		c.run("'%s' format -t 5L6g3nShT-eMCtK--X86sw -c %s", strings.Join(java(newestJars, "kafka.tools.StorageTool"), "' '"), file)
		n.launchCommand(java(newestJars, "kafka.Kafka", file))
	}
	c.awaitInSync()
	return c
}

// startOldestKafka starts one node of Kafka 2.8, and ZooKeeper.
func startOldestKafka(t *testing.T) *cluster {
	c, keeper := newCluster(t), newCluster(t).add()
	host, port, _ := strings.Cut(keeper.address, ":")
	c.check(os.WriteFile(keeper.dir+".cfg", fmt.Appendf(nil, "dataDir=%s\nclientPortAddress=%s\nclientPort=%s\nadmin.enableServer=false\n", keeper.dir, host, port), 0o600))
	keeper.launchCommand(java(oldestJars, "-Dzookeeper.jmx.log4j.disable=true", "org.apache.zookeeper.server.ZooKeeperServerMain", keeper.dir+".cfg"))
	n := c.add()
	n.launchCommand(java(oldestJars, "kafka.Kafka", n.configureKafka("broker.id=0", "listeners=PLAINTEXT://"+n.address, "zookeeper.connect="+keeper.address,
		"zookeeper.connection.timeout.ms=60000", "offsets.topic.replication.factor=1", "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1")))
	c.awaitInSync()
	return c
}

// awaitInSync waits until each node answers, and sees all nodes and replicas. It works for Kafka and for Gregor.
func (c *cluster) awaitInSync() {
	c.Helper()
	for _, n := range c.nodes {
		c.eventually("all replicas are in sync for "+n.address, func() bool {
			client := c.client(kgo.SeedBrokers(n.address), kgo.RequestRetries(0))
			defer client.Close()
			ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
			defer cancel()
			m, err := kadm.NewClient(client).Metadata(ctx)
			whole := err == nil && len(m.Brokers) == len(c.nodes)
			m.Topics.EachPartition(func(p kadm.PartitionDetail) { whole = whole && p.Leader >= 0 && len(p.ISR) == len(p.Replicas) })
			return whole
		})
	}
}
