package node_test

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestOldPeerStopsAStartOnlyWhileItRuns(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 1)
	starting, old := c.Hosts[1], c.Hosts[2]
	starting.Kill()
	c.AwaitAgreement()
	c.Controller().Node().Controller.Edit(func(e *controller.Editor) error {
		b := *e.Image().Broker(old.ID())
		b.Features = []metadata.FeatureRange{{Name: wire.ConnectorFeature, Max: wire.OldestPeerLevel - 1}}
		e.Add(&metadata.RegisterBroker{Broker: b})
		return nil
	}, func(int64, error) {})

	starting.Start()
	c.Await("the node stops or serves", func() bool { return starting.Process.Failure != nil || starting.Serves() })
	if err := starting.Process.Failure; starting.Serves() || !strings.Contains(err.Error(), "node 2 "+wire.TooOld) {
		t.Fatalf("beside an old node: %v", err)
	}

	starting.Kill()
	old.Kill() // no majority is left that could fence it
	starting.Start()
	c.Await("the node serves", starting.Serves)
}
