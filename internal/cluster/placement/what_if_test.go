package placement

import (
	"fmt"
	"testing"
)

func TestWhatIf(t *testing.T) {
	c := Cluster{Brokers: brokersOf("", "", "", "", ""), Voters: []int32{0, 1, 2}, Partitions: []Partition{
		{Topic: "alone", Replicas: []int32{4}, Leader: 4, InSync: []int32{4}, MinInSync: 2},
		{Topic: "behind", Replicas: []int32{3, 0, 1}, Leader: 3, InSync: []int32{3, 0}, MinInSync: 2},
		{Topic: "eligible", Replicas: []int32{4, 3}, Leader: 4, InSync: []int32{4}, Eligible: []int32{3}, MinInSync: 2},
		{Topic: "fine", Replicas: []int32{0, 1, 3}, Leader: 0, InSync: []int32{0, 1, 3}, MinInSync: 2},
		{Topic: "gone", Replicas: []int32{7}, Leader: -1},
	}}
	for want, lost := range map[string][]int32{
		"true true [] [] []":                                {1},
		"false true [] [{behind 0}] []":                     {0},
		"false true [{alone 0}] [] [{alone 0 4 no_leader}]": {4},
		"false false [] [{fine 0}] []":                      {1, 2},
		"false false [{fine 0}] [{behind 0}] []":            {0, 2},
	} {
		f := c.WhatIf(lost)
		if got := fmt.Sprint(f.Safe(), f.QuorumHolds, f.Offline, f.ReadOnly, f.Stuck); got != want || f.RoomChecked {
			t.Errorf("without %v: got %s, want %s; room checked: %v", lost, got, want, f.RoomChecked)
		}
	}
	if got := fmt.Sprint(c.OnlyCopies(4), c.OnlyCopies(3)); got != "[{alone 0}] []" {
		t.Errorf("only copies: %s", got)
	}
	c.Voters = nil
	if c.WhatIf([]int32{1}).Safe() {
		t.Error("an unknown quorum counts as safe")
	}
}

func TestWhatIfKnowsWhatKeepsARepairFromRunning(t *testing.T) {
	leaving := Partition{Topic: "leaving", Replicas: []int32{0}, Adding: []int32{0}, Removing: []int32{3}, Leader: -1, Eligible: []int32{3}}
	c := Cluster{Brokers: brokersOf("", "", "", "", ""), Partitions: []Partition{leaving, partitionOn("t", 0, 0, 3, 4)}}
	if f := c.WhatIf([]int32{3}); fmt.Sprint(f.Stuck) != "[{leaving 0 3 no_leader}]" || f.NeedsDrain {
		t.Errorf("without one of five: %+v", f)
	}
	if f := c.WhatIf([]int32{3, 4}); !f.NeedsDrain {
		t.Errorf("without two of five: %+v", f)
	}
	c.RepairOff = "replica.repair.delay.ms=-1"
	if f := c.WhatIf([]int32{4}); !f.NeedsDrain || f.RepairOff != c.RepairOff {
		t.Errorf("without a repair: %+v", f)
	}
	if f := c.WhatIf([]int32{1}); f.NeedsDrain {
		t.Errorf("without an empty broker: %+v", f)
	}
}
