package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

const (
	groupMembers   = 3
	offsetsTopic   = "__consumer_offsets"
	commitInterval = time.Second
)

// killSeries describes a series of node kills.
type killSeries struct {
	column   string // the column that reports the series' longest pause
	kills    int
	interval time.Duration // time from a node's recovery to the next kill
	replace  bool          // replace a member of the group before each kill
}

// groupKills measures how long a consumer group pauses while nodes are killed repeatedly.
func (b builder) groupKills() workload {
	all := []killSeries{{"calm_max_ms", b.scaled(3), 10 * time.Second, false}, {"quick_max_ms", b.scaled(6), time.Second, false}, {"replace_max_ms", b.scaled(6), time.Second, true}}
	return workload{name: "cluster-group-kills", columns: []string{"median_ms", "max_ms", all[0].column, all[1].column, all[2].column, "waited_ms", "kills", "errors", "acknowledged", "lost", "not_consumed", "consumed_twice"},
		what: fmt.Sprintf("Kills (SIGKILL) and restarts each node in turn, using the same producer as "+
			"cluster-kill-leader and a group of %d franz-go members that commit every %v. For each of the %d "+
			"partitions, a pause is the time between two records that the group consumed from it. The result of "+
			"each kill is the longest pause. There are three series of kills. The calm series has %d kills, each %v "+
			"after all replicas are in sync again. The quick series has %d kills, each after %v. The replace "+
			"series has %d more quick kills, each preceded by one member leaving and another joining, as in a "+
			"deployment. The pauses include those of the producer. waited_ms does not: it is "+
			"the longest time between a record being acknowledged and being consumed. not_consumed counts the "+
			"acknowledged records that the group did not consume.",
			groupMembers, commitInterval, suitePartitions, all[0].kills, all[0].interval, all[1].kills, all[1].interval, all[2].kills),
		run: func(c *cluster, _ time.Duration) (figures, error) {
			p, err := c.startProbe(func() error { return c.createTopic(probed, suite) })
			if err != nil {
				return nil, err
			}
			defer p.client.Close()
			g, err := startGroup(p)
			if err != nil {
				return nil, err
			}
			defer g.close()
			result := figures{}
			var pauses []float64
			for _, s := range all {
				if err := g.waitForRecords(time.Now(), 2*time.Minute); err != nil {
					return nil, err
				}
				time.Sleep(s.interval)
				for range s.kills {
					pause, err := c.killDuringConsumption(c.nodes[len(pauses)%len(c.nodes)], g, s)
					if err != nil {
						return nil, err
					}
					pauses = append(pauses, pause)
					result[s.column] = max(result[s.column], pause)
					result["waited_ms"] = max(result["waited_ms"], milliseconds(g.waited()))
				}
			}
			slices.Sort(pauses)
			result["median_ms"], result["max_ms"], result["kills"] = pauses[len(pauses)/2], pauses[len(pauses)-1], float64(len(pauses))
			if result, err = p.finish(result); err != nil {
				return nil, err
			}
			missing, twice := g.finish(2 * time.Minute)
			result["not_consumed"], result["consumed_twice"] = float64(missing), float64(twice)
			return result, nil
		}}
}

// killDuringConsumption kills and restarts a node, waits until all replicas are in sync, and then sleeps for
// s.interval. It returns the group's longest pause in ms.
func (c *cluster) killDuringConsumption(n *node, g *consumerGroup, s killSeries) (float64, error) {
	g.reset()
	if s.replace {
		if err := g.replaceMember(); err != nil {
			return 0, err
		}
	}
	n.stop(syscall.SIGKILL)
	time.Sleep(time.Second)
	if err := c.start(n); err != nil {
		return 0, err
	}
	if err := c.waitForLeaders(2*time.Minute, true, probed, offsetsTopic); err != nil {
		return 0, err
	}
	time.Sleep(s.interval)
	return milliseconds(g.pause()), nil
}

// consumerGroup is a group that consumes the records that a probe produces.
type consumerGroup struct {
	probe   *probe
	members []*kgo.Client
	polling sync.WaitGroup

	mu       sync.Mutex
	consumed []map[uint64]int // how many times each record was consumed, by partition and record number
	last     []time.Time      // when a record was last consumed, by partition
	longest  time.Duration    // the longest time between two records from one partition
	latest   time.Duration    // the longest time between a record being acknowledged and being consumed
}

func startGroup(p *probe) (*consumerGroup, error) {
	g := &consumerGroup{probe: p, last: make([]time.Time, p.partitions)}
	for range p.partitions {
		g.consumed = append(g.consumed, map[uint64]int{})
	}
	for range groupMembers {
		if err := g.addMember(); err != nil {
			g.close()
			return nil, err
		}
	}
	return g, nil
}

func (g *consumerGroup) addMember() error {
	member, err := kgo.NewClient(kgo.SeedBrokers(g.probe.seeds...), kgo.ConsumerGroup("group-kills"), kgo.ConsumeTopics(g.probe.topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.AutoCommitInterval(commitInterval))
	if err != nil {
		return err
	}
	g.members = append(g.members, member)
	g.polling.Go(func() { g.poll(member) })
	return nil
}

// replaceMember closes the oldest member, which leaves the group, and adds another one.
func (g *consumerGroup) replaceMember() error {
	g.members[0].Close()
	g.members = g.members[1:]
	return g.addMember()
}

func (g *consumerGroup) poll(member *kgo.Client) {
	for {
		fetches := member.PollFetches(context.Background())
		if fetches.IsClientClosed() {
			return
		}
		now := time.Now()
		g.mu.Lock()
		fetches.EachRecord(func(r *kgo.Record) { g.consume(r, now) })
		g.mu.Unlock()
	}
}

func (g *consumerGroup) consume(r *kgo.Record, now time.Time) {
	number, ok := probeNumber(r.Value)
	if !ok {
		return
	}
	g.consumed[r.Partition][number]++
	if g.consumed[r.Partition][number] > 1 {
		return
	}
	if last := g.last[r.Partition]; !last.IsZero() {
		g.longest = max(g.longest, now.Sub(last))
	}
	g.last[r.Partition] = now
	if at := g.probe.ackedAt(r.Partition, number); !at.IsZero() {
		g.latest = max(g.latest, now.Sub(at))
	}
}

// reset starts a new pause measurement.
func (g *consumerGroup) reset() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.longest, g.latest = 0, 0
}

// pause returns the longest gap between two records consumed from the same partition since the last reset. The time
// since each partition's most recent record counts as a gap too.
func (g *consumerGroup) pause() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	longest := g.longest
	for _, last := range g.last {
		longest = max(longest, time.Since(last))
	}
	return longest
}

// waited returns the longest time between a record being acknowledged and being consumed, since the last reset. For
// records that have not been consumed yet, it uses the time since their acknowledgement.
func (g *consumerGroup) waited() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	latest, now := g.latest, time.Now()
	g.eachMissing(func(at time.Time) { latest = max(latest, now.Sub(at)) })
	return latest
}

// eachMissing calls f for each acknowledged record that has not been consumed, with the time of its acknowledgement.
// The caller must hold mu.
func (g *consumerGroup) eachMissing(f func(acked time.Time)) {
	g.probe.mu.Lock()
	defer g.probe.mu.Unlock()
	for n, acked := range g.probe.acked {
		for number, at := range acked {
			if !at.IsZero() && g.consumed[n][uint64(number)] == 0 {
				f(at)
			}
		}
	}
}

// waitForRecords waits until the group has consumed a record from each partition after time t.
func (g *consumerGroup) waitForRecords(t time.Time, timeout time.Duration) error {
	try := harness.Until("the group consumes from each partition", func() bool {
		g.mu.Lock()
		defer g.mu.Unlock()
		return !slices.ContainsFunc(g.last, func(last time.Time) bool { return last.Before(t) })
	})
	return harness.AwaitEvery(context.Background(), 10*time.Millisecond, timeout, try)
}

// finish waits until the group has consumed all acknowledged records. It returns how many are missing after the
// timeout, and how many records were consumed more than once.
func (g *consumerGroup) finish(timeout time.Duration) (missing, twice int) {
	consumed := harness.Until("all records are consumed", func() bool {
		missing = 0
		g.mu.Lock()
		g.eachMissing(func(time.Time) { missing++ })
		g.mu.Unlock()
		return missing == 0
	})
	_ = harness.AwaitEvery(context.Background(), 100*time.Millisecond, timeout, consumed) // the caller judges what is missing
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, partition := range g.consumed {
		for _, times := range partition { // any order
			if times > 1 {
				twice++
			}
		}
	}
	return missing, twice
}

func (g *consumerGroup) close() {
	for _, member := range g.members {
		member.Close()
	}
	g.polling.Wait()
}
