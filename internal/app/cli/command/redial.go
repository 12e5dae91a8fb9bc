package command

import (
	"cmp"
	"context"
	"net"
	"time"

	"github.com/gregorhq/gregor/internal/service/kit"
)

// redialInterval is how long an attempt to connect may go unanswered before another begins beside it.
const redialInterval = 300 * time.Millisecond

// dialRepeatedly returns a dialer for addresses that may lead to several nodes, as that of a Kubernetes Service does.
// Each attempt reaches one of them, and waits in vain if that node's machine has vanished. The first attempt that ends
// gives the result.
func dialRepeatedly(timeout time.Duration, routes map[string]string) kit.Dial {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		type result struct {
			conn net.Conn
			err  error
		}
		results, returned := make(chan result), make(chan struct{})
		defer close(returned)
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		attempt := func() {
			conn, err := new(net.Dialer).DialContext(ctx, network, cmp.Or(routes[address], address))
			select {
			case results <- result{conn, err}:
			case <-returned:
				if err == nil {
					_ = conn.Close()
				}
			}
		}
		for {
			go attempt()
			select {
			case r := <-results:
				return r.conn, r.err
			case <-time.After(redialInterval):
			}
		}
	}
}
