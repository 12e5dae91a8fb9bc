package admin

import (
	"context"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/keyed"
)

// Erase is keyed.Client.Erase with the client's timeout.
func (c *Client) Erase(ctx context.Context, topic string, key []byte, progress func(wire.Erased)) (wire.Erased, error) {
	return keyed.New(c.kafka).Erase(ctx, topic, key, c.timeout, progress)
}
