package worker

// A table's open mismatches are its request for a repair, so there is no queue to store. A repair covers the mismatches before its
// start. Those that come meanwhile get the next one, after a rest, so that frequent cascades keep the database only partly busy.

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/incremental"
	"github.com/gregorhq/gregor/internal/connect/verify"
)

const (
	// A table rests restFactor times as long as its repair has run, and at most longestRest. It may owe the rest for one repair, so that
	// the second step of a migration does not wait.
	restFactor, longestRest = 4, time.Hour
	// quietFailures is how often a repair may fail with a temporary error before that is a problem.
	quietFailures = 3
)

var (
	repairPauses = backoff.New(time.Second, 10*time.Minute)
	errTableGone = &verify.Refusal{Reason: "the connector does not find the table"}
)

// repairs turns a task's mismatches into jobs.
type repairs struct {
	task   *task
	config connect.Config
	tools  *verify.Task

	mu      sync.Mutex
	byTable map[string]*repairTurn
}

// repairTurn says when a table is repaired next.
type repairTurn struct {
	id        string // of the job; empty until it is due
	notBefore time.Time
	restEnds  time.Time // that for the last repair
	failures  int
	wasGone   bool  // at the last attempt
	refused   int64 // the last mismatch of a repair that would only fail again; 0 if there is none
}

// jobs returns the repairs that are due. resolved has the number up to which users have resolved each table's mismatches.
func (r *repairs) jobs(resolved map[string]int64) (jobs []incremental.Job) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for table, last := range r.task.mismatches.unrepaired() {
		if last <= resolved[table] {
			r.task.mismatches.forget(table, last)
			r.task.tableTopics.endRefill(table)
			delete(r.byTable, table)
			continue
		}
		if r.byTable[table] == nil {
			r.byTable[table] = &repairTurn{}
		}
		turn := r.byTable[table]
		if turn.id == "" && last > turn.refused && !time.Now().Before(turn.notBefore) {
			turn.id = newJobIDs(1)[0]
		}
		if turn.id != "" {
			run := func(ctx context.Context, stream *incremental.Stream) error { return r.run(ctx, stream, table, turn) }
			jobs = append(jobs, incremental.Job{ID: turn.id, Run: run})
		}
	}
	return jobs
}

// run stores the result of a repair. No failure of it ends the task.
func (r *repairs) run(ctx context.Context, stream *incremental.Stream, table string, turn *repairTurn) error {
	t, began := r.task, time.Now()
	repair, isSkipped := t.beginRepair(table)
	if repair.Extent == host.AnyRows && !r.copiesRows(table) {
		repair.Extent = host.RemovedRows
	}
	endRefill := func() { t.tableTopics.endRefill(table) }
	err := error(verify.ErrKeepsRows)
	if !isSkipped || !strings.Contains(debezium.Mode(r.config, debezium.SkippedOption), "t") {
		err = host.Guard(func() error { return repair.Run(ctx, r.tools, stream, endRefill) })
	}
	_, isGone := errors.AsType[debezium.UnknownTableError](err)
	if isGone && turn.wasGone {
		err = r.judgeGone(ctx, table)
	} else if isGone { // MySQL's catalog can lack a table for a moment while ALTER TABLE replaces it
		err = debezium.ErrAltered
	}
	turn.wasGone = isGone
	return stream.Do(ctx, func() []connect.SourceRecord {
		r.finish(repair, turn, err, min(restFactor*time.Since(began), longestRest))
		if verify.IsTemporary(err) { // the next attempt continues at the cursor
			return nil
		}
		if !errors.Is(err, debezium.ErrAltered) {
			endRefill()
		}
		return []connect.SourceRecord{{Source: repair.Record().Source}}
	})
}

// judgeGone returns nil if a table that no longer exists has no topic, like the temporary tables of online schema changes.
func (r *repairs) judgeGone(ctx context.Context, table string) error {
	if _, isWritten := debezium.StoredInOther[tableTopic](topicsLedger, r.config, r.task.position, table); isWritten {
		return errTableGone
	}
	name := r.tools.Host.Route(debezium.TopicOf(r.config, table))
	topics, err := r.task.tableTopics.describe(ctx, map[string]bool{name: true})
	if len(topics) > 0 {
		return errTableGone
	}
	return err
}

// copiesRows reports whether the options want the rows that are older than the connector.
func (r *repairs) copiesRows(table string) bool {
	container, name, _ := strings.Cut(table, ".")
	return debezium.Mode(r.config, "snapshot.mode") != "no_data" && filterOf(r.config).Copies(container, name)
}

func (r *repairs) finish(repair *verify.Repair, turn *repairTurn, err error, rest time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.task
	turn.id, turn.failures = "", turn.failures+1
	now := time.Now()
	turn.notBefore, turn.restEnds = turn.restEnds, now.Add(max(turn.restEnds.Sub(now), 0)+rest)
	refusal, isRefused := errors.AsType[*verify.Refusal](err)
	switch {
	case err == nil:
		turn.failures = 0
		t.logger.Info("repaired a table's topic", "table", repair.Table, "reason", repair.Reason,
			"added", repair.Added, "updated", repair.Updated, "deleted", repair.Deleted)
		t.endRepair(repair.Table, repair.Covers, nil)
	case isRefused:
		turn.refused = repair.Covers
		t.endRepair(repair.Table, repair.Covers, &repairFailure{Text: err.Error(), Rebuild: refusal.Rebuild, IsRefusal: true,
			KeepsRows: refusal == verify.ErrKeepsRows, IsGone: refusal == errTableGone})
	case turn.failures <= quietFailures && (verify.IsTemporary(err) || errors.Is(err, debezium.ErrAltered)):
		t.logger.Info("repeating the repair of a table's topic", "table", repair.Table, "reason", err)
		turn.notBefore = now.Add(min(rest, repairPauses.After(turn.failures)))
	default:
		turn.notBefore = now.Add(max(rest, repairPauses.After(turn.failures)))
		t.endRepair(repair.Table, repair.Covers, &repairFailure{Text: fmt.Sprintf("%.1000s", err)})
	}
}

// beginRepair returns the repair that an earlier task has begun, or else one for all open mismatches of a table. It also reports
// whether one of those is a skipped truncation.
func (t *task) beginRepair(table string) (_ *verify.Repair, isSkipped bool) {
	repair := &verify.Repair{}
	t.decodePosition(map[string]any{verify.RepairField: table}, repair)
	resolved := resolvedNumber(t.position(resolution(table, "", 0).Source))
	log := &t.mismatches
	log.mu.Lock()
	defer log.mu.Unlock()
	stored := t.mismatchesOf(table)
	open := stored.unrepaired(resolved)
	if repair.Covers <= max(stored.Repaired, resolved, log.ended[table]) {
		repair = &verify.Repair{Table: table, Covers: stored.lastNumber(), Extent: host.ChangedValues}
		for _, m := range open {
			repair.Reason, repair.Extent = m.Reason, min(repair.Extent, m.Extent)
			repair.MayReuseNames = repair.MayReuseNames || m.Extent != host.RemovedRows
		}
	}
	for _, m := range open {
		isSkipped = isSkipped || m.IsSkipped
	}
	log.begun[table] = max(log.begun[table], repair.Covers)
	return repair, isSkipped
}

// endRepair stores that a repair has covered a table's mismatches up to a number, or why it has not.
func (t *task) endRepair(table string, covers int64, failure *repairFailure) {
	log := &t.mismatches
	log.mu.Lock()
	defer log.mu.Unlock()
	stored := t.mismatchesOf(table)
	if failure != nil && (stored.Failure == nil || stored.Failure.Text != failure.Text) {
		t.logger.Warn("cannot repair a table's topic; see gregor connector status", "table", table, "error", failure.Text)
	}
	if stored.Failure = failure; failure == nil {
		stored.Repaired, log.ended[table] = covers, covers
	} else {
		failure.Number = covers
	}
	if log.open[table] <= stored.Repaired {
		delete(log.open, table)
	}
	log.set(table, stored)
}
