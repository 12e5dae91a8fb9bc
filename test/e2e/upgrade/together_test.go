//go:build integration && connectors

package main

// Each feature has tests of its own, but one feature can stop another: a stream application trims its topics, and a link that was
// behind then meets a gap. So this test runs them side by side through an upgrade and a failover.
//
//	PostgreSQL → change data capture → Iceberg, JDBC
//	orders, payments → testdata/checkout → settled, counted
//	orders → continuous queries → revenue, totals
//
// The cluster tiers and backs up to an S3 server, and a standby has a link to it. No outage has a fixed length. Each lasts until the
// applications have deleted records that the absent peer has never seen.

import (
	"flag"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/relay"
)

var previousCheckout = flag.String("previous-checkout", "", "path of testdata/checkout, built with the library of the previous release")

// release is where an upgrade starts.
type release struct{ gregor, checkout string }

// site is a cluster with all features in use, and its peers.
type site struct {
	*pipelines
	from    release
	began   time.Time
	standby *harness.Cluster
	lake    *icebergtest.Servers
	python  *icebergtest.PyIceberg
	bucket  *relay.Relay // between the nodes and their bucket
	shop    *shop

	instances [2]*harness.Process // of checkout
	stateDirs [2]string
}

func TestFeaturesRunTogether(t *testing.T) {
	if *previous == "" || *previousCheckout == "" {
		t.Fatal(`run this test with "make upgrade-together"`)
	}
	today := buildToday(t, "checkout")
	s := startSite(t, release{*previous, *previousCheckout})
	stopShop := s.shop.open(s.Cluster, s.postgres)
	defer stopShop()
	s.awaitFirstResults()
	s.breakOldLink()
	s.upgradeNodes()
	s.upgradeStandby()
	s.upgradeCheckout(today)
	s.loseStandbyAndBucket()
	stopShop()
	s.checkMainCluster()
	s.failOver(today)
	s.checkStandby()
}

// step says in the log what the test does next, so that a failure has its context.
func (s *site) step(format string, arguments ...any) {
	s.Helper()
	s.Logf("=== %v: %s", time.Since(s.began).Round(time.Second), fmt.Sprintf(format, arguments...))
}

// A consumer waits for records that only an absent bucket has. So the applications' inputs stay on the disks until that outage is over.
const (
	uploaded = "-c remote.storage.enable=true -c segment.ms=3000"
	tiered   = uploaded + " -c local.retention.ms=1000"
)

func startSite(t *testing.T, from release) *site {
	const binary = "../../../bin/gregor"
	s := &site{from: from, began: time.Now(), standby: harness.NewCluster(t, binary), shop: newShop(),
		lake: icebergtest.StartServers(t), python: icebergtest.StartPyIceberg(t)}
	s.pipelines = &pipelines{t: t, postgres: connecttest.StartPostgres(t), Cluster: harness.NewCluster(t, binary)}
	s.bucket = relay.Start(t, s.lake.Store)
	s.Env = []string{"AWS_ACCESS_KEY_ID=" + icebergtest.Key, "AWS_SECRET_ACCESS_KEY=" + icebergtest.Secret}

	s.step("start three nodes and a standby of the previous release")
	bucket := fmt.Sprintf("s3://%s/nodes?region=%s&endpoint=http://%s", icebergtest.Bucket, icebergtest.Region, s.bucket.Address)
	for i := range nodeCount {
		n := s.Add("--bucket", bucket)
		n.Set("log.retention.check.interval.ms=1000", "remote.log.manager.task.interval.ms=1000",
			"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3")
		if i > 0 {
			n.Flags = append(n.Flags, "--join", s.Nodes[0].Address)
		}
	}
	for _, n := range append(slices.Clone(s.Nodes), s.standby.Add()) {
		n.Binary = from.gregor
		n.Start()
	}
	s.Settle()
	for _, c := range []*harness.Cluster{s.Cluster, s.standby} { // otherwise, commands would try the usual port
		c.Env = append(c.Env, "GREGOR_CONNECT=http://"+c.Nodes[0].HTTP+"/connect", "GREGOR_REGISTRY=http://"+c.Nodes[0].HTTP+"/registry")
	}
	s.Run("%s topic create orders payments -p 2 -r 3 %s", from.gregor, uploaded)
	s.Run("%s topic create settled counted -p 2 -r 3 %s", from.gregor, tiered)
	s.Run("%s backup start --interval 2s", from.gregor)
	s.startCapture()
	// With these topics, the standby runs the connectors and the queries after a failover.
	s.standby.Run("%s link create main --from %s --topics '.*,_connect-configs,_connect-offsets,_connect-status' --exclude-topics restored",
		from.gregor, strings.Join(s.Addresses(), ","))
	s.startCheckout(s.Cluster, from.checkout)
	s.startQueries()
	return s
}

func (s *site) startCapture() {
	const topic = "db.public.stock"
	s.postgres.Run("CREATE TABLE stock (id int PRIMARY KEY, n int)")
	s.Run("%s topic create %s -p 2 -r 3 %s", s.from.gregor, topic, tiered)
	configs := map[string]map[string]string{
		"capture": {"connector.class": "PostgresConnector", "topic.prefix": "db", "table.include.list": "public.stock",
			"database.hostname": "127.0.0.1", "database.port": fmt.Sprint(s.postgres.Port), "database.user": "postgres",
			"database.dbname": "postgres", "publication.autocreate.mode": "filtered"},
		"lake": {"connector.class": "IcebergSink", "topics": topic, "iceberg.tables": "lake.stock",
			"iceberg.tables.upsert-mode-enabled": "true", "iceberg.control.commit.interval-ms": "3000"},
		"copy": s.sink(fmt.Sprintf("jdbc:postgresql://127.0.0.1:%d/postgres", s.postgres.Port), topic, "stock_copy"),
	}
	maps.Copy(configs["lake"], s.lake.Config())
	maps.Copy(configs["copy"], map[string]string{"pk.mode": "record_key", "delete.enabled": "true"})
	for name, config := range configs {
		harness.Retry(s.t, func() error { return s.put(name, config) })
	}
}

// startCheckout starts all instances without local state.
func (s *site) startCheckout(c *harness.Cluster, program string) {
	for i := range s.instances {
		s.stateDirs[i] = s.TempDir()
		s.launchCheckout(c, i, program)
	}
	for i := range s.instances {
		s.awaitTask(i)
	}
}

func (s *site) launchCheckout(c *harness.Cluster, i int, program string) {
	s.instances[i] = harness.Launch(s.t, exec.Command(program, strings.Join(c.Addresses(), ","), s.stateDirs[i]))
}

func (s *site) awaitTask(i int) {
	hasTask := func() bool { return strings.Contains(s.instances[i].Log(), "started") }
	s.Check(s.instances[i].Await(s.Context(), harness.Patience, harness.Until("the instance of checkout has a task", hasTask)))
}

// queries has the statements by name. Without an idle timeout, only records close windows, however long an outage lasts.
var queries = map[string]string{
	"revenue": `SET 'table.exec.source.idle-timeout' = '0';
		CREATE TEMPORARY TABLE orders (customer STRING, cents BIGINT, WATERMARK FOR _timestamp AS _timestamp - INTERVAL '40' SECOND);
		CREATE TABLE revenue AS SELECT customer, window_start, SUM(cents) AS cents
		FROM TUMBLE(TABLE orders, DESCRIPTOR(_timestamp), INTERVAL '10' SECOND) GROUP BY customer, window_start, window_end;`,
	"totals": `CREATE TEMPORARY TABLE orders (customer STRING, cents BIGINT);
		CREATE TABLE totals AS SELECT customer, SUM(cents) AS cents FROM orders GROUP BY customer;`,
}

func (s *site) startQueries() {
	for _, script := range queries {
		s.Run("%s sql <<'EOF'\n%s\nEOF", s.from.gregor, script)
	}
}

func (s *site) awaitFirstResults() {
	s.step("wait for the first results, and for their copies")
	for _, topic := range s.internalTopics("checkout-", false) {
		s.Run("%s topic alter %s %s", s.from.gregor, topic, uploaded)
	}
	s.awaitTrimsPastNow(s.internalTopics("checkout-", false))
	s.awaitLink("copies all topics", func(t linkedTopic) bool { return t.State == wire.Copying })
}

func (s *site) breakOldLink() {
	s.step("stop the old standby, so that its link meets a gap")
	trimmed := s.internalTopics("checkout-", true)
	s.standby.Nodes[0].Stop()
	s.awaitTrimsPastNow(trimmed)
	s.standby.Nodes[0].Start()
	s.awaitRecoveredLink()
}

func (s *site) upgradeNodes() {
	for i, n := range s.Nodes {
		s.step("upgrade node %d", i)
		n.Stop()
		s.awaitTrimsPastNow(s.internalTopics("checkout-", false))
		n.Binary = s.Binary
		n.Start()
		s.Settle()
	}
}

func (s *site) upgradeStandby() {
	s.step("upgrade the standby, whose link must recover without a command")
	n := s.standby.Nodes[0]
	n.Stop()
	n.Binary = s.Binary
	n.Start()
	s.awaitRecoveredLink()
}

func (s *site) upgradeCheckout(today string) {
	for i := range s.instances {
		s.step("upgrade instance %d of the application", i)
		s.Check(s.instances[i].Stop(harness.Patience))
		s.launchCheckout(s.Cluster, i, today)
		s.awaitTask(i)
	}
}

func (s *site) loseStandbyAndBucket() {
	s.step("stop the new standby, and cut the nodes off from the bucket")
	s.standby.Nodes[0].Stop()
	s.bucket.Redirect(harness.Address())
	s.bucket.CutAfter(1)
	s.awaitTrimsPastNow(s.internalTopics("", true))
	s.bucket.CutAfter(0)
	s.bucket.Redirect(s.lake.Store)
	s.Run("gregor topic alter orders payments %s", tiered)
	s.standby.Nodes[0].Start()
	s.awaitRecoveredLink()
}

func (s *site) checkMainCluster() {
	s.step("the inputs have stopped: compare the tables with their source")
	s.awaitTables()
	s.step("wait for a lag of zero")
	s.awaitIdleApplications(s.Cluster)
	s.step("check tiering and the backup")
	s.Eventually("the bucket has tiered records", func() bool {
		for object := range s.lake.Client.ListObjectsIter(s.Context(), icebergtest.Bucket, minio.ListObjectsOptions{Prefix: "nodes/", Recursive: true}) {
			if strings.Contains(object.Key, "/tiered/") {
				return true
			}
		}
		return false
	})
	s.Run("gregor backup now --timeout 100s && gregor backup verify --require-current")
	s.Run("gregor restore --from '%s' --topic orders --as restored --set remote.storage.enable=false", s.Nodes[0].Flags[1])
	for _, topic := range []string{"orders", "restored"} {
		s.awaitEqual("the topic "+topic, s.shop.orderValues(), func() []string { return committedValues(s.Cluster, topic) })
	}
	s.AwaitHealthy()
}

func (s *site) failOver(today string) {
	s.step("stop the application, and wait until the link has no lag")
	for _, instance := range s.instances {
		s.Check(instance.Stop(harness.Patience))
	}
	s.awaitLink("has no lag", func(t linkedTopic) bool { return t.isSound() && t.Lag == 0 })

	s.step("lose the main cluster, fail over, and resume")
	for _, n := range s.Nodes {
		n.Kill()
	}
	s.standby.Run("gregor link failover main --yes")
	s.startCheckout(s.standby, today)
	s.handOverTable()
}

// handOverTable follows the remedy of the Iceberg sink, which does not take a table from another cluster without the operator's consent.
func (s *site) handOverTable() {
	url := "http://" + s.standby.Nodes[0].HTTP + "/connect/connectors/lake"
	var problems string
	harness.Retry(s.t, func() error {
		if problems = fmt.Sprint(connecttest.Problems(url)); !strings.Contains(problems, "in the other cluster") {
			return fmt.Errorf("the Iceberg sink does not say that its table belongs to the main cluster: %s", problems)
		}
		return nil
	})
	s.Check(connecttest.Call("PATCH", url+"/config", map[string]string{"iceberg.accept": s.Find(problems, `iceberg\.accept=(\w+)`)}))
}

func (s *site) checkStandby() {
	s.step("write more input to the standby, and compare all results with the model")
	s.shop.finish(s.standby, s.postgres)
	s.awaitIdleApplications(s.standby)
	for topic, want := range map[string][]string{"settled": s.shop.settled(), "counted": s.shop.counted()} {
		s.awaitEqual("the topic "+topic, want, func() []string { return committedValues(s.standby, topic) })
	}
	s.awaitEqual("the topic revenue", s.shop.revenue(), func() []string { return committedValues(s.standby, "revenue") })
	s.awaitEqual("the topic totals", s.shop.totals(), func() []string { return latestValues(s.standby, "totals") })
	s.awaitTables()
	harness.Retry(s.t, func() error {
		if out, err := s.standby.Try("gregor status --timeout 5s"); err != nil || strings.Contains(out, "warning") {
			return fmt.Errorf("the standby is not healthy: %s", out)
		}
		return nil
	})
	s.step("done")
}
