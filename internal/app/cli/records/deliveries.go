package records

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

// deliveries counts the records passed to a client, and those that the brokers have acknowledged.
type deliveries struct{ given, acknowledged atomic.Int64 }

var errNoAcknowledgement = errors.New("no record was acknowledged")

// stalledAfter is how long a command waits for an acknowledgement before it investigates the delay.
const stalledAfter = 2 * time.Second

// watch returns an error when ctx ends, or if records are pending and none is acknowledged within the timeout. The Kafka
// client's own timeout is not suitable: it counts from the record's timestamp, which can be arbitrary, and includes the
// transfer. explain may be nil.
func (d *deliveries) watch(ctx context.Context, client *kgo.Client, timeout time.Duration, explain func(context.Context)) error {
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	last, idle, stalled := int64(-1), transfer.Start(client), false
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
		acknowledged := d.acknowledged.Load()
		switch waited := idle.Waited(); {
		case acknowledged != last || d.given.Load() == acknowledged:
			last, stalled = acknowledged, false
			idle.Restart()
		case waited > timeout:
			return fmt.Errorf("%w for %v", errNoAcknowledgement, timeout)
		case waited > stalledAfter && !stalled && explain != nil:
			stalled = true
			go explain(ctx)
		}
	}
}
