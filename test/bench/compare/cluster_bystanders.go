package main

// The workloads in this file measure what other partitions cost a lone replicated write.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/test/bench/payload"
)

// loneWrites writes one record at a time with acks=all, at least once and until stop is done. It returns the sorted latencies.
func (c *cluster) loneWrites(stop context.Context, topic string) (waits []time.Duration, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.addr()), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0), kgo.DisableIdempotentWrite())
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), loadTimeout)
	defer cancel()
	for len(waits) < 2 || stop.Err() == nil {
		began := time.Now()
		if err := client.ProduceSync(ctx, &kgo.Record{Value: payload.Random(100)}).FirstErr(); err != nil {
			return nil, err
		}
		waits = append(waits, time.Since(began))
	}
	waits = waits[1:] // the first write also connects
	slices.Sort(waits)
	return waits, nil
}

// writeAlone is a load of lone writes to the input topic.
func writeAlone(c *cluster, d time.Duration) (figures, error) {
	stop, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	before := c.cpu()
	waits, err := c.loneWrites(stop, c.input)
	if err != nil {
		return nil, err
	}
	return figures{"cpu_us_per_write": (c.cpu() - before) * 1e6 / float64(len(waits)), "p50_ms": milliseconds(waits[len(waits)/2])}, nil
}

// withLoneWrites gives a workload a new cluster with an input topic on node 0 and a follower, and warms that topic up.
func withLoneWrites(w workload, follower int32) workload {
	w.fresh, w.keepsData, w.skip = true, true, isVariant
	w.warm, w.pace = writeAlone, "p50_ms"
	w.prepare = func(c *cluster) error {
		c.input = c.newName("live")
		return c.createOn(c.input, 1, 0, follower)
	}
	return w
}

func (b builder) besideIdle() workload {
	const turns = 5 // for each measurement
	idle := b.scaled(4000)
	return withLoneWrites(workload{name: "cluster-beside-idle",
		title:   fmt.Sprintf("CPU time of a replicated write beside %d idle partitions", idle),
		columns: []string{"times_alone", "cpu_us_per_write", "alone_cpu_us_per_write", "p50_ms", "alone_p50_ms"},
		what: fmt.Sprintf("franz-go writes one record at a time to a partition with two replicas: first alone, and then beside %d "+
			"idle partitions with the same leader and follower. times_alone compares the CPU time of all nodes for a write.", idle),
		run: func(c *cluster, d time.Duration) (figures, error) {
			alone, err := writeAlone(c, turns*d)
			if err != nil {
				return nil, err
			}
			if err := c.createOn(c.newName("idle"), idle, 0, 1); err != nil {
				return nil, err
			}
			c.settle()
			if _, err := writeAlone(c, 2*turns*d); err != nil { // the nodes finish the work of the creation meanwhile
				return nil, err
			}
			f, err := writeAlone(c, turns*d)
			if err != nil {
				return nil, err
			}
			f["alone_cpu_us_per_write"], f["alone_p50_ms"] = alone["cpu_us_per_write"], alone["p50_ms"]
			f["times_alone"] = f["cpu_us_per_write"] / alone["cpu_us_per_write"]
			return f, nil
		}}, 1)
}

// lateFollower is the node that has to catch up.
const lateFollower = 2

func (b builder) catchUp() workload {
	fill := busyLoad{partitions: 200, values: randomValues(200_000), mbPerSecond: 100}
	mb := max(b.scaled(800), 400) // a follower may have copied a smaller backlog before it is back in service
	return withLoneWrites(workload{name: "cluster-catch-up", title: "Wait of a live write while its follower catches up", largeVolumes: true,
		columns: []string{"times_control", "p50_ms", "control_p50_ms", "max_ms", "control_max_ms", "writes", "catch_up_s", "out_of_sync_percent"},
		what: fmt.Sprintf("A follower returns %d MB behind in %d partitions. Until it has caught up, franz-go writes one record at "+
			"a time to two topics that are in sync on it. One has the backlog's leader, and the control has another. times_control "+
			"compares their median waits. out_of_sync_percent is the time for which one of them had lost the follower.", mb, fill.partitions),
		run: func(c *cluster, _ time.Duration) (figures, error) {
			backlog, control := c.newName("backlog"), c.newName("control")
			if err := errors.Join(c.createOn(backlog, fill.partitions, 0, lateFollower), c.createOn(control, 1, 1, lateFollower)); err != nil {
				return nil, err
			}
			c.nodes[lateFollower].stop(syscall.SIGTERM)
			if _, err := fill.sendTo(c, backlog, time.Duration(float64(mb)/fill.mbPerSecond*float64(time.Second))); err != nil {
				return nil, err
			}
			c.settle()
			if err := c.start(c.nodes[lateFollower]); err != nil {
				return nil, err
			}
			if err := c.waitForLeaders(5*time.Minute, true, c.input, control); err != nil {
				return nil, err
			}
			return c.writeDuringCatchUp(backlog, control)
		}}, lateFollower)
}

func (c *cluster) writeDuringCatchUp(backlog, control string) (figures, error) {
	stop, cancel := context.WithCancel(context.Background())
	var live, other []time.Duration
	var writers errgroup.Group
	writers.Go(func() (err error) {
		live, err = c.loneWrites(stop, c.input)
		return err
	})
	writers.Go(func() (err error) {
		other, err = c.loneWrites(stop, control)
		return err
	})
	f, err := c.watchCatchUp(backlog, control)
	cancel()
	if err := errors.Join(err, writers.Wait()); err != nil {
		return nil, err
	}
	f["p50_ms"], f["max_ms"] = milliseconds(live[len(live)/2]), milliseconds(slices.Max(live))
	f["control_p50_ms"], f["control_max_ms"] = milliseconds(other[len(other)/2]), milliseconds(slices.Max(other))
	f["writes"] = float64(len(live))
	f["times_control"] = f["p50_ms"] / f["control_p50_ms"]
	return f, nil
}

// watchCatchUp returns when the backlog is in sync.
func (c *cluster) watchCatchUp(backlog, control string) (figures, error) {
	ctx, cancel := context.WithTimeout(context.Background(), loadTimeout)
	defer cancel()
	began := time.Now()
	var polls, outOfSync float64
	for ; ; polls++ {
		topics, err := c.admin.ListTopics(ctx, backlog, c.input, control)
		if err := errors.Join(err, topics.Error()); err != nil {
			return nil, err
		}
		behind := map[string]bool{}
		for name, t := range topics {
			for _, p := range t.Partitions {
				behind[name] = behind[name] || len(p.ISR) < len(p.Replicas)
			}
		}
		switch {
		case !behind[backlog] && polls == 0:
			return nil, errors.New("the backlog was in sync as soon as the live topics: raise SCALE")
		case !behind[backlog]:
			return figures{"catch_up_s": time.Since(began).Seconds(), "out_of_sync_percent": 100 * outOfSync / polls}, nil
		case behind[c.input] || behind[control]:
			outOfSync++
		}
		time.Sleep(2 * pollEvery)
	}
}
