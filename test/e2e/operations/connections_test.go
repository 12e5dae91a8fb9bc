//go:build integration

package operations

import (
	endian "encoding/binary"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/harness"
)

// leakingAddress is the loopback address from which connections leak.
const leakingAddress = "127.0.0.2"

// leak opens connections to a node until the test ends, and closes only those that the node has closed.
func leak(n *node, pause time.Duration) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(leakingAddress)}}
	for ctx := n.Cluster.Context(); ctx.Err() == nil; time.Sleep(pause) {
		if conn, err := dialer.DialContext(ctx, "tcp", n.Address); err == nil {
			go func() {
				defer conn.Close()
				_, _ = conn.Read(make([]byte, 1))
			}()
		}
	}
}

// awaitStatus waits until gregor status prints the given words, and returns its output.
func awaitStatus(c *cluster, words string) (out string) {
	c.Helper()
	c.Eventually("gregor status says "+words, func() bool {
		out, _ = c.Try("gregor status")
		return strings.Contains(strings.Join(strings.Fields(out), " "), words)
	})
	return out
}

func expectNoFalseCause(c *cluster, status string) {
	c.Helper()
	if wrong := regexp.MustCompile(`is down|not answer|TLS|--unclean|--discard-data|cluster recover`).FindString(status); wrong != "" {
		c.Errorf("the status says %q:\n%s", wrong, status)
	}
}

// listAllTopics asks for all metadata on a new connection, without a retry. It spends no time on decoding the response.
func listAllTopics(address string) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(2 * harness.Patience))
	if _, err := conn.Write(wire.AppendRequest(nil, 1, "lister", &kmsg.MetadataRequest{Version: 12})); err != nil {
		return err
	}
	var size int32
	if err := endian.Read(conn, endian.BigEndian, &size); err != nil {
		return fmt.Errorf("list the topics: %w", err)
	}
	_, err = io.CopyN(io.Discard, conn, int64(size))
	return err
}

func TestBurstOfMetadataRequestsIsAnswered(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "--set", "memory.budget.bytes=16777216")
	c.Run("gregor topic create wide -p 800")
	var clients sync.WaitGroup
	for range 400 {
		clients.Go(func() {
			if err := listAllTopics(c.Nodes[0].Address); err != nil {
				t.Error(err)
			}
		})
	}
	clients.Wait()
}

func TestNodeReturnsBesideALeak(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "--set", "max.connections=100")
	c.Run("gregor topic create t -p 6")
	c.Produce("t", 100, 100)
	c.Nodes[2].Stop()
	for i, n := range c.Nodes[:2] {
		go leak(n, 5*time.Millisecond)
		awaitStatus(c, fmt.Sprintf("Node %d has reached its limit on connections", i))
	}
	c.Nodes[2].Start()
	c.AwaitHealthy()
	for _, n := range c.Nodes {
		status := c.Run("gregor status -b %s", n.Address)
		expect(c, status, "The address "+leakingAddress)
		expectNoFalseCause(c, status)
		c.Eventually("the console names the leak", func() bool {
			_, body := n.Get("/v1/problems")
			return strings.Contains(body, leakingAddress)
		})
	}
	c.Run("gregor config set --broker-defaults max.connections=1000 max.connections.per.ip.overrides=%s:10", leakingAddress)
	awaitStatus(c, "its limit on connections from one address")
	c.ExpectAll("t")
}
