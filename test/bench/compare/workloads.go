package main

import (
	"fmt"
	"slices"
	"time"
)

// load runs on a cluster for about the given time, if it can choose its length.
type load func(c *cluster, d time.Duration) (figures, error)

// workload is a measurement of a single node or of a cluster.
type workload struct {
	name, what string
	title      string   // a few words for the chart
	columns    []string // the first is the workload's main figure
	leading    int      // the number of main figures, if there are several

	prepare     func(c *cluster) error // creates the topics that all turns share
	output      topicSpec              // each turn gets a new topic like this, named cluster.output
	run         load
	onlyOutput  bool // the load uses no other topic, so the configs of output decide what an acknowledgement guarantees
	fsyncsState bool // the load uses an internal topic too, and makes Kafka fsync that whenever it fsyncs output
	stores      bool // the main figure is how fast the nodes store records, so each round ends with a turn of the disk alone
	long        bool // a turn lasts so long that only the first of every roundsPerLongTurn rounds has one

	warm     load   // the load of the warm-up; nil for run
	pace     string // the figure that has to become steady; "" for the main figure
	rehearse bool   // a JVM also gets one turn that does not count, because warm differs from run
	newCode  bool   // the load shares little of the broker's code with producing, so a JVM may need as long as a new one
	oldCode  bool   // the load is that of an earlier workload, so a JVM that is warm needs no more
	java     bool   // the load uses the Java client

	fresh bool                     // each turn needs a new cluster, which gets a warm-up only if warm is set
	tls   bool                     // the load generators connect with TLS
	skip  func(system string) bool // reports whether to skip the named system; nil to run on all systems

	// These are for a workload that is fresh.
	settings     []string // of its nodes
	keepsData    bool     // it deletes nothing, so its nodes check retention only as often as by default
	largeVolumes bool     // each turn gets new volumes of the shape largeVolume

	// Set by selectWorkloads.
	systems []system
	check   bool // measure Kafka again after twice the warm-up
}

const roundsPerLongTurn = 3

func (w workload) hasTurnIn(round int) bool { return !w.long || round%roundsPerLongTurn == 0 }

// cold reports whether the workload measures nodes that have just started.
func (w workload) cold() bool { return w.fresh && w.warm == nil }

// workloads returns all workloads in the order in which they run. The first has many requests per second, which warms a
// JVM up soonest. Those that need new clusters come last, because they end the running ones.
func workloads(c config) []workload {
	b := builder{config: c}
	if c.onVolumes() {
		return b.volumeWorkloads()
	}
	clients := []workload{b.withJSON().javaProduce(1024, 1), b.withJSON().rdkafkaProduce(1024)}
	for _, size := range []int{1024, 100} {
		clients = append(clients, b.javaProduce(size, 1), b.javaConsume(size, 1), b.rdkafkaProduce(size), b.rdkafkaConsume(size),
			b.franzProduce(size), b.franzConsume(size))
	}
	clients = append(clients, b.pacedLatency(5000), b.chattyFleet(), b.heavyFleet(), b.fleetLimit())
	if c.cluster > 0 {
		clients = inCluster(clients)
		for _, w := range []workload{b.failover(), b.groupKills(), b.rolling(), b.frozen(), b.clusterPartitions()} {
			w.fresh, w.skip = true, isVariant
			clients = append(clients, b.afterProducing(w))
		}
		return append(clients, b.besideIdle(), b.simulationSpeed())
	}
	return slices.Concat(b.rawWorkloads(), clients, []workload{
		withLargeBatches(b.javaProduce(1024, 1, largeBatches)),
		b.javaProduce(100, 3), b.javaConsume(100, 3), b.javaLatency(), b.pacedLatency(20_000),
		b.javaProduce(10, 1), b.javaProduce(1000, 1), b.javaProduce(10_000, 1), b.javaProduce(100_000, 1),
		b.withTLS(b.rdkafkaProduce(1024)), b.withTLS(b.withJSON().rdkafkaProduce(1024)), b.withTLS(b.rdkafkaConsume(1024)),
		b.withTLS(b.withJSON().javaProduce(1024, 1)),
		b.javaTransactions(), b.smallTransactions(), b.afterProducing(b.groupLeave()), b.cleaner(),
		b.shareGroup("share-group", 300_000, false), b.shareGroup("share-group-confirmed", 40_000, true),
		smallRecords(), b.backlog(), b.retention(), b.partitions(), b.trickle(),
		b.idle(), b.connections(), b.idlePartitions(), b.restart(), b.cleanerGrowth(), b.acls("produce"), b.acls("fetch"),
	})
}

// inCluster gives workloads the names that they have in a cluster.
func inCluster(all []workload) []workload {
	for i := range all {
		all[i].name = "cluster-" + all[i].name
	}
	return all
}

type builder struct {
	config
	json bool // see withJSON
}

func (b builder) scaled(n float64) int { return max(int(n*b.scale), 1) }

// suitePartitions is the partition count of most topics, the same as in LinkedIn's published benchmark.
const suitePartitions = 6

var suite = topicSpec{partitions: suitePartitions}

// afterProducing gives a workload that has no throughput of its own a warm-up with small batches.
func (b builder) afterProducing(w workload) workload {
	w.output, w.pace = suite, "records_per_s"
	w.warm = func(c *cluster, d time.Duration) (figures, error) {
		return c.generate("rdload", "produce", c.bootstrap(), c.output, fmt.Sprint(d.Seconds(), "s"), randomValues(100), "batch.size=4096")
	}
	return w
}
