// Package lease tells an instance for how long it can be sure that its tasks are its own.
//
// Without transactions, brokers fence only the offsets of a former owner. They take its changelog rows at any time, and the
// last row of a key wins. So the instance has to stop itself.
//
// A coordinator that accepts a heartbeat keeps the member for a session timeout from then, and so at least for that long after
// the heartbeat was sent. Counted from the sending of the last accepted heartbeat, a lease is
//
//   - sure for half a timeout: a row that leaves now has the other half to arrive;
//   - in doubt for the second half: rows wait for the next heartbeat;
//   - ended after that, or as soon as the coordinator refuses a heartbeat. No later answer brings it back, because the
//     tasks may have been elsewhere in between.
//
// The end stops the client and resets its connections. That cannot recall a row that is already in the network, or stop
// the kernel of a frozen process. The next owner mends those.
package lease

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// ErrLost means that the group may have given the instance's tasks to others.
var ErrLost = errors.New("the group may have removed this instance")

// A Lease lasts for one membership. It is safe for concurrent use. It does not run out before its first renewal.
type Lease struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	wanted  chan struct{}
	sockets sockets

	mu        sync.Mutex
	confirmed time.Time // when the last accepted heartbeat was sent
	timeout   time.Duration
	expiry    *time.Timer
	renewed   chan struct{} // closed and replaced at each renewal
}

// New returns a lease that is in doubt.
func New() *Lease {
	l := &Lease{wanted: make(chan struct{}, 1), renewed: make(chan struct{})}
	l.ctx, l.cancel = context.WithCancelCause(context.Background())
	return l
}

// Wanted receives a value when someone waits for a heartbeat.
func (l *Lease) Wanted() <-chan struct{} { return l.wanted }

// Renew notes that the coordinator has accepted a heartbeat.
func (l *Lease) Renew(sent time.Time, sessionTimeout time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.expiry != nil && !l.expiry.Stop() {
		return
	}
	l.confirmed, l.timeout = sent, sessionTimeout
	l.expiry = time.AfterFunc(sessionTimeout-time.Since(sent), func() {
		l.End(fmt.Errorf("%w: no heartbeat has got through for %v", ErrLost, sessionTimeout))
	})
	close(l.renewed)
	l.renewed = make(chan struct{})
}

// End ends the lease, and with it all writes of the client. The first reason stays.
func (l *Lease) End(reason error) {
	l.cancel(reason)
	l.sockets.reset()
}

// Err returns why the lease has ended, or nil.
func (l *Lease) Err() error { return context.Cause(l.ctx) }

// Limit returns a context that also ends with the lease.
func (l *Lease) Limit(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(l.ctx, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// AwaitSure waits while the lease is in doubt.
func (l *Lease) AwaitSure(ctx context.Context) error { return l.await(ctx, time.Time{}) }

// Confirm waits until the coordinator has accepted a heartbeat that was sent after the call. That proves, without any clock,
// that the instance was a member during all that it has seen before.
func (l *Lease) Confirm(ctx context.Context) error { return l.await(ctx, time.Now()) }

func (l *Lease) await(ctx context.Context, sentAfter time.Time) error {
	for {
		renewed, isSure := l.state(sentAfter)
		if isSure {
			return l.Err()
		}
		select {
		case l.wanted <- struct{}{}:
		default:
		}
		select {
		case <-renewed:
		case <-l.ctx.Done():
			return l.Err()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (l *Lease) state(sentAfter time.Time) (renewed <-chan struct{}, isSure bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.renewed, l.confirmed.After(sentAfter) && l.age() < l.timeout/2
}

// age also asks the wall clock, because the monotonic one stands still while a machine is suspended.
func (l *Lease) age() time.Duration {
	return max(time.Since(l.confirmed), time.Since(l.confirmed.Round(0)))
}
