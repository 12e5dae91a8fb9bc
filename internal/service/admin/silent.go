package admin

// Without a controller, the cluster fences no brokers, so the metadata still lists those whose machines have vanished.
// franz-go sends a request that any broker can answer to one of the listed brokers, and waits for its dial timeout. The
// description of the cluster, which is needed most in that state, therefore avoids the brokers that are silent.

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// brokerHeadStart is how long the broker that franz-go has chosen has for its answer, before all others are asked too.
const brokerHeadStart = 500 * time.Millisecond

// brokersFromAny is like brokers, but a silent broker does not hold it up.
func (c *NodeClient) brokersFromAny(ctx context.Context) (Cluster, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		cluster Cluster
		err     error
	}
	first := make(chan answer, 1)
	ask := func(broker kmsg.Requestor, reportsErrors bool) {
		cluster, err := c.brokersFrom(ctx, broker)
		if err != nil && !reportsErrors {
			return
		}
		select {
		case first <- answer{cluster, err}:
		default:
		}
	}
	go ask(c.kafka, true)
	for headStart := time.After(brokerHeadStart); ; {
		select {
		case a := <-first:
			return a.cluster, a.err
		case <-headStart:
			for _, broker := range slices.Concat(c.kafka.SeedBrokers(), c.kafka.DiscoveredBrokers()) {
				go ask(broker, false)
			}
		}
	}
}

// informant returns where to send requests that any broker can answer, given the result of probe.
func (c *NodeClient) informant(brokers []Broker) kmsg.Requestor {
	serving := slices.IndexFunc(brokers, func(b Broker) bool { return b.State == Serving })
	anyUnreachable := slices.ContainsFunc(brokers, func(b Broker) bool { return b.State == Unreachable })
	if serving < 0 || !anyUnreachable {
		return c.kafka
	}
	return c.kafka.Broker(int(brokers[serving].ID))
}
