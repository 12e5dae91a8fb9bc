package admin

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/cluster/placement"
)

func TestOnlyCopyErrorOffersSurvivorsFirst(t *testing.T) {
	c := placement.Cluster{Brokers: []placement.Broker{{ID: 2}, {ID: 4}}, Partitions: []placement.Partition{
		{Topic: "f", Replicas: []int32{2, 4}, Leader: -1, Eligible: []int32{2}},
		{Topic: "alone", Replicas: []int32{2}, Leader: -1, Eligible: []int32{2}},
		{Topic: "whole", Replicas: []int32{2, 4}, Leader: 4, InSync: []int32{4}},
	}}
	e := &OnlyCopyError{Node: 2, Partitions: c.OnlyCopies(2)}
	e.findSurvivors(c)
	before, _, _ := strings.Cut(e.Error(), "--discard-data")
	if !strings.Contains(before, `nodes [4] with "gregor partition elect --unclean -- f"`) {
		t.Error(e)
	}
}
