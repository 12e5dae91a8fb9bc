package sql

// The workers decide on rebuilds, and run them. A session only asks for one, and waits for it.

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// withConsent changes a configuration. The consent to an earlier rebuild does not count.
func (s *Session) withConsent(config map[string]string) map[string]string {
	if delete(config, wire.QueryForceOption); s.Script.Settings.ForcesRebuild {
		config[wire.QueryForceOption] = "true"
	}
	return config
}

// request returns the configuration that the worker has stored.
func (s *Session) request(ctx context.Context, name string, q storedQuery, request string) (map[string]string, error) {
	config := s.withConsent(maps.Clone(q.Info.Config))
	config[wire.QueryRequestOption] = request
	var stored connectorInfo
	if err := s.queries.Connect(ctx, http.MethodPut, queryPath(name)+"/config", config, &stored); err != nil {
		return nil, withoutFrame(err)
	}
	return stored.Config, nil
}

// reset rebuilds a table. For a stream, the worker only checks the request, and it has to be stopped before its state is deleted.
func (s *Session) reset(ctx context.Context, name string, q storedQuery) error {
	stored, err := s.request(ctx, name, q, wire.QueryReset)
	if err != nil {
		return err
	} else if host.IsRebuilding(stored) {
		return s.awaitRebuild(ctx, name, q, stored, true)
	}
	if err := s.queries.Connect(ctx, http.MethodPut, queryPath(name)+"/stop", nil, nil); err != nil {
		return err
	}
	var status connectorStatus
	for pauses := backoff.New(50*time.Millisecond, time.Second); status.Connector.State != "STOPPED"; { // a task that is starting is in no group yet
		if err := pauses.Wait(ctx); err != nil {
			return err
		}
		if err := s.queries.Connect(ctx, http.MethodGet, queryPath(name)+"/status", nil, &status); err != nil {
			return err
		}
	}
	if err := s.queries.Connect(ctx, http.MethodDelete, queryPath(name)+"/offsets", nil, nil); err != nil {
		return withoutFrame(err)
	}
	s.queries.Notice(fmt.Sprintf("stopped the query %s and deleted its state; %s keeps its records, and gets the results again after RESUME QUERY %s;",
		name, stored[wire.QueryOutputOption], tables.QuoteTopic(name)))
	return nil
}

// awaitRebuild takes the query as it was before. The rebuild goes on if the wait is interrupted.
func (s *Session) awaitRebuild(ctx context.Context, name string, q storedQuery, started map[string]string, isTable bool) error {
	if s.noticeIfHalted(name, q) {
		return nil
	} else if s.queries.OnRebuild == nil {
		s.queries.Notice(fmt.Sprintf("started a rebuild of the query %s, whose previous version serves until then", name))
		return nil
	}
	defer s.queries.OnRebuild(nil)
	for pauses := backoff.New(50*time.Millisecond, 500*time.Millisecond); ; {
		var status connectorStatus
		err := s.queries.Connect(ctx, http.MethodGet, queryPath(name)+"/status", nil, &status)
		switch {
		case err != nil && ctx.Err() == nil:
			return fmt.Errorf("cannot follow the rebuild of %s, which goes on unless the query was dropped: %w", name, err)
		case err != nil:
			return err
		case status.Rebuild == nil:
			return s.reportRebuilt(ctx, name, started, isTable)
		case status.Rebuild.Phase == host.PhaseFailed:
			return fmt.Errorf("the rebuild of %s has failed, so it keeps its previous version: %s", name, status.Rebuild.Error)
		case s.noticeIfHalted(name, storedQuery{Status: status}): // a pause shows only after a while, and anybody can pause it
			return nil
		}
		s.queries.OnRebuild(status.Rebuild)
		if err := pauses.Wait(ctx); err != nil {
			return err
		}
	}
}

// noticeIfHalted reports whether a rebuild waits for the query to be resumed.
func (s *Session) noticeIfHalted(name string, q storedQuery) bool {
	state := q.state()
	if state != "paused" && state != "stopped" {
		return false
	}
	s.queries.Notice(fmt.Sprintf("the query %s will be rebuilt; it is %s until you run RESUME QUERY %s;", name, state, tables.QuoteTopic(name)))
	return true
}

func (s *Session) reportRebuilt(ctx context.Context, name string, started map[string]string, isTable bool) error {
	var config map[string]string
	if err := s.queries.Connect(ctx, http.MethodGet, queryPath(name)+"/config", nil, &config); err != nil {
		return err
	}
	floor := continuous.FloorOf(config)
	differs := func(key string) bool { return config[key] != started[key] }
	switch {
	case slices.ContainsFunc([]string{wire.QueryOption, wire.QueryApplicationOption}, differs):
		return fmt.Errorf("the rebuild of %s was cancelled, or another replacement has taken its place", name)
	case floor > 0:
		s.queries.Notice(fmt.Sprintf("rebuilt the query %s from %s on; earlier windows keep their rows, since their records have expired",
			name, time.UnixMilli(floor).UTC().Format(time.RFC3339)))
	case isTable:
		s.queries.Notice("rebuilt the query " + name + ", and wrote the rows that differ")
	default:
		s.queries.Notice("replaced the query " + name + ", whose new version continues where the previous one has stopped")
	}
	return nil
}
