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

	"github.com/gregorhq/gregor/internal/app/cli/command"
)

// connectionNotices prints a message when a broker becomes unreachable, and another when it is back, so that users know
// why a command is waiting.
type connectionNotices struct {
	out     io.Writer
	timeout time.Duration // how long the command keeps retrying; 0 means until it is stopped
	mu      sync.Mutex
	down    map[string]bool
}

func newConnectionNotices(out io.Writer, timeout time.Duration) *connectionNotices {
	return &connectionNotices{out: out, timeout: timeout, down: map[string]bool{}}
}

// OnBrokerConnect prints the messages. The client calls it after each connection attempt.
func (n *connectionNotices) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	address := net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))
	n.mu.Lock()
	defer n.mu.Unlock()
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
