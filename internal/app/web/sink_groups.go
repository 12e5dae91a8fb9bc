package web

import (
	"context"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// recordSinkGroups keeps the groups of the sinks in the metadata while this node is the active controller. The authorizers of
// all nodes find them there.
func (c *connectors) recordSinkGroups(w *worker.Worker) {
	select {
	case <-w.Ready():
	case <-c.ctx.Done():
		return
	}
	ticker := time.NewTicker(connectorsInterval)
	defer ticker.Stop()
	for {
		if c.node.Controller.Active() && len(c.node.Image().SinkGroupChanges(w.SinkGroups())) > 0 {
			c.updateSinkGroups(w)
		}
		select {
		case <-c.ctx.Done():
			return
		case <-ticker.C:
		case <-c.configured:
		}
	}
}

// updateSinkGroups makes one attempt. The worker first catches up, since the last controller may have known newer sinks.
func (c *connectors) updateSinkGroups(w *worker.Worker) {
	ctx, cancel := context.WithTimeout(c.ctx, connectorsTimeout)
	defer cancel()
	if err := w.CatchUp(ctx); err != nil {
		return // the worker logs why it cannot read its topics
	}
	groups, done := w.SinkGroups(), make(chan struct{})
	c.node.Controller.Edit(func(e *controller.Editor) error {
		e.Add(e.Image().SinkGroupChanges(groups)...)
		return nil
	}, func(int64, error) { close(done) })
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// noteConfigured implements worker.Options.Configured.
func (c *connectors) noteConfigured() {
	c.changes.Add(1)
	select {
	case c.configured <- struct{}{}:
	default:
	}
}
