package admin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ProbeClientID is the client id of the connections that try a cluster without a login.
const ProbeClientID = "gregor-cluster-secure"

// OpenAddresses returns the addresses of the nodes that are open, which means that they accept clients without TLS. It
// also returns an error if a node is unreachable or does not answer, because that node may still be open. A node that
// refuses the connection is not running, so it does not count as open.
func OpenAddresses(ctx context.Context, addresses []string) (open []string, unknown error) {
	for _, address := range addresses {
		client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ClientID(ProbeClientID), kgo.RetryTimeout(time.Second))
		if err != nil {
			return nil, err
		}
		attempt, cancel := context.WithTimeout(ctx, 3*time.Second)
		err = client.Ping(attempt)
		var dial *net.OpError
		switch {
		case err == nil:
			open = append(open, address)
		case attempt.Err() != nil, errors.As(err, &dial) && dial.Op == "dial" && !errors.Is(err, syscall.ECONNREFUSED):
			unknown = fmt.Errorf("cannot tell whether %s requires authentication: %w; check the node and run this command again", address, err)
		}
		cancel()
		client.Close()
	}
	return open, unknown
}
