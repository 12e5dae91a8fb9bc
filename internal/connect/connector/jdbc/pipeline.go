package jdbc

// One statement takes only changes of the same kind, so a stream with scattered deletions needs hundreds of statements for a
// transaction. Waiting for each answer would cost a round trip each. Sorting the changes by kind would need fewer statements, but a
// unique index, a collation, a trigger or a foreign key can tell the order. So the sink keeps the order, and sends the statements
// without waiting. The database skips those after the first error.
//
// PostgreSQL takes longer to plan a small statement than to run it, so a statement that repeats is prepared. The same pipeline
// closes it, before the transaction ends and a pool can pass the session on.
//
// MySQL takes many statements as one query. Its driver does not tell which one has failed, so sink.put bisects the records.

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
)

// step is a statement that writes some or all rows of a batch.
type step struct {
	batch *batch
	text  string
	args  []any
	rows  int
}

func truncationStep(b *batch) step { return step{batch: b, text: "DELETE FROM " + b.ownRows} }

// check returns an error if the statement has found too few rows.
func (s step) check(found int64) error {
	switch {
	case found >= int64(s.rows):
	case s.batch.mustExist:
		return errNoRow
	case s.batch.guardsSpelling():
		return errMergedKeys
	}
	return nil
}

// runEach waits for each step's answer. Its results are those of dialect.write, as are those of the other run functions.
func runEach(ctx context.Context, conn *sql.Conn, steps []step) ([]*batch, error) {
	for _, s := range steps {
		result, err := conn.ExecContext(ctx, s.text, s.args...)
		if err != nil {
			return []*batch{s.batch}, err
		}
		found, err := result.RowsAffected()
		if err = cmp.Or(err, s.check(found)); err != nil {
			return []*batch{s.batch}, err
		}
	}
	return nil, nil
}

func batchesOf(steps []step) (batches []*batch) {
	for _, s := range steps {
		batches = append(batches, s.batch)
	}
	return slices.Compact(batches)
}

// runPipeline runs steps in PostgreSQL. Their arguments must be strings.
func runPipeline(ctx context.Context, conn *sql.Conn, steps []step) (suspects []*batch, err error) {
	if len(steps) == 0 {
		return nil, nil
	}
	suspects = batchesOf(steps)
	err = conn.Raw(func(raw any) error {
		pipeline := raw.(*stdlib.Conn).Conn().PgConn().StartPipeline(ctx)
		defer pipeline.Close()
		if err := sendSteps(pipeline, steps); err != nil {
			return err
		}
		for _, s := range steps {
			found, err := nextCount(pipeline)
			if err = cmp.Or(err, s.check(found)); err != nil {
				suspects = []*batch{s.batch}
				return err
			}
		}
		return pipeline.Close()
	})
	return suspects, err
}

func sendSteps(pipeline *pgconn.Pipeline, steps []step) error {
	uses := map[string]int{}
	for _, s := range steps {
		uses[s.text]++
	}
	names := map[string]string{} // by text
	for _, s := range steps {
		params := make([][]byte, len(s.args))
		for i, arg := range s.args {
			params[i] = []byte(arg.(string))
		}
		if uses[s.text] == 1 {
			pipeline.SendQueryParams(s.text, params, nil, nil, nil)
			continue
		}
		if names[s.text] == "" {
			names[s.text] = "gregor_" + rand.Text() // a pool may keep the session of a client that has crashed
			pipeline.SendPrepare(names[s.text], s.text, nil)
		}
		pipeline.SendQueryPrepared(names[s.text], params, nil, nil)
	}
	if len(names) > 0 {
		pipeline.SendPipelineSync() // after an error, the server continues here
	}
	for _, name := range names {
		pipeline.SendDeallocate(name)
	}
	return pipeline.Sync()
}

// nextCount returns how many rows the next statement has found.
func nextCount(pipeline *pgconn.Pipeline) (int64, error) {
	result, err := pipeline.GetResults()
	if _, isPreparation := result.(*pgconn.StatementDescription); isPreparation {
		result, err = pipeline.GetResults()
	}
	if err != nil {
		return 0, err
	}
	tag, err := result.(*pgconn.ResultReader).Close()
	return tag.RowsAffected(), err
}

// runJoined runs steps in MySQL.
func runJoined(ctx context.Context, conn *sql.Conn, steps []step) ([]*batch, error) {
	for len(steps) > 0 {
		count := stepsInQuery(steps)
		if suspects, err := runQuery(ctx, conn, steps[:count]); err != nil {
			return suspects, err
		}
		steps = steps[count:]
	}
	return nil, nil
}

// stepsInQuery returns how many of the steps the next query takes.
func stepsInQuery(steps []step) int {
	size := 0
	for i, s := range steps {
		size += len(s.text) + textBytes(s.args)
		if i > 0 && size > statementBytes {
			return i
		}
	}
	return len(steps)
}

func runQuery(ctx context.Context, conn *sql.Conn, steps []step) ([]*batch, error) {
	found, err := sendQuery(ctx, conn, steps)
	if errors.Is(err, driver.ErrSkip) { // the query exceeds max_allowed_packet, and has not been sent
		return runEach(ctx, conn, steps)
	}
	if err == nil && len(found) != len(steps) {
		err = fmt.Errorf("the server has answered %d of %d statements", len(found), len(steps))
	}
	if err != nil {
		return batchesOf(steps), err
	}
	for i, s := range steps {
		if err := s.check(found[i]); err != nil {
			return []*batch{s.batch}, err
		}
	}
	return nil, nil
}

// sendQuery returns how many rows each statement has found.
func sendQuery(ctx context.Context, conn *sql.Conn, steps []step) (found []int64, err error) {
	var texts []string
	var args []driver.NamedValue
	for _, s := range steps {
		texts = append(texts, s.text)
		for _, arg := range s.args {
			args = append(args, driver.NamedValue{Ordinal: len(args) + 1, Value: arg})
		}
	}
	err = conn.Raw(func(raw any) error {
		result, err := raw.(driver.ExecerContext).ExecContext(ctx, strings.Join(texts, ";"), args)
		if err == nil {
			found = result.(mysql.Result).AllRowsAffected()
		}
		return err
	})
	return found, err
}
