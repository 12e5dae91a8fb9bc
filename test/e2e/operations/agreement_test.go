//go:build integration

package operations

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

const day = 24 * time.Hour

// frequentChecks makes everything that expires go at once.
var frequentChecks = settings("log.retention.check.interval.ms=200", "log.cleaner.backoff.ms=200",
	"offsets.retention.check.interval.ms=200", "producer.id.expiration.check.interval.ms=200", "remote.log.manager.task.interval.ms=200",
	"auto.replica.rebalance.delay.ms=500", "offsets.topic.num.partitions=3", "broker.session.timeout.ms=4000")

// setWeek makes retention go by timestamps.
var setWeek = settings("log.retention.hours=168")

// produceOld writes records of some age to all partitions of a topic.
func produceOld(c *cluster, topic string, count int, age time.Duration) {
	c.Helper()
	client := c.Client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	defer client.Close()
	var records []*kgo.Record
	for range count {
		records = append(records, &kgo.Record{Topic: topic, Value: fmt.Append(nil, harness.Unique()), Timestamp: time.Now().Add(-age)})
	}
	c.Check(client.ProduceSync(c.Context(), records...).FirstErr())
	for _, r := range records {
		c.Acked[harness.PositionOf(r)] = string(r.Value)
	}
}

// awaitChecks returns when each running node has applied retention by time at least once from start to end.
func awaitChecks(c *cluster) {
	c.Helper()
	nodes := len(c.Addresses())
	topic := fmt.Sprint("canary-", harness.Unique())
	c.Run("gregor topic create %s -p %d -r 1 -c retention.ms=1000 -c retention.bytes=-1 -c cleanup.policy=delete", topic, nodes)
	for range 2 {
		produceOld(c, topic, nodes, time.Hour)
		awaitEmpty(c, topic)
	}
	c.Run("gregor topic delete %s", topic)
}

func awaitEmpty(c *cluster, topic string) {
	c.Helper()
	client := c.Client()
	defer client.Close()
	c.Eventually("retention has emptied "+topic, func() bool {
		starts, err1 := kadm.NewClient(client).ListStartOffsets(c.Context(), topic)
		ends, err2 := kadm.NewClient(client).ListEndOffsets(c.Context(), topic)
		empty := err1 == nil && err2 == nil && starts.Error() == nil && ends.Error() == nil
		ends.Each(func(end kadm.ListedOffset) { empty = empty && starts[topic][end.Partition].Offset == end.Offset })
		return empty
	})
}

// awaitWarning returns the output of gregor status once that has some words. A warning does not change its exit status.
func awaitWarning(c *cluster, words string) (out string) {
	c.Helper()
	c.Eventually("gregor status says "+words, func() bool {
		out, _ = c.Try("gregor status --timeout 5s")
		return strings.Contains(strings.Join(strings.Fields(out), " "), words)
	})
	return out
}

func awaitNoWarning(c *cluster, words string) {
	c.Helper()
	c.Eventually("gregor status no longer says "+words, func() bool {
		out, err := c.Try("gregor status --timeout 5s")
		return err == nil && !strings.Contains(out, words)
	})
}

// awaitLeading elects preferred leaders until a node leads a partition of a topic.
func awaitLeading(c *cluster, id int32, topic string) {
	c.Helper()
	client := c.Client()
	defer client.Close()
	c.Eventually(fmt.Sprintf("node %d leads a partition of %s", id, topic), func() bool {
		_, _ = c.Try("gregor partition elect")
		topics, err := kadm.NewClient(client).ListTopics(c.Context(), topic)
		return err == nil && slices.ContainsFunc(topics[topic].Partitions.Sorted(), func(p kadm.PartitionDetail) bool { return p.Leader == id })
	})
}

func TestNodeWithoutTheOthersRetentionDeletesNothing(t *testing.T) {
	t.Parallel()
	forever := settings("log.retention.ms=-1", "min.insync.replicas=2")
	c := startCluster(t, 3, slices.Concat(frequentChecks, forever)...)
	c.Run("gregor topic create old -p 8 -r 3")
	produceOld(c, "old", 800, 30*day)

	c.Add(slices.Concat(frequentChecks, setWeek, []string{"--join", c.Nodes[0].Address})...).Start()
	awaitLeading(c, 3, "old")
	awaitChecks(c)
	c.ExpectAll("old")
	awaitWarning(c, "min.insync.replicas: 2 on nodes 0, 1 and 2; 1 on node 3")
	status := awaitWarning(c, "log.retention.ms: -1 on nodes 0, 1 and 2; 604800000 on node 3")

	c.Run("%s", c.Find(status, `gregor config set --broker-defaults \S*log.retention.ms=-1\S*`))
	awaitNoWarning(c, "log.retention.ms")
	awaitChecks(c)
	c.ExpectAll("old")
}

func TestCopiesGetTheRetentionInForce(t *testing.T) {
	t.Parallel()
	bucket := "file://" + t.TempDir()
	flags := append(slices.Clone(frequentChecks), "--bucket", bucket)
	c := startCluster(t, 1, slices.Concat(flags, settings("log.retention.hours=1"))...)
	c.Add(slices.Concat(flags, settings("log.retention.ms=-1"), []string{"--join", c.Nodes[0].Address})...).Start()
	awaitWarning(c, "-1 on node 1; 3600000 on node 0")
	c.Run("gregor topic create old -p 2 -r 2")
	produceOld(c, "old", 10, day)

	standby := startCluster(t, 1, slices.Concat(frequentChecks, settings("log.retention.ms=-1"))...)
	standby.Acked = c.Acked
	standby.Run("gregor link create move --from %s", c.Nodes[0].Address)
	standby.Eventually("the link is promoted", standby.Succeeds("gregor link promote move"))
	awaitChecks(standby)
	standby.ExpectAll("old")

	c.Eventually("the backup runs", c.Succeeds("gregor backup start"))
	c.Run("gregor backup now")
	if steps := c.Run("gregor restore --from %s --data-dir restored", bucket); !strings.Contains(steps, "log.retention.ms=-1") {
		t.Errorf("the restored cluster is to start without the retention that was in force:\n%s", steps)
	}
}

func TestRetentionChangesNodeByNode(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, slices.Concat(frequentChecks, settings("log.retention.hours=240"))...)
	c.Run("gregor topic create recent -p 3 -r 3 && gregor topic create ancient -p 3 -r 3")
	produceOld(c, "recent", 30, 5*day)
	for i, n := range c.Nodes {
		n.Stop()
		n.Start(settings("log.retention.ms=3600000")...)
		c.AwaitHealthy()
		if i == 1 { // a majority has the new value
			produceOld(c, "ancient", 30, 20*day)
			awaitEmpty(c, "ancient")
			c.ExpectAll("recent")
		}
	}
	awaitEmpty(c, "recent")
	awaitNoWarning(c, "differ")
}

func TestDeadNodeHasNoVeto(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2, slices.Concat(frequentChecks, setWeek)...)
	keeper := c.Add(slices.Concat(frequentChecks, settings("log.retention.ms=-1"), []string{"--join", c.Nodes[0].Address})...).Start()
	awaitWarning(c, "-1 on node 2")
	c.Run("gregor topic create old -p 3 -r 3")
	produceOld(c, "old", 30, 30*day)
	awaitChecks(c)
	c.ExpectAll("old")
	keeper.Kill()
	awaitEmpty(c, "old")
}

func TestOneBrokersRetentionIsItsOwn(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, frequentChecks...)
	c.Run("gregor topic create here -p 1 -r 1 && gregor topic create there -p 1 -r 1")
	c.Run("gregor partition move here --to 2 --wait && gregor partition move there --to 1 --wait")
	produceOld(c, "here", 10, day)
	produceOld(c, "there", 10, day)
	c.Run("%s --entity-type brokers --entity-name 2 --alter --add-config log.retention.ms=60000", kafkaConfigs(c))
	awaitEmpty(c, "here")
	c.ExpectAll("there")
	awaitNoWarning(c, "differ")

	// A new node with that id starts without the setting.
	c.Run("gregor topic delete here")
	c.Nodes[2].Stop()
	c.Eventually("the node is removed", c.Succeeds("gregor cluster remove 2"))
	c.Add(append(slices.Clone(frequentChecks), "--join", c.Nodes[0].Address, "--node-id", "2")...).Start()
	c.Run("gregor partition move there --to 2 --wait")
	awaitChecks(c)
	c.ExpectAll("there")
}

func kafkaConfigs(c *cluster) string {
	return javaTool("ConfigCommand") + " --bootstrap-server " + c.Nodes[0].Address
}

// startWithClocks starts nodes, each with a clock that the test can shift.
func startWithClocks(t *testing.T, size int, flags ...string) (*cluster, []*harness.Clock) {
	c := harness.NewCluster(t, *skewedBinary)
	var clocks []*harness.Clock
	for i := range size {
		n := c.Add(slices.Concat(frequentChecks, flags)...)
		if i > 0 {
			n.Flags = append(n.Flags, "--join", c.Nodes[0].Address)
		}
		clocks = append(clocks, n.OwnClock())
		n.Start()
	}
	c.AwaitHealthy()
	return c, clocks
}

func TestFastClockDeletesNothing(t *testing.T) {
	t.Parallel()
	bucket := "file://" + t.TempDir()
	c, clocks := startWithClocks(t, 3, "--bucket", bucket, "--set", "offsets.retention.minutes=1440")
	c.Run("gregor topic create plain -p 3 -r 3 -c retention.ms=86400000")
	c.Run("gregor topic create tiered -p 3 -r 3 -c retention.ms=86400000 " + tiered)
	c.Run("gregor topic create table -p 3 -r 3 -c cleanup.policy=compact -c segment.ms=100 -c min.cleanable.dirty.ratio=0")
	c.Run("gregor topic create jobs -p 3 -r 3 -c timed.delivery.enable=true")
	c.Eventually("the backup runs", c.Succeeds("gregor backup start --retention 1h"))
	c.Produce("plain", 300, 100)
	c.Produce("tiered", 300, 1000)
	client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	admin := kadm.NewClient(client)
	inAnHour := fmt.Append(nil, time.Now().Add(time.Hour).UnixMilli())
	toEach := func(r kgo.Record) {
		for partition := range int32(3) {
			r := r
			r.Partition = partition
			c.Check(client.ProduceSync(c.Context(), &r).FirstErr())
		}
	}
	toEach(kgo.Record{Topic: "table", Key: []byte("deleted")})
	toEach(kgo.Record{Topic: "jobs", Value: []byte("delayed"), Headers: []kgo.RecordHeader{{Key: "deliver-at", Value: inAnHour}}})
	toEach(kgo.Record{Topic: "jobs", Value: []byte("expiring"), Headers: []kgo.RecordHeader{{Key: "expires-at", Value: inAnHour}}})
	var groups []string
	for i := range 12 {
		groups = append(groups, fmt.Sprint("group-", i))
		var offsets kadm.Offsets
		offsets.AddOffset("plain", 0, 7, -1)
		c.Eventually("the offset is committed", func() bool { return admin.CommitAllOffsets(c.Context(), groups[i], offsets) == nil })
	}
	awaitChecks(c)
	c.Run("gregor backup now")
	backedUp := time.Now()

	for id, clock := range clocks { // one of them is the controller
		clock.Shift(2*day + time.Hour)
		awaitWarning(c, fmt.Sprintf("Node %d has a clock that is 2 days ahead", id))
		toEach(kgo.Record{Topic: "table", Key: []byte("other"), Value: []byte("compacts the tombstone's segment")})
		c.Run("gregor backup now")
		awaitChecks(c)
		if jobs := c.Run("gregor consume jobs -e"); strings.Count(jobs, "expiring") != 3 || strings.Contains(jobs, "delayed") {
			t.Errorf("with a fast clock on node %d, a consumer gets %q", id, jobs)
		}
		clock.Shift(0)
		awaitNoWarning(c, "clock")
	}

	c.ExpectAll("plain", "tiered")
	for partition := range int32(3) {
		if _, kept := c.Read("table")[position{Topic: "table", Partition: partition}]; !kept {
			t.Errorf("the tombstone of partition %d is gone", partition)
		}
	}
	for _, group := range groups {
		if offsets, err := admin.FetchOffsets(c.Context(), group); err != nil || offsets["plain"][0].At != 7 {
			t.Errorf("%s has the offsets %v: %v", group, offsets, err)
		}
	}
	producers, err := admin.DescribeProducers(c.Context(), kadm.TopicsSet{"plain": {0: {}, 1: {}, 2: {}}})
	if err != nil || len(producers.SortedProducers()) != 3 {
		t.Errorf("the partitions know the producers %v: %v", producers, err)
	}
	c.Run("gregor restore --from %s --data-dir restored --time %s", bucket, backedUp.UTC().Format(time.RFC3339Nano))
}

func TestFastClockDoesNotWinWhenTheOtherNodeDies(t *testing.T) {
	t.Parallel()
	c, clocks := startWithClocks(t, 2)
	c.Run("gregor topic create week -p 2 -r 2")
	c.Produce("week", 20, 100)
	clocks[0].Shift(30*day + time.Hour)
	awaitWarning(c, "Node 0 has a clock that is 30 days ahead")
	c.Nodes[1].Stop()
	awaitChecks(c) // the dead node has no veto
	c.ExpectAll("week")
	awaitWarning(c, "Node 0 has a clock that is 30 days ahead")
}

func TestForecastKnowsEachNodesMinInSync(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2, frequentChecks...)
	c.Add(slices.Concat(frequentChecks, settings("min.insync.replicas=3"), []string{"--join", c.Nodes[0].Address})...).Start()
	c.AwaitHealthy()
	c.Run("gregor topic create own -p 3 -r 3 -c min.insync.replicas=1")
	awaitWarning(c, "3 on node 2")
	c.Eventually("the loss of node 0 is safe", c.Succeeds("gregor cluster what-if --lose 0"))
	c.Run("gregor topic create inherits -p 3 -r 3")
	if out, err := c.Try("gregor cluster what-if --lose 0"); err == nil || !strings.Contains(out, "inherits") {
		t.Errorf("node 2 would refuse writes, but the forecast is %q", out)
	}
	c.Nodes[0].Stop()
	if out := c.AwaitProblem("Node 0"); strings.Contains(out, "can still read and write") {
		t.Errorf("node 2 refuses writes, but the status is %q", out)
	}
}

func TestSlowLeaderStampsTheMajoritysTime(t *testing.T) {
	t.Parallel()
	c, clocks := startWithClocks(t, 3)
	c.Run("gregor topic create stamped -p 3 -r 3 -c retention.ms=86400000 -c message.timestamp.type=LogAppendTime")
	c.Run("gregor topic create plain -p 3 -r 3 && gregor topic create posted -r 3 -c retention.ms=86400000")
	clocks[0].Shift(-2*day - time.Hour)
	c.Produce("stamped", 30, 100)
	c.Produce("plain", 30, 100) // by the leader's own clock, their timestamps are too far ahead
	awaitWarning(c, "Node 0 has a clock")
	c.Run("curl -sf --data-binary posted http://%s/rest/v1/topics/posted/records", c.Nodes[0].HTTP)
	c.Nodes[0].Stop()
	c.Nodes[0].Start()
	awaitLeading(c, 0, "stamped")
	c.Produce("stamped", 30, 100)
	awaitWarning(c, "Node 0 has a clock that is 2 days behind")
	awaitChecks(c) // and it has no veto
	c.ExpectAll("stamped", "plain")
	if posted := c.Read("posted"); len(posted) != 1 {
		t.Errorf("of the record that the slow node's gateway has taken, %v is left", posted)
	}

	// Of two clocks, neither is a majority. The records stay, and the timestamps stay right.
	c.Nodes[2].Stop()
	awaitWarning(c, "No majority of the nodes has the same time")
	c.Produce("stamped", 30, 100)
	c.Nodes[2].Start()
	c.AwaitHealthy()
	awaitChecks(c)
	c.ExpectAll("stamped", "plain")
}
