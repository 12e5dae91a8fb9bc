package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/brokers"
)

// A group refuses an instance while its members have another protocol or, in a streams group, other tasks. A rolling deploy
// stops those members only when the instance is ready, so each would wait for the other. The instance has passed its checks
// and stored its manifest by then. It therefore reports that it is ready, if the members are instances of package streams.

// takeoverRetryInterval is the time between attempts to join a group whose members stay. Its coordinator may have been upgraded.
const takeoverRetryInterval = 10 * time.Second

// memberCheckInterval is the time between two looks at the members that have to stop.
const memberCheckInterval = 500 * time.Millisecond

// Takeover waits for the members of a group that has refused the instance. Only one goroutine may use it.
type Takeover struct {
	ApplicationID string
	Brokers       *brokers.Client
	SetReady      func(bool) // says whether the instance waits only for an old version

	refusedSince time.Time // zero unless the members may belong to another program
}

// NoteAdmitted is called when the instance is a member.
func (t *Takeover) NoteAdmitted() { t.refusedSince = time.Time{} }

// Await returns when another attempt to join is due, or ctx is done. It fails if the wait has reached its limit.
func (t *Takeover) Await(ctx context.Context) error {
	versions, err := t.Brokers.TopologiesOfMembers(ctx)
	if err == nil && len(versions) == 0 || ctx.Err() != nil {
		return nil
	}
	isOldVersion := err == nil && !slices.Contains(versions, "")
	t.SetReady(isOldVersion)
	if !isOldVersion {
		return t.limit(err)
	}
	t.refusedSince = time.Time{}
	t.Brokers.Warnings.Log("waiting for the group's other members to stop: they run a version with other inputs, stores or settings", "ready", true)
	ctx, cancel := context.WithTimeout(ctx, takeoverRetryInterval)
	defer cancel()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(memberCheckInterval):
		}
		now, _ := t.Brokers.TopologiesOfMembers(ctx) // the next session reports a failure
		if !slices.ContainsFunc(now, func(id string) bool { return slices.Contains(versions, id) }) {
			return nil
		}
	}
}

// limit limits the wait for members that may belong to another program. cause is why they are unknown, or nil.
func (t *Takeover) limit(cause error) error {
	if t.refusedSince.IsZero() {
		t.refusedSince = time.Now()
	}
	err := fmt.Errorf("streams: %w: group %s has members that run Java, an early release or another program",
		errors.Join(kerr.InconsistentGroupProtocol, cause), t.ApplicationID)
	err = streamhook.Advise(err, "use another ApplicationID, or "+RecreateAdvice)
	if time.Since(t.refusedSince) > MaxTakeoverWait {
		return err
	}
	t.Brokers.Warnings.Log("waiting for the group's other members to stop", "reason", err, "at_most", MaxTakeoverWait)
	return nil
}
