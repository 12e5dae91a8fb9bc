package worker

// A query's task cannot change its configuration, and may run on any worker. So it puts a request into its status, and the leader carries
// that out if the configuration is still the task's.

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// queryRequest is a part of a task's status.
type queryRequest struct {
	host.QueryRequest
	Config string `json:"config"` // the digest of the one that it is for
}

func digestOf(config map[string]string) string {
	return fmt.Sprintf("%.12x", sha256.Sum256(fmt.Appendf(nil, "%q", config)))
}

// isOutdated reports whether a task no longer belongs to its connector's configuration. The caller holds s.mu.
func (s *state) isOutdated(j job) bool {
	c := s.connectors[j.Task.Connector]
	return !c.runs(j.Task.Task) || c.generation != j.Generation
}

// reportRequest adds one to the status of a task.
func (w *Worker) reportRequest(j job, request host.QueryRequest) {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	if last := w.reported[j.Task.statusKey()]; last.State == running && !w.state.isOutdated(j) {
		last.Request = &queryRequest{request, digestOf(w.state.connectors[j.Task.Connector].applied)}
		w.writeStatus(j.Task.statusKey(), last)
	}
}

// serveRequest is a duty of the leader. The caller holds w.state.mu and w.mu.
func (w *Worker) serveRequest(name string, c *connector) {
	for i := range c.tasks {
		request := w.state.statuses[taskID{name, i}.statusKey()].Request
		if request == nil || slices.Contains(w.requested, name) || request.Config != digestOf(c.config) {
			continue
		}
		config := c.config
		w.requested = append(w.requested, name)
		w.stopped.Go(func() {
			defer w.wake()
			if err := w.grant(w.background, config, request.QueryRequest); err != nil && w.background.Err() == nil {
				w.logger.Warn("cannot change the phase of a query's rebuild", "query", name, "error", err)
				time.Sleep(time.Second)
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			w.requested = slices.DeleteFunc(w.requested, func(other string) bool { return other == name })
		})
	}
}

// grant stores why it refuses a repair, so that the task can fail with that.
func (w *Worker) grant(ctx context.Context, config map[string]string, request host.QueryRequest) error {
	if !request.Repairs {
		return w.swapQuery(ctx, config, request.Advance(config))
	}
	next, err := w.completeQuery(ctx, withRequest(config, wire.QueryRepair), nil)
	if refusal, isRefusal := errors.AsType[problems](err); isRefusal {
		next = maps.Clone(config)
		next[wire.QueryFailureOption] = strings.Join(refusal[wire.QueryOption], "; ")
	} else if err != nil {
		return err
	}
	return w.swapQuery(ctx, config, next)
}

func withRequest(config map[string]string, request string) map[string]string {
	given := maps.Clone(config)
	given[wire.QueryRequestOption] = request
	delete(given, wire.QueryForceOption)
	return given
}

// swapQuery stores a query's configuration, unless another change has come first.
func (w *Worker) swapQuery(ctx context.Context, old, next map[string]string) error {
	stored, err := w.forAllWorkers(ctx, next)
	if err != nil {
		return err
	}
	return w.configs.write(ctx, func() ([]*kgo.Record, error) {
		w.state.mu.Lock()
		defer w.state.mu.Unlock()
		c := w.state.connectors[old["name"]]
		if c == nil || !maps.Equal(c.config, old) {
			return nil, nil
		}
		return records("connector-"+old["name"], stored.replacing(c))
	})
}

// resetQuery stores the rebuild of a table, or deletes the state of a stream. The request itself is the consent to the latter.
func (w *Worker) resetQuery(ctx context.Context, config map[string]string) (message string, err error) {
	given := withRequest(config, wire.QueryReset)
	given[wire.QueryForceOption] = wire.QueryReset
	next, err := w.completeQuery(ctx, given, nil)
	if err == nil {
		err = w.swapQuery(ctx, config, next)
	}
	if err != nil || host.IsRebuilding(next) {
		return "The query will be rebuilt when it is resumed. Its output keeps its rows until then.", err
	}
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	if err := (queryKind{}).erase(ctx, w.offsets, next); err != nil {
		return "", fmt.Errorf("the reset is incomplete, so repeat it: %w", err)
	}
	return "The query's offsets and state have been reset. Its output keeps its records.", nil
}
