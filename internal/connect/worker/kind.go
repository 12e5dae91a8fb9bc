package worker

import (
	"context"
	"maps"
	"net/http"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// kind is what differs between the connectors of sources, sinks, table sinks and queries. A kind has no state, because its tasks may run in
// a child process. Only run is called there.
type kind interface {
	// name is the connector's type in the REST API.
	name() string
	// run runs a task until it fails, has to restart, or the context is canceled.
	run(ctx context.Context, t *task, config connect.Config, plugin *connect.Plugin) error
	// keepsStateDir reports whether the tasks of a stored configuration may use their host.Host.StateDir.
	keepsStateDir(config map[string]string) bool
	// release frees what tasks still hold that were deleted, stopped or killed.
	release(ctx context.Context, store *offsetStore, tasks []taskID)

	// offsets returns a connector's stored offsets.
	offsets(ctx context.Context, store *offsetStore, c progress) ([]offsetEntry, error)
	// lag adds the lags to those offsets, and returns the total, or nil. With all, it adds the partitions that have no offset yet.
	lag(ctx context.Context, store *offsetStore, c progress, stored []offsetEntry, all bool) ([]offsetEntry, *lag)
	// prepareChange returns an error unless a connector's offsets may change now. No task writes them afterwards.
	prepareChange(ctx context.Context, store *offsetStore, c progress) error
	// changeOffsets sets offsets, and removes those that are nil.
	changeOffsets(ctx context.Context, store *offsetStore, connector string, entries []offsetEntry) error
}

// progress is a copy of what the state has of a connector, as far as its offsets depend on it.
type progress struct {
	name      string
	config    map[string]string
	isStopped bool
	hasFailed bool
	tasks     int                       // how many may still run
	positions map[string]sourcePosition // by canonical(source)
}

// progressOf returns a connector's progress. The caller holds s.mu.
func (s *state) progressOf(name string, c *connector) progress {
	hasFailed := s.haltOf(name, c) == host.QueryFailed
	return progress{name, c.config, c.target == stopped, hasFailed, len(c.written), maps.Clone(s.positions[name])}
}

// checkStopped returns the error for a change of the offsets of a connector that is not stopped.
func (c progress) checkStopped() error {
	if c.isStopped {
		return nil
	}
	return httpapi.Errorf(http.StatusBadRequest, "Connectors must be in the STOPPED state before their offsets can be modified. "+
		"This can be done for the specified connector by issuing a 'PUT' request to the '/connectors/%s/stop' endpoint", c.name)
}

// kindOf returns the kind of a plugin, which can be nil.
func kindOf(p *connect.Plugin) kind {
	switch {
	case p == nil:
		return unknownKind{}
	case p.Private != nil:
		return queryKind{}
	case p.Source != nil:
		return sourceKind{}
	case hasOption(p, host.AcceptOption.Name):
		return tableKind{}
	}
	return sinkKind{}
}

func (o *Options) kind(config map[string]string) kind { return kindOf(o.plugin(config)) }

// unknownKind is that of a connector whose class is not installed, or is a placeholder. Its offsets are those in the offsets topic.
type unknownKind struct{ sourceKind }

func (unknownKind) name() string { return "unknown" }

func (unknownKind) keepsStateDir(config map[string]string) bool {
	return tableKind{}.keepsStateDir(config)
}

func (unknownKind) release(context.Context, *offsetStore, []taskID) {}
