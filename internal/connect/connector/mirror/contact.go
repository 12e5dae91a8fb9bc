package mirror

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/host"
)

// sourceContact is a hook that reports a source of which no broker answers. The clients retry that without an error.
type sourceContact struct {
	host.Contact

	mu           sync.Mutex
	lostAt       time.Time // zero while the source answers
	hasDialError bool      // the wait names why a connection could not be made
}

func (c *sourceContact) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err != nil {
		c.note(broker, err, true)
	}
}

func (c *sourceContact) OnBrokerRead(broker kgo.BrokerMetadata, _ int16, _ int, _, _ time.Duration, err error) {
	c.note(broker, err, false)
}

func (c *sourceContact) note(broker kgo.BrokerMetadata, err error, isDial bool) {
	if errors.Is(err, context.Canceled) || errors.Is(err, kgo.ErrClientClosed) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil:
		c.lostAt = time.Time{}
		c.Answered()
		return
	case c.lostAt.IsZero():
		c.lostAt = time.Now()
	case isDial && !c.hasDialError && time.Since(c.lostAt) < c.Host.Silence():
		c.Answered() // a broker that stops first closes its connections, which says little
	default:
		return
	}
	c.hasDialError = isDial
	c.Lost(fmt.Sprintf("the source cluster at %s to answer (%v)", net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port))), err))
}
