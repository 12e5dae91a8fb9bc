package plan

import (
	"context"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var seedScripts = []string{
	`SELECT *, r.*, _key, _headers['a'], _value FROM t WHERE n IN (1, 2.5, NULL) OR s LIKE 'a_%' ORDER BY n DESC, 2 LIMIT 3`,
	`SELECT n + 1, -n * 2e0, n / 3, n % 7, ABS(n), ROUND(n, -1), FLOOR(n), CEIL(n), MOD(_offset, 2), GREATEST(n, 1), NULLIF(n, 0) FROM t`,
	`SELECT LOWER(s) || UPPER(s), TRIM(BOTH 'a' FROM s), SUBSTRING(s, -2, 1), POSITION('a' IN s), REPLACE(s, 'a', s), SHA256(s) FROM t`,
	`SELECT SPLIT_INDEX(s, ',', 1), REGEXP(s, 'a+'), REGEXP_EXTRACT(s, '(a)|b', 1), REGEXP_REPLACE(s, '(.)', '$1\$'), CHAR_LENGTH(s) FROM t`,
	`SELECT a[1], CARDINALITY(a), r.x, COALESCE(r, NULL).y[2].z, JSON_VALUE(m, '$.a[0]'), CAST(r AS STRING), TRY_CAST(m AS DECIMAL(5, 2)) FROM t`,
	`SET 'table.local-time-zone' = 'Europe/Berlin'; SELECT ts + INTERVAL '1' MONTH, FLOOR(ts TO WEEK), EXTRACT(DOY FROM d), CAST(ts AS TIME),
		TIMESTAMPDIFF(DAY, ts, NOW()), DATE_FORMAT(ts, 'yyyy-MM-dd''T''HH XXX'), TO_TIMESTAMP_LTZ(n, 3) FROM t WHERE ts > '2026-01-01'`,
	`SELECT DISTINCT CASE WHEN b IS TRUE THEN n ELSE 1 END, CASE s WHEN 'a' THEN d END, n BETWEEN 1 AND 2, s IS DISTINCT FROM NULL FROM t`,
	`SELECT s AS k, COUNT(*), COUNT(DISTINCT n) FILTER (WHERE b), SUM(n) / 2, AVG(n), MIN(ts), MAX(s) FROM t GROUP BY k HAVING SUM(n) > 1`,
	`SELECT window_start, COUNT(*) FROM HOP(TABLE t, DESCRIPTOR(ts), INTERVAL '2' HOUR, INTERVAL '1' DAY) GROUP BY window_start, window_end`,
	`SELECT s, window_end FROM SESSION(TABLE t PARTITION BY s, DESCRIPTOR(_timestamp), INTERVAL '1' HOUR) GROUP BY s, window_start, window_end`,
	`SELECT x.* EXCEPT (r), y.n FROM t x LEFT JOIN t y ON x.s = y.s AND y.ts BETWEEN x.ts AND x.ts + INTERVAL '1' HOUR AND x.n < y.n`,
	`CREATE TEMPORARY TABLE u (n DOUBLE, r ROW<w BYTES>, c AS n * 2, m MAP<STRING, JSON>, PRIMARY KEY (s), WATERMARK FOR ts AS ts);
		SELECT c, u.r.w FROM t JOIN u FOR SYSTEM_TIME AS OF t.ts ON t.s = u.s`,
	`CREATE TEMPORARY TABLE t (_key BYTES) WITH ('read' = 'changes'); SELECT _op, _key FROM t EMIT FIRST PER s EVERY INTERVAL '1' HOUR`,
}

func FuzzBind(f *testing.F) {
	for _, script := range seedScripts {
		if _, err := bindScript(script); err != nil {
			f.Errorf("%s: %v", script, err)
		}
		f.Add(script)
	}
	f.Fuzz(func(t *testing.T, script string) {
		e := evaluation{T: t, script: script}
		queries, err := bindScript(script)
		e.succeeded(err)
		for _, q := range queries {
			e.run(q)
		}
	})
}

// evaluation evaluates all expressions of a query, with the same record in each of its sources.
type evaluation struct {
	*testing.T
	script string
}

// succeeded fails the test for an error that is neither a misfit nor has a place in the script.
func (e evaluation) succeeded(err error) bool {
	switch err := err.(type) {
	case nil, *tables.Misfit:
	case *syntax.Error:
		if err.Start < 0 || err.End < err.Start || err.End > len(e.script) {
			e.Fatalf("the span %v of %q is not in the script", err.Span, err)
		}
	default:
		e.Fatalf("the error %v is a %[1]T", err)
	}
	return err == nil
}

func (e evaluation) run(q *Query) {
	q.Steps()
	for _, record := range fixedRecords {
		env := &expr.Env{Row: make([]value.Value, q.Slots), Zone: q.Settings.Zone}
		if !e.read(q, &record, env) {
			continue
		}
		e.check(env, q.Where)
		if q.Grouping == nil || e.group(q.Grouping, env) {
			e.check(env, q.Having)
			e.check(env, q.Outputs...)
			e.check(env, q.Per...)
		}
	}
}

func (e evaluation) read(q *Query, record *tables.Record, env *expr.Env) bool {
	for _, s := range q.Sources {
		_, err := tables.NewDecoder(s.Table, s.Uses, s.HasStar, nil, env.Zone).Decode(context.Background(), record, env.Row)
		if !e.succeeded(err) || !e.succeeded(s.Compute(env)) {
			return false
		}
		if j := s.Join; j != nil {
			e.check(env, j.Left...)
			e.check(env, j.Right...)
			e.check(env, j.Residual, j.AsOf)
		}
	}
	if q.Window == nil {
		return true
	}
	ms, err := q.Sources[0].EventTime(env)
	if e.succeeded(err) {
		q.Window.Set(env.Row, q.Window.Append(nil, ms)[0])
	}
	return err == nil
}

// group replaces the row with that of a group which has it twice.
func (e evaluation) group(g *Grouping, env *expr.Env) bool {
	key, keyErr := g.AppendKey(nil, env)
	inputs, err := g.Inputs(nil, env)
	if !e.succeeded(keyErr) || !e.succeeded(err) {
		return false
	}
	states := make([]expr.State, len(g.Aggregates))
	for range 2 {
		if _, err := g.Add(states, inputs); !e.succeeded(err) {
			return false
		}
	}
	env.Row, err = g.Row(nil, key, states)
	return e.succeeded(err)
}

// check requires that each value has the type of its expression, and can be written.
func (e evaluation) check(env *expr.Env, all ...*expr.Expr) {
	for _, one := range all {
		if one == nil {
			continue
		}
		if v, err := one.Eval(env); e.succeeded(err) && !v.IsNull() {
			if v.Kind() != one.Type.Kind {
				e.Fatalf("%s has the type %s, but gives a %s", one, one.Type, v.Kind())
			}
			value.AppendJSON(nil, v, one.Type, time.UTC)
		}
	}
}
