package replica_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/memory"
)

// setFetchers changes num.replica.fetchers on all brokers, which hear of it at different times.
func (c *cluster) setFetchers(n int) {
	c.settings.Fetchers = n
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker,
		Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "num.replica.fetchers", Value: new(fmt.Sprint(n))}},
	}}
	c.controller.IncrementalAlterConfigs(request, func(*kmsg.IncrementalAlterConfigsResponse) {})
}

func TestNumberOfFetchersChangesWhileRunning(t *testing.T) {
	const partitions = 100
	c := newPair(t, partitions)
	for _, n := range []int{4, 2, 1000, 1, 3} {
		c.setFetchers(n)
		for number := range int32(partitions) {
			c.write(number, 10)
		}
		c.world.Run(time.Second)
		if busy, _ := c.copier.process.replicas.FetcherCounts(); busy != min(n, 32) || !c.allInSync() {
			t.Errorf("%d of %d fetchers are in use; all in sync: %v", busy, n, c.allInSync())
		}
	}
}

func TestRecordsSurviveFaultsWhileFetchersChange(t *testing.T) {
	for seed := range uint64(10) {
		c := newCluster(t, seed, 3, nil)
		c.faults, c.network.Loss = true, 3
		for range 40 {
			c.setFetchers(1 + c.rand.IntN(8))
			c.run(2)
		}
		c.heal()
		c.verify()
	}
}

func TestGrowthOfAFollowersChecks(t *testing.T) {
	checks := func(writes int) int {
		c := newPair(t, 200)
		c.write(0, 10)
		_, before := c.copier.process.replicas.FetcherCounts()
		for range writes {
			next := c.world.Now().Add(time.Second / time.Duration(writes))
			c.write(0, 10)
			c.world.Run(max(next.Sub(c.world.Now()), 0))
		}
		_, after := c.copier.process.replicas.FetcherCounts()
		return after - before
	}
	few, many := checks(20), checks(120)
	t.Logf("partitions checked in a second: %d with 20 writes, %d with 120", few, many)
	if perWrite := (many - few) / 100; perWrite > 5 {
		t.Errorf("a write costs %d checks", perWrite)
	}
}

func TestDefaultNumberOfFetchersFollowsTheMemoryLimit(t *testing.T) {
	const partitions = 16
	c := newPair(t, partitions)
	c.fetching.Cores = 16
	c.fetching.Memory = memory.NewBudget(memory.Sizes{Total: 1 << 30})
	c.fallBehind(partitions, 1, 10)
	c.await("the follower is in sync", c.allInSync)
	expect := func(want int) {
		t.Helper()
		for number := range int32(partitions) {
			c.write(number, 10)
		}
		c.world.Run(time.Second)
		if busy, _ := c.copier.process.replicas.FetcherCounts(); busy != want || !c.allInSync() {
			t.Errorf("%d fetchers are in use, want %d; all in sync: %v", busy, want, c.allInSync())
		}
	}
	expect(8)
	c.fetching.Memory.Resize(memory.Sizes{Total: 64 << 20})
	expect(4)
	c.setFetchers(1)
	expect(1)
}
