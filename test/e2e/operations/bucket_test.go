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
	"github.com/gregorhq/gregor/internal/service/kit"
)

const tiered = "-c remote.storage.enable=true -c local.retention.bytes=1 -c internal.segment.bytes=20000"

var quickUploads = []string{"--set", "remote.log.manager.task.interval.ms=1000"}

// startSecure starts three secure nodes, and makes the admin the user of all commands and clients.
func startSecure(c *cluster) {
	first := c.Nodes[0].Start("--secure")
	c.Run("test -e admin.properties || cp %s/secrets/admin.properties .", first.Dir)
	login, err := kit.ParseClientProperties(output(c, "cat admin.properties"))
	c.Check(err)
	c.Login, err = login.Options()
	c.Check(err)
	c.Env = append(c.Env, "GREGOR_CLIENT="+c.Home+"/admin.properties")
	for _, n := range c.Nodes[1:] {
		n.Start("--join", c.Find(c.Run("gregor cluster invite"), `--join (\S+)`))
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
	c.Env = slices.Clone(buckettest.Environment)
	c.Run("head -c 32 /dev/urandom | base64 >key")
	for range 3 {
		c.Add(append([]string{"--bucket", store.URL, "--bucket-key", "key", "--set", "auto.replica.rebalance.delay.ms=1000",
			"--set", "offsets.topic.num.partitions=3", "--set", "transaction.state.log.num.partitions=3"}, quickUploads...)...)
	}
	startSecure(c)
	c.Run("gregor topic create transfers -p %d -c local.retention.ms=3000 %s", transferPartitions, tiered)
	c.Run("gregor user create shop && gregor user allow shop --consume transfers --group java --group kcat")
	c.Eventually("the backup runs", c.Succeeds("gregor backup start --retention 5m"))
	early := transfer(c, "first")
	java := javaTool("consumer.ConsoleConsumer") + " --command-config shop/java.properties --topic transfers --group java --from-beginning " +
		"--isolation-level read_committed --bootstrap-server $GREGOR_BOOTSTRAP --max-messages %d"
	const kcat = "kcat -q -F shop/librdkafka.conf -X auto.offset.reset=earliest -G kcat -e transfers"
	byJava := output(c, java, 101)
	outcomes := early() // kcat reads to the end, because it can commit records that it has not printed if it stops sooner
	byKcat := output(c, kcat)
	first, second := transfer(c, "first"), transfer(c, "second")

	kills := 0
	for end := time.Now().Add(*faultTime); time.Now().Before(end); kills++ {
		store.Down.Store(kills%4 == 0)
		store.Stalled.Store(kills%4 == 2)
		time.Sleep(rand.N(min(*faultTime/3, 20*time.Second)))
		victim := c.Nodes[rand.IntN(3)]
		victim.Kill()
		time.Sleep(rand.N(2 * time.Second))
		victim.Start()
	}
	store.Down.Store(false)
	store.Stalled.Store(false)
	c.Eventually("records have left the disks", c.Succeeds("! "+javaTool("GetOffsetShell")+" --command-config shop/java.properties "+
		"--bootstrap-server $GREGOR_BOOTSTRAP --topic transfers --time -4 2>&1 | grep -v ':[1-9][0-9]*$'"))
	maps.Copy(outcomes, first())
	c.Run("gregor backup now --timeout 80s")
	for _, n := range c.Nodes {
		n.Kill()
		c.Check(os.RemoveAll(n.Dir))
	}
	late := second() // it was at work during the last cut, so only its aborts are certain
	maps.DeleteFunc(late, func(_ string, committed bool) bool { return committed })
	maps.Copy(outcomes, late)
	c.Logf("%d kills, %d outages of the bucket", kills, (kills+1)/2)

	c.Find(c.Run("! gregor restore --from '%s' --data-dir data-0", store.URL), "give their key")
	c.Run("gregor restore --from '%s' --bucket-key key --data-dir data-0", store.URL)
	startSecure(c)
	c.Run("gregor backup resume")
	c.Eventually("open transactions have ended", c.Succeeds("gregor txn list >list && ! grep -iE 'ongoing|prepare' list"))
	c.Eventually("the replicas are back", c.Succeeds("gregor topic describe transfers -o json | jq -e '[.. | .isr? | arrays | length] | min == 3'"))
	byKcat += output(c, kcat)
	expectTransfers(c, "a consumer without a group", output(c, "kcat -q -F shop/librdkafka.conf -C -e -t transfers"), outcomes)
	expectTransfers(c, "librdkafka", byKcat, outcomes)
	expectTransfers(c, "Java", byJava+output(c, java, strings.Count(byKcat, "\n")-101), outcomes)
	c.Run("gregor backup now")
}

func TestDeletedTopicComesBack(t *testing.T) {
	withOneAndThreeNodes(t, func(t *testing.T, size int) {
		url := "file://" + t.TempDir()
		c := startCluster(t, size, append([]string{"--bucket", url}, quickUploads...)...)
		c.Run("gregor topic create orders -p 2 %s && gregor topic create transfers -p %d && gregor backup start --interval 200ms", tiered, transferPartitions)
		stop := transfer(c, "bank")
		c.Produce("orders", 3000, 100)
		c.Run("gregor topic trim orders --before 777 && gregor consume orders -g billing -n 100 >/dev/null")
		c.Eventually("segments are uploaded", c.Succeeds("ls "+url[len("file://"):]+"/*/tiered/*/1"))
		records := c.Read("orders")
		c.Run("gregor consume transfers -n 20 >/dev/null && gregor backup now")
		c.Find(c.Run("! gregor restore --from %s --topic orders", url), "already exists.*--as")
		c.Find(c.Run("! gregor restore --from %s --topic oders", url), "has no topic")
		c.Run("gregor topic delete orders && gregor backup now")
		c.Find(c.Run("gregor restore --from %s --topic orders", url), "offsets of 1 group")
		if got := c.Read("orders"); !maps.Equal(got, records) {
			t.Fatalf("%d records differ from the %d before", len(got), len(records))
		}
		c.Find(c.Run("gregor consume orders -g billing -e | wc -l"), fmt.Sprintf("^%d$", len(records)-100))
		c.Produce("orders", 10, 100)

		c.Run("gregor restore --from %s --topic transfers --as copy", url)
		stop()
		expectTransfers(c, "the copy's reader", output(c, "kcat -q -b $GREGOR_BOOTSTRAP -C -t copy -e"), nil)
	})
}

func TestRestoreWithoutTheAuthority(t *testing.T) {
	t.Parallel()
	c, url := newCluster(t), "file://"+t.TempDir()
	n := c.Add("--bucket", url)
	startSecure(c)
	register := func(kind string) string {
		return c.Run(`echo '"%s"' >s.avsc && gregor schema register %[1]s s.avsc --registry https://%s/registry`, kind, n.HTTP)
	}
	register("int")
	c.Run("gregor topic create orders && gregor quota set user=shop --produce 1MB && gregor backup start")
	c.Produce("orders", 10, 10)
	c.Run("gregor backup now")
	moment := time.Now().Format(time.RFC3339Nano)
	c.Run("gregor topic delete orders && gregor backup now")
	n.Kill()
	c.Find(c.Run("! gregor restore --from %s --data-dir data-0", url), "not empty")
	c.Find(c.Run("! gregor restore --from %s --data-dir new --time 2020-01-01T00:00:00Z", url), "goes back only to")
	c.Run("gregor restore --from %s --data-dir same --authority data-0/secrets && cmp same/secrets/ca.pem data-0/secrets/ca.pem", url)
	c.Find(c.Run("rm -r data-0 admin.properties && gregor restore --from %s --data-dir data-0 --time %s", url, moment), "new certificate authority")
	startSecure(c)
	c.ExpectAll("orders")
	c.Find(c.Run("gregor quota list"), "shop")
	c.Find(register("long"), "2000001") // the first restore has taken the first million
}

func TestRepairKeepsTheBucketsRecords(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, append([]string{"--bucket", "file://" + t.TempDir()}, quickUploads...)...)
	c.Run("gregor topic create orders -p 1 -c remote.storage.enable=true -c internal.segment.bytes=20000")
	c.Produce("orders", 10, 15000)
	c.Eventually("the sealed segments are uploaded", func() bool {
		_, metrics := c.Nodes[0].Get("/metrics")
		return regexp.MustCompile(`topic_remote_\w*bytes.* 13\d{4}\n`).MatchString(metrics)
	})
	c.Nodes[0].Stop()
	c.Run("rm -r data-0/logs/orders-0")
	c.Nodes[0].Start()
	c.Run("gregor partition repair orders --accept-loss")
	if lost := c.Lost("orders"); len(lost) != 1 {
		t.Errorf("lost %v, want only the last record", lost)
	}
}
