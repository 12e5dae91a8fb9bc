package worker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/incremental"
)

// The remedy for a changed key deletes the table's topic and its copies, and then copies the table again. So it is given only once
// the task has read and encoded a row in the way that the repair will.

const (
	// rebuildsInterval is how often the task tries a table with an obstacle again.
	rebuildsInterval = 15 * time.Second
	// rebuildsTime limits how long the stream waits for these attempts.
	rebuildsTime  = 2 * time.Second
	notCheckedYet = "the running connector has yet to check that it can read the table"
)

// rebuilds finds the obstacles of the tables that need a rebuild.
type rebuilds struct {
	task     *task
	db       debezium.Database
	due      time.Time
	readable map[string]bool // the tables that this task has read
}

// rebuildsOf returns the tables of a connector that need a rebuild. The caller holds s.mu.
func (s *state) rebuildsOf(connector string) (tables []string) {
	for _, m := range s.mismatches(connector) {
		if m.Rebuild {
			tables = append(tables, m.Table)
		}
	}
	return tables
}

// dueTables returns the tables to try now.
func (r *rebuilds) dueTables() []string {
	log := &r.task.mismatches
	log.mu.Lock()
	defer log.mu.Unlock()
	if !log.hasNewRebuild && time.Now().Before(r.due) {
		return nil
	}
	log.hasNewRebuild, r.due = false, time.Now().Add(rebuildsInterval)
	var unchecked []string
	for table, stored := range log.byTable {
		if stored.Obstacle == notCheckedYet {
			unchecked, r.readable[table] = append(unchecked, table), false
		}
	}
	open, _ := r.task.ask(question{Kind: askRebuilds}) // the next time will do
	isSettled := func(table string) bool { return r.readable[table] || log.byTable[table].Obstacle == notCheckedYet }
	return append(unchecked, slices.DeleteFunc(open.Names, isSettled)...)
}

// check updates the obstacles, if that is due.
func (r *rebuilds) check(ctx context.Context) {
	tables := r.dueTables()
	if len(tables) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, rebuildsTime)
	defer cancel()
	for _, table := range tables {
		obstacle := ""
		if err := r.readRow(ctx, table); ctx.Err() != nil {
			return
		} else if err != nil {
			obstacle = err.Error()
		}
		r.readable[table] = obstacle == ""
		r.task.setObstacle(table, obstacle)
	}
}

func (r *rebuilds) readRow(ctx context.Context, table string) error {
	reader, err := r.db.OpenChunks(ctx)
	if err != nil {
		return err
	}
	defer reader.Close()
	chunk, err := reader.Read(ctx, table, debezium.Cursor{}, 1)
	if err != nil {
		return err
	}
	if incremental.FirstRefusal(chunk.Records) != nil { // the refusal may quote a value
		return errors.New(`the connector rejects a value in its first row, which "gregor connector verify" names`)
	}
	if len(chunk.Records) > 0 {
		_, err = r.task.pipeline.ToKafka(&chunk.Records[0].Record) // a registry may refuse the new key
	}
	return err
}

func (t *task) setObstacle(table, obstacle string) {
	t.mismatches.mu.Lock()
	defer t.mismatches.mu.Unlock()
	if stored := t.mismatchesOf(table); stored.Obstacle != obstacle {
		stored.Obstacle = obstacle
		t.mismatches.set(table, stored)
	}
}
