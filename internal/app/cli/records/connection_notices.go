package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/cli/command"
)

// connectionNotices prints a message when a broker becomes unreachable, and another when it is back, so that users know
// why a command is waiting.
type connectionNotices struct {
	out     io.Writer
	timeout time.Duration // how long the command keeps retrying; 0 means until it is stopped
	mu      sync.Mutex
	down    map[string]bool
	fresh   map[string]bool // no request has ended since the last successful connection
	hangUps map[string]int  // new connections in a row that the broker has closed without an answer
}

// maxHangUps is the number of hang-ups that a restart of the broker does not explain.
const maxHangUps = 3

func newConnectionNotices(out io.Writer, timeout time.Duration) *connectionNotices {
	return &connectionNotices{out: out, timeout: timeout, down: map[string]bool{}, fresh: map[string]bool{}, hangUps: map[string]int{}}
}

// OnBrokerConnect prints the messages. The client calls it after each connection attempt.
func (n *connectionNotices) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	address := addressOf(broker)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.fresh[address] = err == nil
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, kgo.ErrClientClosed):
		// Not a failure: the command is exiting, or another broker responded.
	case err == nil && n.down[address]:
		delete(n.down, address)
		fmt.Fprintf(n.out, "gregor: reconnected to %s\n", address)
	case err != nil && !n.down[address]:
		n.down[address] = true
		reason := err.Error()
		if command.IsRefused(err) {
			reason = "connection refused"
		}
		long := ""
		if n.timeout > 0 {
			long = fmt.Sprintf(" for %v", n.timeout)
		}
		fmt.Fprintf(n.out, "gregor: cannot reach %s (%s); retrying%s\n", address, reason, long)
	}
}

// OnBrokerE2E reports a broker that accepts connections and then closes them. That is how a broker treats a client whose
// certificate it no longer trusts. The client calls it after each request.
func (n *connectionNotices) OnBrokerE2E(broker kgo.BrokerMetadata, key int16, request kgo.BrokerE2E) {
	err := request.Err()
	if key == kmsg.ApiVersions.Int16() || errors.Is(err, context.Canceled) || errors.Is(err, kgo.ErrClientClosed) {
		return
	}
	address := addressOf(broker)
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case err == nil:
		if n.hangUps[address] >= maxHangUps {
			fmt.Fprintf(n.out, "gregor: reconnected to %s\n", address)
		}
		delete(n.hangUps, address)
	case n.fresh[address]:
		if n.hangUps[address]++; n.hangUps[address] == maxHangUps {
			fmt.Fprintf(n.out, "gregor: %s closes each connection (%v), and may reject this client's certificate; retrying\n", address, err)
		}
	}
	n.fresh[address] = false
}

func addressOf(broker kgo.BrokerMetadata) string {
	return net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))
}
