package placement

import (
	"fmt"
	"testing"
)

func TestWhatIfCountsOnlyReplicasThatWork(t *testing.T) {
	strict := Partition{Topic: "strict", Replicas: []int32{0, 1, 2}, InSync: []int32{0, 1, 2}, MinInSync: 2}
	pair := Partition{Topic: "pair", Replicas: []int32{2, 1}, Leader: 2, InSync: []int32{2, 1}, MinInSync: 1}
	for want, impaired := range map[string]Impairment{
		"true [] [{strict 0} {pair 0}]": {Node: 1, Readable: true},
		"true [{pair 0}] [{strict 0}]":  {Node: 1},
		"true [{pair 0}] []":            {Node: 1, Partitions: map[Name]bool{{"pair", 0}: true}},
		"false [{pair 0}] [{strict 0}]": {Node: 1, Voteless: true},
		"true [] []":                    {Node: 2, Voteless: true},
	} {
		c := Cluster{Brokers: brokersOf("", "", ""), Voters: []int32{0, 1, 2}, Partitions: []Partition{strict, pair}, Impaired: []Impairment{impaired}}
		if f := c.WhatIf([]int32{2}); fmt.Sprint(f.QuorumHolds, f.Offline, f.ReadOnly) != want {
			t.Errorf("with %+v: got %+v, want %s", impaired, f, want)
		}
	}
}

func TestWhatIfDoesNotCountOnWhatWasNotChecked(t *testing.T) {
	unchecked := []Unchecked{{Node: 3, Reason: "has no rack"}}
	for last, safe := range map[int32]bool{2: true, 3: false} {
		on := []int32{0, 1, last}
		c := Cluster{Brokers: brokersOf("a", "b", "c", ""), Voters: []int32{0, 1, 2},
			Partitions: []Partition{{Topic: "t", Replicas: on, InSync: on, MinInSync: 2}}}
		if f := c.WhatIfUnsure([]int32{0}, unchecked); f.Safe() != safe || len(f.NotChecked) != 1 {
			t.Errorf("with replicas on %v: %+v", on, f)
		}
	}
}

func TestNoMoveTradesAKnownRackForAnUnknownOne(t *testing.T) {
	c := Cluster{Brokers: brokersOf("a", "b", "c", "", "c")}
	for number := range int32(8) {
		c.Partitions = append(c.Partitions, partitionOn("t", number, 0, 1, 2))
	}
	c.Partitions = append(c.Partitions, partitionOn("crowded", 0, 0, 1, 2, 4))
	for name, step := range map[string]func(*Plan){
		"join":   func(s *Plan) { s.SpreadTo([]int32{3}, Scope{}) },
		"spread": func(s *Plan) { s.Spread(Scope{}) },
		"repair": func(s *Plan) {
			s.Evacuate([]int32{2}, ForRepair, Scope{Only: func(p *Partition) bool { return p.Topic == "t" }})
		},
	} {
		s := New(c)
		if step(s); s.Loads()[3].Replicas > 0 {
			t.Errorf("a %s plans %v", name, s.Moves())
		}
	}
	s := New(Cluster{Brokers: brokersOf("a", "b", "c", ""), Partitions: c.Partitions[:1]})
	if stuck := s.Evacuate([]int32{2}, ForRepair, Scope{}); len(stuck) > 0 {
		t.Errorf("a copy matters more than a rack, but the repair leaves %v", stuck)
	}
}
