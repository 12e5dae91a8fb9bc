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
)

func TestLinkSurvivesKills(t *testing.T) {
	source, c := startKafka(t), startCluster(t, 3)
	source.createLoadTopics()
	source.run("gregor topic create counts -p 3")
	stopLoad := source.load()
	before, stopApplications := source.startApplications()
	c.eventually("the applications work", func() bool { return len(before()) > 0 && len(source.committed("counts")) > 0 })
	c.run("gregor link create old --from %s", strings.Join(source.addresses(), ","))
	killInTurns(source, c)
	stopApplications()
	time.Sleep(2 * time.Second) // the applications must go on in the middle of the topic
	outcomes := stopLoad()
	c.skipPurged()
	c.promote(source)
	c.expectCopy(source, "counts", false)
	for _, n := range source.nodes {
		n.kill()
	}

	after, stopApplications := c.startApplications()
	c.goOn(source, outcomes)
	// Kafka's own failovers may repeat records for the group. The move must not.
	events, early := c.committed("events"), slices.Compact(slices.Sorted(slices.Values(before())))
	c.eventually("the applications have caught up", func() bool {
		return len(early)+len(after()) >= len(events) && len(c.committed("counts")) >= len(events)
	})
	stopApplications()
	c.Logf("the group has read %d events from Kafka, and %d from Gregor", len(before()), len(after()))
	c.expectOnce("the group", append(early, after()...), events)
	var counted []string
	counts := map[byte]int{}
	for _, output := range c.committed("counts") {
		count, event, _ := strings.Cut(output, " ")
		digit := event[len(event)-1]
		if counts[digit]++; count != fmt.Sprint(counts[digit]) {
			c.Fatalf("Kafka Streams has written %s instead of the count %d", output, counts[digit])
		}
		counted = append(counted, event)
	}
	c.expectOnce("Kafka Streams", counted, events)
}

// killInTurns kills a node of each cluster, starts both again, and waits for their replicas, until the time is over.
func killInTurns(clusters ...*cluster) {
	for end := time.Now().Add(*faultTime); time.Now().Before(end); {
		var killed []*node
		for _, i := range rand.Perm(len(clusters)) {
			time.Sleep(rand.N(3 * time.Second))
			n := clusters[i].nodes[rand.N(len(clusters[i].nodes))]
			n.c.Logf("kill -9 %s at %s", n.process.Args[0], n.address)
			n.kill()
			killed = append(killed, n)
		}
		time.Sleep(rand.N(6 * time.Second))
		for _, n := range killed {
			n.launchCommand(n.process.Args)
		}
		for _, c := range clusters {
			c.awaitInSync()
		}
	}
}

// skipPurged waits until the repartition topic has no lag. Kafka Streams deletes the records that it has processed there,
// so the topic stops if the link was behind at that moment. The operator then accepts the gap.
func (c *cluster) skipPurged() {
	client := c.client()
	defer client.Close()
	c.eventually("the repartition topic is copied", func() bool {
		links, _ := admin.New(client, patience).Links(c.Context()) // it is tried again
		return len(links) == 1 && slices.ContainsFunc(links[0].Topics, func(t wire.LinkedTopic) bool {
			purged := strings.HasSuffix(t.Topic, "-repartition")
			if purged && t.State == wire.Failed {
				c.find(t.Reason, "the source has deleted")
				c.run("gregor link resume old --skip-gap --topic %s", t.Topic)
			}
			return purged && t.State == wire.Copying && t.Lag == 0
		})
	})
}

// promote promotes the link, and compares the topics of the load.
func (c *cluster) promote(source *cluster) {
	c.run("gregor link promote old --timeout 80s")
	c.run("gregor link verify old && gregor link status old")
	c.expectCopy(source, "events", false)
	c.expectCopy(source, "transfers", false)
	c.expectCopy(source, "table", true)
}

// goOn runs the load with new producers, and looks for all that either cluster has acknowledged.
func (c *cluster) goOn(source *cluster, outcomes map[string]bool) {
	copied, stop := len(c.committed("transfers")), c.load()
	c.eventually("there are new transfers", func() bool { return len(c.committed("transfers")) > copied+100 })
	maps.Copy(outcomes, stop())
	c.expectAll("events") // before the source's records could hide one that got the same offset
	maps.Copy(c.acked, source.acked)
	c.expectAll("events")
	c.expectTransfers("a consumer", strings.Join(c.committed("transfers"), " "), outcomes)
}

func TestLinkFromOldestKafka(t *testing.T) {
	source, c := startOldestKafka(t), startCluster(t, 1)
	source.createLoadTopics()
	stop := source.load()
	client := source.client(kgo.DisableIdempotentWrite())
	defer client.Close()
	_, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, map[string]*string{"message.format.version": new("0.10.2")}, "ancient")
	c.check(err)
	c.check(client.ProduceSync(t.Context(), &kgo.Record{Topic: "ancient", Value: []byte("x")}).FirstErr())
	c.run("gregor link create old --from %s --exclude-topics ancient", source.nodes[0].address)
	c.run("gregor link create older --from %s --topics ancient", source.nodes[0].address)
	c.eventually("the topic in the old format has failed", func() bool {
		out, err := c.try("gregor link status older -o json")
		return err != nil && strings.Contains(out, "format of Kafka 0.10")
	})
	c.run("gregor link delete older --discard")
	c.eventually("there are transfers", func() bool { return len(source.committed("transfers")) > 100 })
	outcomes := stop()
	c.check(kadm.NewClient(client).CommitAllOffsets(t.Context(), "readers", kadm.OffsetsList{{Topic: "events", At: 3, LeaderEpoch: -1}}.Offsets()))
	c.promote(source)
	moved := c.client()
	defer moved.Close()
	if offsets, err := kadm.NewClient(moved).FetchOffsets(t.Context(), "readers"); err != nil || offsets["events"][0].At != 3 {
		t.Errorf("the group has the offsets %v: %v", offsets, err)
	}
	c.goOn(source, outcomes)
}
