package replica

import (
	"testing"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestDefaultFetchersFollowTheMachine(t *testing.T) {
	for _, c := range []struct{ cores, gib, nodes, want int }{
		{2, 64, 3, 1}, {7, 64, 2, 1}, {8, 16, 3, 2}, {32, 64, 3, 8}, {32, 64, 12, 2}, {96, 256, 3, 16},
		{96, 1, 12, 1}, {96, 1, 3, 1}, {96, 2, 3, 3},
	} {
		budget := memory.NewBudget(memory.Sizes{Total: memory.DefaultBudget(int64(c.gib) << 30)})
		f := Fetching{MaxBytes: 10 << 20, Cores: c.cores, Memory: budget}
		if got := f.defaultFetchers(c.nodes - 1); got != c.want {
			t.Errorf("%+v: %d fetchers", c, got)
		}
	}
}

func TestOneFetcherCanBeSetExplicitly(t *testing.T) {
	one := config.Static{"num.replica.fetchers": "1"}.WithoutDefaults()
	set, unset := SettingsFrom(config.Layers{Static: one.Layer()}), SettingsFrom(config.Layers{})
	if set.Fetchers != 1 || unset.Fetchers != 0 {
		t.Errorf("%d if it is set, and %d if not", set.Fetchers, unset.Fetchers)
	}
}

func TestDefaultFetchersLeaveScarceConnectionsToClients(t *testing.T) {
	for _, key := range []string{"max.connections", "max.connections.per.ip", "listener.name.plaintext.max.connections"} {
		scarce, ample := config.Static{key: "30"}, config.Static{key: "20000"}
		chosen := config.Static{key: "30", "num.replica.fetchers": "2"}
		for want, configs := range []config.Static{ample, scarce, chosen} {
			if got := SettingsFrom(config.Layers{Static: configs.Layer()}).Fetchers; got != want {
				t.Errorf("%v: got %d, want %d", configs, got, want)
			}
		}
	}
}

// eightFollowers returns every stride-th partition of a topic, on a node with eight fetchers.
func eightFollowers(stride int32, settings Settings) (all []*Partition) {
	m := New(Options{Runtime: loop.Real(), Fetching: Fetching{Cores: 16}})
	for i := range int32(8) {
		p := &Partition{TopicPartition: kafka.TopicPartition{Partition: i * stride}, manager: m, leader: 1}
		p.settings.Store(&settings)
		all = append(all, p)
	}
	return all
}

func lanesOf(partitions []*Partition) int {
	used := map[lane]bool{}
	for _, p := range partitions {
		used[p.lane()] = true
	}
	return len(used)
}

func TestALeadersPartitionsUseAllFetchers(t *testing.T) {
	for _, stride := range []int32{1, 3, 4, 5, 8, 12} {
		all := eightFollowers(stride, Settings{Fetchers: 8})
		for _, leader := range []kafka.NodeID{1, 2, 1} {
			all[2].leader, all[5].leader = leader, leader
			if used := lanesOf(all); used != len(all) {
				t.Fatalf("partitions that are %d apart use %d of 8 fetchers", stride, used)
			}
		}
		ranks := &all[0].manager.ranks
		for _, p := range all {
			ranks.release(p)
		}
		if len(ranks.taken) > 0 {
			t.Errorf("ranks are left: %v", ranks.taken)
		}
	}
}

func TestThrottledBacklogHasOneFetcherByDefault(t *testing.T) {
	throttle := Throttle{Follower: ParseReplicaSet([]string{"*"})}
	free := lanesOf(eightFollowers(1, Settings{}))
	throttled := lanesOf(eightFollowers(1, Settings{Throttle: throttle}))
	explicit := lanesOf(eightFollowers(1, Settings{Throttle: throttle, Fetchers: 4}))
	if free != 8 || throttled != 1 || explicit != 4 {
		t.Errorf("%d fetchers without a throttle, %d with one, and %d if 4 are set", free, throttled, explicit)
	}
}
