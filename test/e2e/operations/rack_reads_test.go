//go:build integration

package operations

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

// sentBytes returns the sum of gregor_rack_sent_bytes_total over the running nodes.
func sentBytes(c *cluster, to, in string) (sum float64) {
	series := regexp.QuoteMeta(fmt.Sprintf("gregor_rack_sent_bytes_total{in=%q,to=%q}", in, to))
	for _, n := range c.Nodes {
		_, metrics := n.Get("/metrics")
		bytes, err := strconv.ParseFloat(c.Find(metrics, series+` (\S+)`), 64)
		c.Check(err)
		sum += bytes
	}
	return sum
}

// wireCount counts all that clients receive on their sockets, and knows nothing about fetches.
type wireCount struct{ sameRack, otherRack atomic.Int64 }

type countedConn struct {
	net.Conn
	received *atomic.Int64
}

func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received.Add(int64(n))
	return n, err
}

// from returns the option with which a client in a rack is counted.
func (w *wireCount) from(c *cluster, rack string) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		isNear := func(n *node) bool { return n.Address == address && slices.Contains(n.Flags, "broker.rack="+rack) }
		if slices.ContainsFunc(c.Nodes, isNear) {
			return countedConn{conn, &w.sameRack}, nil
		}
		return countedConn{conn, &w.otherRack}, nil
	})
}

func (w *wireCount) crossing() float64 {
	return float64(w.otherRack.Load()) / float64(w.sameRack.Load()+w.otherRack.Load())
}

// awaitRecords polls until a consumer has received a number of records.
func awaitRecords(c *cluster, consumer *kgo.Client, count int) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), harness.Patience)
	defer cancel()
	for count > 0 {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			c.Fatalf("%d records are missing: %v", count, err)
		}
		count -= fetches.NumRecords()
	}
}

func TestConsumersInThreeRacksReadFromTheirOwn(t *testing.T) {
	const racks, records, size = "abcabc", 1200, 2000
	t.Parallel()
	c := newCluster(t)
	joinRacks(c, racks)
	c.Run("gregor topic create t -p 12 -r 3 -c min.insync.replicas=2")
	c.Produce("t", records, size)
	// Each rack has a group that catches up, and then follows the producer.
	consume := func(name string, earlier int) *wireCount {
		count := &wireCount{}
		var consumers []*kgo.Client
		for _, rack := range []string{"a", "b", "c"} {
			consumer := c.Client(kgo.ConsumeTopics("t"), kgo.ConsumerGroup(name+rack), kgo.Rack(rack), count.from(c, rack),
				kgo.FetchMaxWait(200*time.Millisecond))
			defer consumer.Close()
			consumers = append(consumers, consumer)
		}
		for _, consumer := range consumers {
			awaitRecords(c, consumer, earlier)
		}
		for range 4 {
			c.Produce("t", records/4, size)
			for _, consumer := range consumers {
				awaitRecords(c, consumer, records/4)
			}
		}
		return count
	}

	count := consume("near-", records)
	same, other := sentBytes(c, "consumer", "same_rack"), sentBytes(c, "consumer", "other_rack")
	t.Logf("across racks: %.2f%% by the metric, %.2f%% on the sockets", 100*other/(same+other), 100*count.crossing())
	if same < 3*2*records*size || other/(same+other) >= 0.05 || count.crossing() >= 0.05 {
		t.Errorf("by the metric, %.0f bytes have stayed in their rack and %.0f have not", same, other)
	}
	if copied := sentBytes(c, "follower", "other_rack"); copied < 2*2*records*size || sentBytes(c, "follower", "same_rack") > 0 {
		t.Errorf("%.0f bytes have gone to followers in other racks", copied)
	}
	c.Find(c.Run("gregor cluster describe"), `consumers \d+(\.\d+)? MB`)

	c.Run("gregor config set --broker-defaults fetch.from.follower.enable=false")
	count = consume("far-", 2*records)
	crossed := sentBytes(c, "consumer", "other_rack") - other
	if onSockets := float64(count.otherRack.Load()); count.crossing() < 0.6 || crossed > onSockets || crossed < 0.9*onSockets {
		t.Errorf("from the leaders, %.0f bytes have crossed by the metric, and %.0f on the sockets", crossed, onSockets)
	}
}

func TestConsumerOutlivesTheFollowerInItsRack(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	joinRacks(c, "abcc")
	c.Run("gregor topic create t -p 1 -r 3 && gregor partition move t:0 --to 0,1,2 && gregor partition elect t")
	c.Produce("t", 10, 100)
	consumer := c.Client(kgo.ConsumeTopics("t"), kgo.Rack("c"), kgo.FetchMaxWait(200*time.Millisecond))
	defer consumer.Close()
	awaitRecords(c, consumer, 10)
	for _, event := range []func(){
		func() { c.Run("gregor cluster drain 2") },
		c.Nodes[3].Kill,
	} {
		event()
		c.Produce("t", 10, 100)
		awaitRecords(c, consumer, 10)
	}
}

func TestSinksAndTheGatewayReadFromTheirNodesRack(t *testing.T) {
	const records, size = 120, 2000
	t.Parallel()
	c := newCluster(t)
	for _, rack := range []string{"a", "b", "c"} {
		n := c.Add("--set", "broker.rack="+rack, "--set", "offsets.topic.num.partitions=1", "--set", "connector.files.dir="+c.Home)
		if n != c.Nodes[0] {
			n.Flags = append(n.Flags, "--join", c.Nodes[0].Address)
		}
		n.Start()
	}
	c.Run("gregor topic create t -p 6 -r 3")
	c.Produce("t", records, size)
	expect := func(in, reader string, read func()) {
		before := sentBytes(c, "consumer", in)
		read()
		if sent := sentBytes(c, "consumer", in) - before; sent < records*size {
			t.Errorf("%s has read %.0f bytes as %s", reader, sent, in)
		}
	}
	gateway := "http://" + c.Nodes[1].HTTP + "/rest"
	expect("same_rack", "a stream", func() { c.Run("curl -sf '%s/v1/topics/t/records?from=start&limit=%d' -o out", gateway, records) })
	expect("unknown", "a stream with an end", func() { c.Run("curl -sf '%s/v1/topics/t/records?from=start&until=end' -o out", gateway) })
	expect("same_rack", "a consumer of the gateway", func() {
		const post = "curl -sf -H 'Content-Type: application/vnd.kafka.v2+json' %s/consumers/g%s -d '%s'"
		c.Run(post, gateway, "", `{"name":"one","auto.offset.reset":"earliest"}`)
		c.Run(post, gateway, "/instances/one/subscription", `{"topics":["t"]}`)
		poll := `curl -sf %s/consumers/g/instances/one/records >> polled; test $(grep -o '"offset"' polled | wc -l) = %d`
		c.Eventually("the consumer has all records", c.Succeeds(fmt.Sprintf(poll, gateway, records)))
	})
	expect("same_rack", "a sink", func() {
		c.Run("gregor connector create --connect http://%s/connect name=sink connector.class=FileStreamSink topics=t file=%s/sunk "+
			"value.converter=org.apache.kafka.connect.storage.StringConverter", c.Nodes[0].HTTP, c.Home)
		c.Eventually("the file has all records", c.Succeeds(fmt.Sprintf("test $(wc -l < sunk) = %d", records)))
	})
	if crossed := sentBytes(c, "consumer", "other_rack"); crossed > 0 {
		t.Errorf("%.0f bytes have crossed racks", crossed)
	}
}
