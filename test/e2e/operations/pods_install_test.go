//go:build integration

package operations

import (
	"fmt"
	"testing"

	"github.com/gregorhq/gregor/test/harness/pods"
)

func TestFreshInstallsStart(t *testing.T) {
	t.Parallel()
	for _, install := range []struct {
		size   int
		secure bool
	}{{1, false}, {1, true}, {2, false}, {3, true}, {5, false}} {
		values := fmt.Sprintf("nodes=%d,security.enabled=%t", install.size, install.secure)
		t.Run(values, func(t *testing.T) {
			t.Parallel()
			c := pods.StartCluster(t, *binary, values)
			c.Run("gregor topic create orders -p %d -r %[1]d", install.size)
			c.Produce("orders", 20, 10)
			c.ExpectAll("orders")
			for _, pod := range c.Pods {
				c.Check(pod.Alive())
			}
			_, err := c.Exec(c.Pods[0], "topic", "describe", "orders")
			c.Check(err)
		})
	}
}
