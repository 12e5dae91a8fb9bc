package main

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/test/harness"
)

// newLocalProducer returns a producer of five records of 100 kB a second.
func newLocalProducer(ctx context.Context, _ *node, t *target) (*bystander, error) {
	return newSteadyProducer(ctx, t, "producer of 100 kB", onLimitedNode("steady", 1))
}

// newReplicatedProducer is like newLocalProducer, but the node acknowledges a record only once the follower has fetched it.
func newReplicatedProducer(ctx context.Context, _ *node, t *target) (*bystander, error) {
	wanted := onLimitedNode("replicated", 1, "min.insync.replicas", "2")
	wanted.ReplicaAssignment[0].Replicas = []int32{leaderID, followerID}
	return newSteadyProducer(ctx, t, "follower's producer", wanted)
}

func newSteadyProducer(ctx context.Context, t *target, name string, wanted kmsg.CreateTopicsRequestTopic) (*bystander, error) {
	c, err := connectWithTopic(ctx, t, wanted)
	if err != nil {
		return nil, err
	}
	w := newWrite(wanted.Topic, 0, 100_000)
	// The follower learns of the topic in the background.
	if err := harness.Await(ctx, requestTimeout, func() error { return w.send(c) }); err != nil {
		c.Close()
		return nil, err
	}
	step := func(context.Context) (time.Duration, error) {
		began := time.Now()
		err := w.send(c)
		return time.Since(began), err
	}
	return &bystander{name: name, interval: 200 * time.Millisecond, step: step, close: func() { c.Close() }}, nil
}

// onLimitedNode returns a topic that has no replica on the follower.
func onLimitedNode(name string, partitions int32, configs ...string) kmsg.CreateTopicsRequestTopic {
	wanted := newTopic(name, -1, configs...)
	wanted.ReplicationFactor = -1
	for number := range partitions {
		assignment := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: number, Replicas: []int32{leaderID}}
		wanted.ReplicaAssignment = append(wanted.ReplicaAssignment, assignment)
	}
	return wanted
}

// connectWithTopic opens a connection, and creates a topic through it.
func connectWithTopic(ctx context.Context, t *target, wanted kmsg.CreateTopicsRequestTopic) (net.Conn, error) {
	c, err := t.connect(ctx)
	if err != nil {
		return nil, err
	}
	allow(c, requestTimeout)
	if err := requestTopic(c, wanted); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

const (
	polledTopic      = "polled"
	polledPartitions = 400
	// wideIdleTime is how long a fetch waits at the node before its record is sent.
	wideIdleTime = 50 * time.Millisecond
)

// wideConsumer fetches many partitions without a fetch session. It also produces the records that end its fetches.
type wideConsumer struct {
	consumer, producer net.Conn
	request            *kmsg.FetchRequest
	next               int32 // the partition of the next record
}

func newWideConsumer(ctx context.Context, _ *node, t *target) (*bystander, error) {
	producer, err := connectWithTopic(ctx, t, onLimitedNode(polledTopic, polledPartitions))
	if err != nil {
		return nil, err
	}
	consumer, err := t.connect(ctx)
	if err != nil {
		producer.Close()
		return nil, err
	}
	w := &wideConsumer{consumer: consumer, producer: producer, request: newFetch(polledTopic, polledPartitions, 500*time.Millisecond)}
	return &bystander{name: "consumer of 400 partitions", interval: 100 * time.Millisecond, step: w.step, close: w.close}, nil
}

// step returns the time from sending a fetch until a record has arrived. A prompt but empty response does not count.
func (w *wideConsumer) step(context.Context) (time.Duration, error) {
	began := time.Now()
	err := w.passRecord()
	return time.Since(began), err
}

func (w *wideConsumer) passRecord() error {
	fetch := frame(w.request)
	if err := sendFetch(w.consumer, fetch); err != nil {
		return err
	}
	time.Sleep(wideIdleTime)
	if err := newWrite(polledTopic, w.next, 1000).send(w.producer); err != nil {
		return err
	}
	if err := w.awaitRecord(fetch); err != nil {
		return err
	}
	w.request.Topics[0].Partitions[w.next].FetchOffset++
	w.next = (w.next + 1) % polledPartitions
	return nil
}

// awaitRecord reads the response to a fetch that has been sent, and repeats the fetch while responses are empty.
func (w *wideConsumer) awaitRecord(fetch []byte) error {
	for began := time.Now(); time.Since(began) < requestTimeout; {
		bytes, err := awaitFetch(w.consumer, w.request)
		if err != nil || bytes > 0 {
			return err
		}
		if err := sendFetch(w.consumer, fetch); err != nil {
			return err
		}
	}
	return fmt.Errorf("an acknowledged record did not arrive within %v", requestTimeout)
}

func (w *wideConsumer) close() {
	w.consumer.Close()
	w.producer.Close()
}
