//go:build integration && links

package operations

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/clientwarnings"
)

func TestLinkSurvivesKills(t *testing.T) {
	source, c := startKafka(t), startCluster(t, 3)
	watcher := c.Client()
	t.Cleanup(watcher.Close)
	stopWatching := clientwarnings.Observe(t.Context(), watcher, len(c.Nodes))
	createLoadTopics(source)
	source.Run("gregor topic create counts -p 3")
	stopLoad := load(source)
	before, stopApplications := startApplications(source)
	c.Eventually("the applications work", func() bool { return len(before()) > 0 && len(committed(source, "counts")) > 0 })
	c.Run("gregor link create old --from %s", strings.Join(source.Addresses(), ","))
	killInTurns(source, c)
	stopApplications()
	time.Sleep(2 * time.Second) // the applications must go on in the middle of the topic
	outcomes := stopLoad()
	skipPurged(c)
	promote(c, source)
	expectCopy(c, source, "counts", false)
	for _, n := range source.Nodes {
		n.Kill()
	}

	after, stopApplications := startApplications(c)
	goOn(c, source, outcomes)
	// Kafka's own failovers may repeat records for the group. The move must not.
	events, early := committed(c, "events"), slices.Compact(slices.Sorted(slices.Values(before())))
	c.Eventually("the applications have caught up", func() bool {
		return len(early)+len(after()) >= len(events) && len(committed(c, "counts")) >= len(events)
	})
	stopApplications()
	c.Logf("the group has read %d events from Kafka, and %d from Gregor", len(before()), len(after()))
	expectOnce(c, "the group", append(early, after()...), events)
	var counted []string
	counts := map[byte]int{}
	for _, output := range committed(c, "counts") {
		count, event, _ := strings.Cut(output, " ")
		digit := event[len(event)-1]
		if counts[digit]++; count != fmt.Sprint(counts[digit]) {
			c.Fatalf("Kafka Streams has written %s instead of the count %d", output, counts[digit])
		}
		counted = append(counted, event)
	}
	expectOnce(c, "Kafka Streams", counted, events)
	c.Check(stopWatching())
}

// killInTurns kills a node of each cluster, starts both again, and waits for their replicas, until the time is over.
func killInTurns(clusters ...*cluster) {
	for end := time.Now().Add(*faultTime); time.Now().Before(end); {
		var killed []*node
		for _, i := range rand.Perm(len(clusters)) {
			time.Sleep(rand.N(3 * time.Second))
			n := clusters[i].Nodes[rand.N(len(clusters[i].Nodes))]
			n.Cluster.Logf("kill -9 %s at %s", n.Process.Command.Args[0], n.Address)
			n.Kill()
			killed = append(killed, n)
		}
		time.Sleep(rand.N(6 * time.Second))
		for _, n := range killed {
			n.LaunchCommand(n.Process.Command.Args)
		}
		for _, c := range clusters {
			awaitInSync(c)
		}
	}
}

// skipPurged waits until the repartition topic has no lag. Kafka Streams deletes the records that it has processed there,
// so the topic stops if the link was behind at that moment. The operator then accepts the gap.
func skipPurged(c *cluster) {
	client := c.Client()
	defer client.Close()
	c.Eventually("the repartition topic is copied", func() bool {
		links, _ := admin.New(client, harness.Patience).Links.List(c.Context()) // it is tried again
		return len(links) == 1 && slices.ContainsFunc(links[0].Topics, func(t wire.LinkedTopic) bool {
			purged := strings.HasSuffix(t.Topic, "-repartition")
			if purged && t.State == wire.Failed {
				c.Find(t.Reason, "the source has deleted")
				c.Run("gregor link resume old --skip-gap --topic %s", t.Topic)
			}
			return purged && t.State == wire.Copying && t.Lag == 0
		})
	})
}

// promote promotes the link, and compares the topics of the load.
func promote(c *cluster, source *cluster) {
	c.Run("gregor link promote old --timeout 80s")
	c.Run("gregor link verify old && gregor link status old")
	expectCopy(c, source, "events", false)
	expectCopy(c, source, "transfers", false)
	expectCopy(c, source, "table", true)
}

// goOn runs the load with new producers, and looks for all that either cluster has acknowledged.
func goOn(c *cluster, source *cluster, outcomes map[string]bool) {
	copied, stop := len(committed(c, "transfers")), load(c)
	c.Eventually("there are new transfers", func() bool { return len(committed(c, "transfers")) > copied+100 })
	maps.Copy(outcomes, stop())
	c.ExpectAll("events") // before the source's records could hide one that got the same offset
	maps.Copy(c.Acked, source.Acked)
	c.ExpectAll("events")
	expectTransfers(c, "a consumer", strings.Join(committed(c, "transfers"), " "), outcomes)
}

func TestLinkFromOldestKafka(t *testing.T) {
	source, c := startOldestKafka(t), startCluster(t, 1)
	createLoadTopics(source)
	stop := load(source)
	client := source.Client(kgo.DisableIdempotentWrite())
	defer client.Close()
	_, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, map[string]*string{"message.format.version": new("0.10.2")}, "ancient")
	c.Check(err)
	c.Check(client.ProduceSync(t.Context(), &kgo.Record{Topic: "ancient", Value: []byte("x")}).FirstErr())
	c.Run("gregor link create old --from %s --exclude-topics ancient", source.Nodes[0].Address)
	c.Run("gregor link create older --from %s --topics ancient", source.Nodes[0].Address)
	c.Eventually("the topic in the old format has failed", func() bool {
		out, err := c.Try("gregor link status older -o json")
		return err != nil && strings.Contains(out, "format of Kafka 0.10")
	})
	c.Run("gregor link delete older --discard")
	c.Eventually("there are transfers", func() bool { return len(committed(source, "transfers")) > 100 })
	outcomes := stop()
	c.Check(kadm.NewClient(client).CommitAllOffsets(t.Context(), "readers", kadm.OffsetsList{{Topic: "events", At: 3, LeaderEpoch: -1}}.Offsets()))
	promote(c, source)
	moved := c.Client()
	defer moved.Close()
	if offsets, err := kadm.NewClient(moved).FetchOffsets(t.Context(), "readers"); err != nil || offsets["events"][0].At != 3 {
		t.Errorf("the group has the offsets %v: %v", offsets, err)
	}
	goOn(c, source, outcomes)
}
