package serve

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// inThreeRacks returns a cluster with one partition, whose first node was started with a setting.
func inThreeRacks(key, value string, replicas ...int32) *production {
	p := &production{view: new(monitor.View)}
	for id, rack := range []string{"a", "b", "c", "a"} {
		p.view.Nodes = append(p.view.Nodes, diagnose.Node{ID: int32(id), Rack: rack})
	}
	p.view.Topics = []diagnose.Topic{{Name: "orders", Partitions: []diagnose.Partition{{Replicas: replicas}}}}
	p.nodes = []configured{newConfigured("node 0", []admin.Config{{Key: key, Value: &value, Source: "start"}})}
	return p
}

func TestRackCountsOnlyIfItHasReplicas(t *testing.T) {
	if got, err := inThreeRacks("", "", 0, 1, 2).racks(t.Context()); got != "" || err != nil {
		t.Errorf("with a replica in each rack: %q, %v", got, err)
	}
	if got, _ := inThreeRacks("", "", 0, 1, 3).racks(t.Context()); !strings.Contains(got, "orders share a rack") {
		t.Errorf("with a drained rack: %q", got)
	}
}

func TestReplicasOfFutureTopicsCount(t *testing.T) {
	if got, _ := inThreeRacks("default.replication.factor", "1", 0, 1, 2).replicas(t.Context()); !strings.Contains(got, "new topics") {
		t.Errorf("got %q", got)
	}
}

func TestClientCertificatesAreNotTakenForGranted(t *testing.T) {
	p := inThreeRacks("listeners", "SSL://127.0.0.1:9093")
	p.nodes[0].values["ssl.client.auth"] = "required" // the listener may override it
	if got, err := p.logins(t.Context()); got != "" || err == nil {
		t.Errorf("got %q, %v; want it not to be checked", got, err)
	}
}
