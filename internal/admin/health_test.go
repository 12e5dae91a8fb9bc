package admin

import (
	"strings"
	"testing"
)

func healthyCluster() (Cluster, []Topic) {
	disk := []Disk{{Directory: "/data", Total: 100 << 30, Free: 50 << 30}}
	brokers := []Broker{{ID: 0, State: Serving, Disks: disk}, {ID: 1, State: Serving, Disks: disk}, {ID: 2, State: Serving, Disks: disk}}
	return Cluster{Controller: 1, Brokers: brokers}, []Topic{{Name: "orders", Partitions: []Partition{
		{Topic: "orders", Partition: 0, Leader: 0, Replicas: []int32{0, 1, 2}, ISR: []int32{0, 1, 2}}, {Topic: "orders", Partition: 1, Leader: 1, Replicas: []int32{1, 2, 0}, ISR: []int32{1, 2, 0}}}}}
}

func TestAssess(t *testing.T) {
	for name, test := range map[string]struct {
		change   func(*Cluster, []Topic) []Reassignment
		problems string
		warnings string
	}{
		"healthy":       {change: func(*Cluster, []Topic) []Reassignment { return nil }},
		"no controller": {func(c *Cluster, _ []Topic) []Reassignment { c.Controller = -1; return nil }, "no controller: most voters of the metadata quorum are down", ""},
		"fenced broker": {func(c *Cluster, t []Topic) []Reassignment {
			c.Brokers[2].State = Fenced
			t[0].Partitions[0].ISR = []int32{0, 1}
			return nil
		}, "broker 2 is down, 2 partitions are under-replicated", ""},
		"unreachable leader with stale metadata": {func(c *Cluster, _ []Topic) []Reassignment {
			c.Brokers[0].State, c.Brokers[0].Host, c.Brokers[0].Port = Unreachable, "a", 9092
			return nil
		}, "broker 0 is unreachable at a:9092, 1 partition has no leader, 1 partition is under-replicated", ""},
		"no leader": {func(_ *Cluster, t []Topic) []Reassignment { t[0].Partitions[1].Leader = -1; return nil }, "1 partition has no leader", ""},
		"full disk": {func(c *Cluster, _ []Topic) []Reassignment {
			c.Brokers[1].Disks = []Disk{{Directory: "/data", Total: 100 << 30, Free: 4096}}
			return nil
		}, "broker 1: disk full: no space left in /data", ""},
		"failed disk": {func(c *Cluster, _ []Topic) []Reassignment {
			c.Brokers[1].Disks = []Disk{{Directory: "/data", Total: -1, Free: -1, Error: "broken"}}
			return nil
		}, "broker 1: log directory /data has failed: broken", ""},
		"low on space": {func(c *Cluster, _ []Topic) []Reassignment {
			c.Brokers[1].Disks = []Disk{{Directory: "/data", Total: 100 << 30, Free: 3 << 30}}
			return nil
		}, "", "broker 1: only 3% of disk space is free in /data"},
		"partition that is being moved": {func(_ *Cluster, t []Topic) []Reassignment {
			t[0].Partitions[0].ISR = []int32{0, 1}
			return []Reassignment{{Topic: "orders", Partition: 0, Adding: []int32{2}}}
		}, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			cluster, topics := healthyCluster()
			moves := test.change(&cluster, topics)
			removeDownBrokers(topics, cluster.Brokers)
			s := assess(cluster, topics, moves)
			if got := strings.Join(s.Problems, ", "); got != test.problems {
				t.Errorf("problems %q, want %q", got, test.problems)
			}
			if got := strings.Join(s.Warnings, ", "); got != test.warnings {
				t.Errorf("warnings %q, want %q", got, test.warnings)
			}
			if s.Healthy != (test.problems == "") {
				t.Errorf("healthy is %v", s.Healthy)
			}
		})
	}
}
