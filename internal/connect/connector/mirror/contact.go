package mirror

import (
	"context"
	"errors"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/host"
)

// sourceContact is a hook that reports a source of which no broker answers. The clients retry that without an error.
type sourceContact struct{ host.Contact }

func (c *sourceContact) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err != nil {
		c.note(broker, err)
	}
}

func (c *sourceContact) OnBrokerRead(broker kgo.BrokerMetadata, _ int16, _ int, _, _ time.Duration, err error) {
	c.note(broker, err)
}

func (c *sourceContact) note(broker kgo.BrokerMetadata, err error) {
	if err == nil {
		c.Answered()
	} else if !errors.Is(err, context.Canceled) && !errors.Is(err, kgo.ErrClientClosed) {
		c.Lost("the source cluster at " + net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port))) + " to answer")
	}
}
