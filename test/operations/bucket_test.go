//go:build integration

package operations

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/app/buckets/buckettest"
	"github.com/gregorhq/gregor/internal/service/admin"
)

const tiered = "-c remote.storage.enable=true -c local.retention.bytes=1 -c internal.segment.bytes=20000"

var quickUploads = []string{"--set", "remote.log.manager.task.interval.ms=1000"}

// startSecure starts three secure nodes, and makes the admin the user of all commands and clients.
func (c *cluster) startSecure() {
	first := c.nodes[0].start("--secure")
	c.run("test -e admin.properties || cp %s/secrets/admin.properties .", first.dir)
	login, err := admin.ParseClientProperties(c.output("cat admin.properties"))
	c.check(err)
	c.login, err = login.Options()
	c.check(err)
	c.env = append(c.env, "GREGOR_CLIENT="+c.home+"/admin.properties")
	for _, n := range c.nodes[1:] {
		n.start("--join", c.find(c.run("gregor cluster invite"), `--join (\S+)`))
	}
}

func TestAllDisksAreLost(t *testing.T) {
	t.Parallel()
	for _, scheme := range []string{"s3", "azblob"} {
		t.Run(scheme, func(t *testing.T) {
			t.Parallel()
			loseAllDisks(newCluster(t), buckettest.Start(t, scheme))
		})
	}
}

func loseAllDisks(c *cluster, store *buckettest.Server) {
	c.env = slices.Clone(buckettest.Environment)
	c.run("head -c 32 /dev/urandom | base64 >key")
	for range 3 {
		c.add(append([]string{"--bucket", store.URL, "--bucket-key", "key", "--set", "auto.replica.rebalance.delay.ms=1000",
			"--set", "offsets.topic.num.partitions=3", "--set", "transaction.state.log.num.partitions=3"}, quickUploads...)...)
	}
	c.startSecure()
	c.run("gregor topic create transfers -p %d -c local.retention.ms=3000 %s", transferPartitions, tiered)
	c.run("gregor user create shop && gregor user allow shop --consume transfers --group java --group kcat")
	c.eventually("the backup runs", c.succeeds("gregor backup start --retention 5m"))
	early := c.transfer("first")
	java := javaTool("consumer.ConsoleConsumer") + " --command-config shop/java.properties --topic transfers --group java --from-beginning " +
		"--isolation-level read_committed --bootstrap-server $GREGOR_BOOTSTRAP --max-messages %d"
	const kcat = "kcat -q -F shop/librdkafka.conf -X auto.offset.reset=earliest -G kcat -e transfers"
	byJava := c.output(java, 101)
	outcomes := early() // kcat reads to the end, because it can commit records that it has not printed if it stops sooner
	byKcat := c.output(kcat)
	first, second := c.transfer("first"), c.transfer("second")

	kills := 0
	for end := time.Now().Add(*faultTime); time.Now().Before(end); kills++ {
		store.Down.Store(kills%4 == 0)
		store.Stalled.Store(kills%4 == 2)
		time.Sleep(rand.N(min(*faultTime/3, 20*time.Second)))
		victim := c.nodes[rand.IntN(3)]
		victim.kill()
		time.Sleep(rand.N(2 * time.Second))
		victim.start()
	}
	store.Down.Store(false)
	store.Stalled.Store(false)
	c.eventually("records have left the disks", c.succeeds("! "+javaTool("GetOffsetShell")+" --command-config shop/java.properties "+
		"--bootstrap-server $GREGOR_BOOTSTRAP --topic transfers --time -4 2>&1 | grep -v ':[1-9][0-9]*$'"))
	maps.Copy(outcomes, first())
	c.run("gregor backup now --timeout 80s")
	for _, n := range c.nodes {
		n.kill()
		c.check(os.RemoveAll(n.dir))
	}
	late := second() // it was at work during the last cut, so only its aborts are certain
	maps.DeleteFunc(late, func(_ string, committed bool) bool { return committed })
	maps.Copy(outcomes, late)
	c.Logf("%d kills, %d outages of the bucket", kills, (kills+1)/2)

	c.find(c.run("! gregor restore --from '%s' --data-dir data-0", store.URL), "give their key")
	c.run("gregor restore --from '%s' --bucket-key key --data-dir data-0", store.URL)
	c.startSecure()
	c.run("gregor backup resume")
	c.eventually("open transactions have ended", c.succeeds("gregor txn list >list && ! grep -iE 'ongoing|prepare' list"))
	c.eventually("the replicas are back", c.succeeds("gregor topic describe transfers -o json | jq -e '[.. | .isr? | arrays | length] | min == 3'"))
	byKcat += c.output(kcat)
	c.expectTransfers("a consumer without a group", c.output("kcat -q -F shop/librdkafka.conf -C -e -t transfers"), outcomes)
	c.expectTransfers("librdkafka", byKcat, outcomes)
	c.expectTransfers("Java", byJava+c.output(java, strings.Count(byKcat, "\n")-101), outcomes)
	c.run("gregor backup now")
}

func TestDeletedTopicComesBack(t *testing.T) {
	withOneAndThreeNodes(t, func(t *testing.T, size int) {
		url := "file://" + t.TempDir()
		c := startCluster(t, size, append([]string{"--bucket", url}, quickUploads...)...)
		c.run("gregor topic create orders -p 2 %s && gregor topic create transfers -p %d && gregor backup start --interval 200ms", tiered, transferPartitions)
		stop := c.transfer("bank")
		c.produce("orders", 3000, 100)
		c.run("gregor topic trim orders --before 777 && gregor consume orders -g billing -n 100 >/dev/null")
		c.eventually("segments are uploaded", c.succeeds("ls "+url[len("file://"):]+"/*/tiered/*/1"))
		records := c.read("orders")
		c.run("gregor consume transfers -n 20 >/dev/null && gregor backup now")
		c.find(c.run("! gregor restore --from %s --topic orders", url), "already exists.*--as")
		c.find(c.run("! gregor restore --from %s --topic oders", url), "has no topic")
		c.run("gregor topic delete orders && gregor backup now")
		c.find(c.run("gregor restore --from %s --topic orders", url), "offsets of 1 group")
		if got := c.read("orders"); !maps.Equal(got, records) {
			t.Fatalf("%d records differ from the %d before", len(got), len(records))
		}
		c.find(c.run("gregor consume orders -g billing -e | wc -l"), fmt.Sprintf("^%d$", len(records)-100))
		c.produce("orders", 10, 100)

		c.run("gregor restore --from %s --topic transfers --as copy", url)
		stop()
		c.expectTransfers("the copy's reader", c.output("kcat -q -b $GREGOR_BOOTSTRAP -C -t copy -e"), nil)
	})
}

func TestRestoreWithoutTheAuthority(t *testing.T) {
	t.Parallel()
	c, url := newCluster(t), "file://"+t.TempDir()
	n := c.add("--bucket", url)
	c.startSecure()
	register := func(kind string) string {
		return c.run(`echo '"%s"' >s.avsc && gregor schema register %[1]s s.avsc --registry https://%s/registry`, kind, n.http)
	}
	register("int")
	c.run("gregor topic create orders && gregor quota set user=shop --produce 1MB && gregor backup start")
	c.produce("orders", 10, 10)
	c.run("gregor backup now")
	moment := time.Now().Format(time.RFC3339Nano)
	c.run("gregor topic delete orders && gregor backup now")
	n.kill()
	c.find(c.run("! gregor restore --from %s --data-dir data-0", url), "not empty")
	c.find(c.run("! gregor restore --from %s --data-dir new --time 2020-01-01T00:00:00Z", url), "goes back only to")
	c.run("gregor restore --from %s --data-dir same --authority data-0/secrets && cmp same/secrets/ca.pem data-0/secrets/ca.pem", url)
	c.find(c.run("rm -r data-0 admin.properties && gregor restore --from %s --data-dir data-0 --time %s", url, moment), "new certificate authority")
	c.startSecure()
	c.expectAll("orders")
	c.find(c.run("gregor quota list"), "shop")
	c.find(register("long"), "1000001")
}

func TestRepairKeepsTheBucketsRecords(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, append([]string{"--bucket", "file://" + t.TempDir()}, quickUploads...)...)
	c.run("gregor topic create orders -p 1 -c remote.storage.enable=true -c internal.segment.bytes=20000")
	c.produce("orders", 10, 15000)
	c.eventually("the sealed segments are uploaded", func() bool {
		_, metrics := c.nodes[0].get("/metrics")
		return regexp.MustCompile(`topic_remote_\w*bytes.* 13\d{4}\n`).MatchString(metrics)
	})
	c.nodes[0].stop()
	c.run("rm -r data-0/logs/orders-0")
	c.nodes[0].start()
	c.run("gregor partition repair orders --accept-loss")
	if lost := c.lost("orders"); len(lost) != 1 {
		t.Errorf("lost %v, want only the last record", lost)
	}
}
