package streams

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/streams/internal/deploy"
)

// A group refuses an instance while its members have another protocol or, in a streams group, other tasks. A rolling deploy
// stops those members only when the instance is ready, so each would wait for the other. The instance has passed its checks
// and stored its manifest by then. It therefore reports that it is ready, if the members are instances of this package.

// errOtherMembers ends a session that the group has refused because of its other members.
var errOtherMembers = fmt.Errorf("%w once its other members have stopped", errRejoin)

// takeoverRetryInterval is the time between attempts to join a group whose members stay. Its coordinator may have been upgraded.
const takeoverRetryInterval = 10 * time.Second

// awaitOtherMembers returns when another attempt to join is due, or ctx is done. It fails if the wait has reached its limit.
func (a *App) awaitOtherMembers(ctx context.Context) error {
	versions, err := a.brokers.TopologiesOfMembers(ctx)
	if err == nil && len(versions) == 0 || ctx.Err() != nil {
		return nil
	}
	isOldVersion := err == nil && !slices.Contains(versions, "")
	a.awaitsOldVersion.Store(isOldVersion)
	if !isOldVersion {
		return a.limitTakeover(err)
	}
	a.refusedSince = time.Time{}
	a.warnings.Log("waiting for the group's other members to stop: they run a version with other inputs, stores or settings", "ready", true)
	ctx, cancel := context.WithTimeout(ctx, takeoverRetryInterval)
	defer cancel()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(rejoinDelay):
		}
		now, _ := a.brokers.TopologiesOfMembers(ctx) // the next session reports a failure
		if !slices.ContainsFunc(now, func(id string) bool { return slices.Contains(versions, id) }) {
			return nil
		}
	}
}

// limitTakeover limits the wait for members that may belong to another program. cause is why they are unknown, or nil.
func (a *App) limitTakeover(cause error) error {
	if a.refusedSince.IsZero() {
		a.refusedSince = time.Now()
	}
	err := fmt.Errorf("streams: %w: group %s has members that run Java, an early release or another program: use another "+
		"ApplicationID, or %s", errors.Join(kerr.InconsistentGroupProtocol, cause), a.config.ApplicationID, deploy.RecreateAdvice)
	if time.Since(a.refusedSince) > deploy.MaxTakeoverWait {
		return err
	}
	a.warnings.Log("waiting for the group's other members to stop", "reason", err, "at_most", deploy.MaxTakeoverWait)
	return nil
}
