package signal

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/incremental"
)

// overflowID is the id of the failed snapshot that stands for the latest signal that found the queue full.
const overflowID = "0-overflow"

// action is the effect of the signals in one batch.
type action struct {
	*Source
	snapshots []incremental.Snapshot // the queue after the signals so far
	followed  []string               // the tables, once a signal has needed them
	id        string                 // begins the ids of new snapshots
	records   []connect.SourceRecord
}

// act returns the records that store the effect of signals. A signal that it cannot follow becomes a failed snapshot. It returns
// an error only if a later task can do better.
func (s *Source) act(ctx context.Context, signals []signal) (_ []connect.SourceRecord, err error) {
	a := action{Source: s, id: s.queue.NewID()}
	if a.snapshots, err = s.queue.Read(); err != nil {
		return nil, err
	}
	for _, next := range signals {
		err := a.follow(ctx, next)
		if _, isTemporary := errors.AsType[*connect.RetryError](err); isTemporary {
			return nil, err
		} else if err != nil {
			a.fail(next, "(none)", err)
		}
	}
	return a.records, nil
}

func (a *action) follow(ctx context.Context, s signal) error {
	if s.invalid != nil {
		return s.invalid
	}
	switch s.Type {
	case "execute-snapshot":
		return a.execute(ctx, s)
	case "stop-snapshot":
		return a.stop(s)
	case "pause-snapshot":
		if len(a.snapshots) > 0 {
			a.pause(a.snapshots[len(a.snapshots)-1].ID)
		}
	case "resume-snapshot":
		a.pause("")
	case "log":
		var data struct{ Message string }
		if err := s.decode(&data, false); err != nil {
			return err
		}
		a.logger.Info("received a log signal", "id", s.ID, "message", fmt.Sprintf("%.2000s", data.Message))
	case "snapshot-window-open", "snapshot-window-close": // from a Debezium connector that shares the table
	default:
		return fmt.Errorf("unknown type %.50q; use execute-snapshot, stop-snapshot, pause-snapshot, resume-snapshot or log", s.Type)
	}
	return nil
}

func (a *action) pause(at string) {
	a.pausedAt, a.records = at, append(a.records, pauseRecord(at))
}

func (a *action) execute(ctx context.Context, s signal) error {
	var data selection
	if err := s.decode(&data, true); err != nil {
		return err
	}
	if len(data.Collections) == 0 {
		return errors.New(`its data has no "data-collections"`)
	}
	var requests []incremental.Snapshot
	chosen := map[string]bool{}
	for _, entry := range data.Collections {
		tables, err := a.match(ctx, entry, data)
		if _, isTemporary := errors.AsType[*connect.RetryError](err); isTemporary {
			return err
		} else if err != nil {
			a.fail(s, entry, err)
		}
		for _, table := range tables {
			if !chosen[table] {
				chosen[table], requests = true, append(requests, incremental.Snapshot{Table: table, State: incremental.Waiting})
			}
		}
	}
	a.add(s, requests...)
	return nil
}

// match returns the tables for an entry of data-collections.
func (a *action) match(ctx context.Context, entry string, data selection) (tables []string, err error) {
	if err := data.refusal(); err != nil {
		return nil, err
	}
	expression, err := compile(entry)
	if err != nil {
		return nil, err
	}
	if a.followed == nil {
		if a.followed, err = a.tables(ctx); err != nil {
			return nil, err
		}
	}
	for _, table := range a.followed {
		if table == entry || expression.MatchString(table) {
			tables = append(tables, table)
		}
	}
	if len(tables) == 0 {
		return nil, errors.New("the connector follows no table that matches; check table.include.list, and the case of the name")
	}
	return tables, nil
}

func (a *action) stop(s signal) error {
	var data selection
	if err := s.decode(&data, true); err != nil {
		return err
	}
	if err := (selection{Type: data.Type}).refusal(); err != nil {
		return err
	}
	var expressions []*regexp.Regexp
	for _, entry := range data.Collections {
		expression, err := compile(entry)
		if err != nil {
			return err
		}
		expressions = append(expressions, expression)
	}
	for i, n := range a.snapshots {
		matches := func(expression *regexp.Regexp) bool { return expression.MatchString(n.Table) }
		isMeant := len(expressions) == 0 || slices.Contains(data.Collections, n.Table) || slices.ContainsFunc(expressions, matches)
		if isMeant && !n.State.Ended() {
			a.snapshots[i].State, a.records = incremental.Cancelled, append(a.records, a.queue.Cancellation(n.ID))
		}
	}
	return nil
}

// failed returns a snapshot that shows why a signal had no effect, and logs that.
func (a *action) failed(s signal, table string, cause error) incremental.Snapshot {
	n := incremental.Snapshot{Table: fmt.Sprintf("%.200s", table), State: incremental.Failed, Error: fmt.Sprintf("%s: %.500s", s, cause)}
	a.logger.Warn("refused a signal", "table", n.Table, "error", n.Error)
	return n
}

func (a *action) fail(s signal, table string, cause error) { a.add(s, a.failed(s, table, cause)) }

// add puts all of some snapshots into the queue, or none.
func (a *action) add(s signal, requests ...incremental.Snapshot) {
	if len(requests) == 0 {
		return
	}
	removals, fits := a.queue.MakeRoom(a.snapshots, len(requests))
	if !fits {
		full := fmt.Errorf("the queue has no room for %d snapshots; ask for fewer tables at a time", len(requests))
		n := a.failed(s, requests[0].Table, full)
		n.ID = overflowID
		a.records = append(a.records, n.Record())
		return
	}
	a.records = append(a.records, removals...)
	for _, removal := range removals {
		id := removal.Source[incremental.PartitionField]
		a.snapshots = slices.DeleteFunc(a.snapshots, func(n incremental.Snapshot) bool { return n.ID == id })
	}
	for _, n := range requests {
		n.ID = fmt.Sprintf("%s-%07d", a.id, len(a.records))
		a.snapshots, a.records = append(a.snapshots, n), append(a.records, n.Record())
	}
}
