package worker

import (
	"context"
	"net/http"
	"slices"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/connect/host"
)

type hidesErrorsKey struct{}

// HideErrors returns the context for the requests of a client that gets diagnose.HiddenError in place of the errors in statuses.
func HideErrors(ctx context.Context) context.Context {
	return context.WithValue(ctx, hidesErrorsKey{}, true)
}

// visibleTo returns the part of a status that the sender of a request may see. c may be nil. The caller holds s.mu.
func (s *state) visibleTo(r *http.Request, c *connector, status reportedStatus) reportedStatus {
	isQuery := c != nil && s.config.isQuery(c.config)
	if r.Context().Value(hidesErrorsKey{}) == nil || isQuery {
		return status
	}
	status.Trace = diagnose.HideError(status.Trace)
	if status.Failure != nil {
		status.Failure = &host.Failure{Cause: diagnose.HiddenError}
	}
	status.Outage = diagnose.HideError(status.Outage)
	if status.StoppedTables > 0 {
		status.Critical = []string{diagnose.HiddenError}
	}
	status.Tables = slices.Clone(status.Tables)
	for i, t := range status.Tables {
		if t.Stopped {
			status.Tables[i].Warnings = []string{diagnose.HiddenError}
		}
	}
	return status
}
