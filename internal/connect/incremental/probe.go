package incremental

// A quiet stream can be at the end of the log, or far behind it in the changes of other tables. So to tell a lookup how far it has come, a
// source asks the database where its log ends, and waits until it has written all changes before that mark.

import (
	"context"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// probeInterval is how often Poll looks whether a quiet stream has passed a probe.
const probeInterval = 20 * time.Millisecond

// probe is where the log ended after a time of the cluster.
type probe struct {
	ms   int64
	mark debezium.Mark
	// batches is how many Poll must have returned for it, or -1 until the stream has read that far.
	batches int64
}

// sendProbes runs until the source is closed. It has a connection only while a lookup depends on the source.
func (s *Source) sendProbes() {
	h, pauses := host.Of(s.ctx), backoff.New(host.ReachInterval, host.ReachInterval)
	for isLogged := false; pauses.Wait(s.ctx) == nil; {
		if mark, _ := s.db.Horizon().Get(); mark == (debezium.Mark{}) || !h.Reach(0) {
			continue
		}
		err := host.Guard(func() error { return s.probeWhileAwaited(s.ctx, h) })
		if err != nil && s.ctx.Err() == nil && !isLogged {
			h.Logger.Warn("cannot find the end of the database's log, so lookups wait for this source", "error", err)
		}
		isLogged = err != nil
	}
}

func (s *Source) probeWhileAwaited(ctx context.Context, h host.Host) error {
	reader, err := s.db.OpenChunks(ctx)
	if err != nil {
		return err
	}
	defer reader.Close()
	for pauses := backoff.New(host.ReachInterval, host.ReachInterval); h.Reach(0); {
		p := &probe{ms: h.Now().UnixMilli(), batches: -1}
		if p.mark, err = reader.Mark(ctx); err != nil {
			return err
		}
		select {
		case s.probes <- p:
		case <-ctx.Done():
		}
		if err := pauses.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// checkProbe is called at the start of Poll, when the worker has written all earlier batches.
func (s *Source) checkProbe() {
	p := s.probe
	if p == nil {
		return
	}
	if mark, batches := s.db.Horizon().Get(); p.batches < 0 && !mark.Before(p.mark) {
		p.batches = batches
	}
	if p.batches >= 0 && s.batches >= p.batches && !s.provisional {
		host.Of(s.ctx).Reach(p.ms)
		s.probe = nil
	}
}
