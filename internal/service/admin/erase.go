package admin

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/keyed"
)

// Erase is keyed.Client.Erase with the client's timeout.
func (c *Client) Erase(ctx context.Context, topic string, key []byte, progress func(wire.Erased)) (wire.Erased, error) {
	return keyed.New(c.kafka).Erase(ctx, topic, key, c.timeout, progress)
}

// EraseBefore repeats erasures in a copy of their topic. It returns when the cluster has recorded all of them, and skips those
// whose tombstones are gone.
func (c *Client) EraseBefore(ctx context.Context, all []wire.EraseBefore) error {
	const together = 100 // a cluster limits its pending erasures
	for i, e := range all {
		waiting, stop := context.WithCancel(ctx)
		state, err := keyed.New(c.kafka).EraseBefore(waiting, e, c.timeout, func(state wire.Erased) {
			if state.Recorded && (i+1)%together != 0 {
				stop()
			}
		})
		if stop(); !state.Recorded && state.Refused != wire.NoTombstone {
			return cmp.Or(err, fmt.Errorf("it waits for: %s", strings.Join(state.Waiting, "; ")))
		}
	}
	return nil
}
