package host

import (
	"context"
	"log/slog"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const PreparedSuffix = preparedSuffix

var LoadTLS, Identify = loadTLS, Certificates.identify

func (h *Host) RequireLogins() { h.open.Store(false) }

func (h *Host) NewSockets() *peer.Sockets {
	s := peer.New(wire.NodeClientID)
	s.Secure = h.Link.peers.Secure
	return s
}

func (c Config) WithProgressInterval(d time.Duration) Config {
	c.progressInterval = d
	return c
}

// Redeem uses an invitation without starting the node.
func Redeem(ctx context.Context, c Config) error {
	if _, err := c.useSecrets(); err != nil {
		return err
	}
	c.Logger = slog.New(slog.DiscardHandler)
	return new(Keys).redeem(ctx, c, nil)
}
