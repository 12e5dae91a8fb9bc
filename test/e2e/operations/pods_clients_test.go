//go:build integration

package operations

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/pods"
)

// The client does not say which node it expects, and keeps a connection for as long as that answers.
func TestClientLeavesTheWrongPod(t *testing.T) {
	t.Parallel()
	c := pods.StartCluster(t, *binary, "nodes=2")
	c.Run("gregor topic create orders -p 1 -r 1")
	leader := c.Pods[int(c.Find(c.Run("gregor topic describe orders -o json"), `"leader": (\d)`)[0]-'0')]
	other := c.Pods[0]
	if other == leader {
		other = c.Pods[1]
	}
	client := c.Client(kgo.MaxVersions(kversion.V3_9_0()), kgo.DisableIdempotentWrite(), kgo.RecordRetries(1), kgo.DefaultProduceTopic("orders"))
	defer client.Close()
	produce := func() error {
		ctx, cancel := context.WithTimeout(c.Context(), harness.Patience)
		defer cancel()
		return client.ProduceSync(ctx, kgo.StringRecord("order")).FirstErr()
	}

	c.DNS.Pin(leader.DNSName, other.Host.Address())
	c.Eventually("the wrong pod refuses a record", func() bool { return produce() == kerr.NotLeaderForPartition })
	c.Heal()
	harness.Retry(t, produce)
}
