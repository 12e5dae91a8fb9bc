package worker

import (
	"context"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// SinkGroups returns the groups of the sink connectors, sorted. The list can be incomplete until the worker is Ready.
func (w *Worker) SinkGroups() (groups []string) {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	for name, c := range w.state.connectors {
		if c.config != nil && w.options.hasGroup(c.config) {
			groups = append(groups, wire.SinkGroupPrefix+name)
		}
	}
	slices.Sort(groups)
	return groups
}

// hasGroup reports whether a connector is a sink. Its plugin need not be installed on this worker.
func (o *Options) hasGroup(config map[string]string) bool {
	switch o.kind(config).(type) {
	case sinkKind, tableKind:
		return true
	case unknownKind:
		return config["topics"] != "" || config["topics.regex"] != ""
	}
	return false
}

// CatchUp waits until the worker has read all that its topics have now. The worker must be Ready.
func (w *Worker) CatchUp(ctx context.Context) error { return w.sync(ctx) }
