//go:build integration

package links

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/test/bench/cputime"
	"github.com/gregorhq/gregor/test/harness"
)

// copier is a way to copy a topic, with a destination of its own.
type copier struct {
	address string
	client  *kadm.Client
	pids    []int // the one that copies comes first
	// start begins a copy. It returns the copy's name, and a function that deletes it.
	start func(load) (topic string, discard func())
}

func (b bench) destination() *copier {
	node := connecttest.StartNode(b, *gregor, "--set", "log.segment.delete.delay.ms=0", "--set", "auto.create.topics.enable=false")
	return &copier{address: node.Address, client: kadm.NewClient(b.connect(node.Address, kgo.RequestRetries(0))), pids: []int{node.PID()}}
}

func (b bench) link() *copier {
	c := b.destination()
	client := admin.New(b.connect(c.address), time.Minute)
	c.start = func(l load) (string, func()) {
		created := make(chan error, 1) // the copy begins before the command returns
		go func() {
			_, err := client.Links.ControlLink(b.Context(), wire.LinkCommand{Action: wire.CreateLink, Name: "copy",
				Spec: wire.LinkSpec{From: b.source, Topics: []string{l.topic()}}}, time.Minute, nil)
			created <- err
		}()
		return l.topic(), func() {
			b.check(<-created)
			_, err := client.Links.ControlLink(b.Context(), wire.LinkCommand{Action: wire.DeleteLink, Name: "copy", Discard: true}, time.Minute, nil)
			b.check(err)
		}
	}
	return c
}

func (b bench) mirrorMaker() *copier {
	const bytes = "org.apache.kafka.connect.converters.ByteArrayConverter"
	c, turn := b.destination(), 0
	worker := connecttest.StartKafkaConnect(b, c.address, "key.converter="+bytes, "value.converter="+bytes, "header.converter="+bytes,
		"producer.batch.size=524288", "producer.linger.ms=10", "producer.max.request.size=8388608", "producer.send.buffer.bytes=-1")
	c.pids = append([]int{worker.PID()}, c.pids...)
	c.start = func(l load) (string, func()) {
		turn++
		name := fmt.Sprint("turn", turn)
		connecttest.Create(b, worker.URL, name, map[string]string{"connector.class": "org.apache.kafka.connect.mirror.MirrorSourceConnector", "tasks.max": "2",
			"source.cluster.alias": name, "source.cluster.bootstrap.servers": b.source, "target.cluster.bootstrap.servers": c.address, "topics": l.topic(),
			"replication.factor": "1", "emit.offset-syncs.enabled": "false", "sync.topic.acls.enabled": "false",
			"producer.override.compression.type": l.compression, "source.consumer.max.poll.records": "5000",
			"source.consumer.max.partition.fetch.bytes": "4194304", "source.consumer.receive.buffer.bytes": "-1"})
		topic := name + "." + l.topic()
		return topic, func() {
			b.check(connecttest.Call("DELETE", worker.URL+"/connectors/"+name, nil))
			_, err := c.client.DeleteTopic(b.Context(), topic)
			b.check(err)
		}
	}
	return c
}

// copied returns how many records the destination has.
func (b bench) copied(c *copier, topics ...string) (records int) {
	ends, _ := c.client.ListEndOffsets(b.Context(), topics...) // the topics are missing at first
	ends.Each(func(end kadm.ListedOffset) { records += int(max(end.Offset, 0)) })
	return records
}

// turn copies a topic once, and returns the MB per second and the milliseconds of CPU per GB. It measures from the last
// moment at which it saw an empty copy.
func (b bench) turn(c *copier, l load) (rate, cost float64) {
	cpu := func() (seconds float64) {
		for _, pid := range c.pids {
			seconds += cputime.Seconds(pid)
		}
		return seconds
	}
	time.Sleep(300 * time.Millisecond) // the previous copy is being deleted
	began, before := time.Now(), cpu()
	topic, discard := c.start(l)
	defer discard()
	empty := true
	err := harness.AwaitEvery(b.Context(), 10*time.Millisecond, harness.Patience, func() error {
		now, used := time.Now(), cpu()
		copied := b.copied(c, topic)
		switch {
		case copied == l.records:
			return nil
		case copied > l.records:
			b.Fatalf("%s has %d records instead of %d", topic, copied, l.records)
		case copied > 0:
			empty = false
		case empty:
			began, before = now, used
		}
		return fmt.Errorf("%s has %d of %d records", topic, copied, l.records)
	})
	if err != nil {
		b.Fatal(err)
	}
	mb := float64(l.records*l.size) / 1e6
	return mb / time.Since(began).Seconds(), (cpu() - before) * 1e6 / mb
}
