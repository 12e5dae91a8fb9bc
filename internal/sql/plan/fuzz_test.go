package plan_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/patterns"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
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
	`SELECT r->'y'->-1->>'z', (m->'a'->>0)::int, n::text, ts::timestamp(0), s ILIKE 'A%', s !~* 'a', n = ANY(a), d - 1, d - d FROM t`,
	`SELECT ARRAY[n, NULL], MAP[s, a], CAST(ROW(n, r) AS ROW<p STRING, q STRING>), ARRAY_SORT(ARRAY_CONCAT(a, ARRAY[1]), b),
		ARRAY_SLICE(a, -1, 2), MAP_ENTRIES(STR_TO_MAP(s)), ARRAY_JOIN(SPLIT(s, ''), s), ARRAY_APPEND(ARRAY[], NULL), MAP_FROM_ARRAYS(ARRAY[s], a) FROM t`,
	`SELECT LPAD(s, 9, s), RIGHT(s, 1), OVERLAY(s PLACING 'x' FROM 2), SPLIT_PART(s, ',', -1), LOCATE(s, s, 2), LOG(2, n),
		PARSE_URL(s, 'HOST') FROM t`,
	`SELECT JSON_OBJECT(s VALUE r, 'a' VALUE JSON_ARRAY(n) ABSENT ON NULL), JSON_VALUE(m, '$.a' RETURNING INT NULL ON ERROR),
		m IS JSON ARRAY FROM t`,
	`SELECT TO_TIMESTAMP(s, 'd MMM yy h a XXX'), TO_DATE(TO_CHAR(d, 'FMDay DD.MM.YYYY'), 'Day DD.MM.YYYY'), ts AT TIME ZONE 'Asia/Tokyo',
		ts - n * INTERVAL '1 mon 2h', CEIL(ts TO WEEK), DATE_PART('second', ts), DATE_TRUNC('day', ts), CONVERT_TZ(s, 'UTC', 'GMT+2') FROM t`,
	`SELECT DISTINCT CASE WHEN b IS TRUE THEN n ELSE 1 END, CASE s WHEN 'a' THEN d END, n BETWEEN 1 AND 2, s IS DISTINCT FROM NULL FROM t`,
	`SELECT s AS k, COUNT(*), COUNT(DISTINCT n) FILTER (WHERE b), SUM(n) / 2, AVG(n), MIN(ts), MAX(s) FROM t GROUP BY k HAVING SUM(n) > 1`,
	`SELECT window_start, COUNT(*) FROM HOP(TABLE t, DESCRIPTOR(ts), INTERVAL '2' HOUR, INTERVAL '1' DAY) GROUP BY window_start, window_end`,
	`SELECT s, window_end FROM SESSION(TABLE t PARTITION BY s, DESCRIPTOR(_timestamp), INTERVAL '1' HOUR) GROUP BY s, window_start, window_end`,
	`SELECT x.* EXCEPT (r), y.n FROM t x LEFT JOIN t y ON x.s = y.s AND y.ts BETWEEN x.ts AND x.ts + INTERVAL '1' HOUR AND x.n < y.n`,
	`CREATE TEMPORARY TABLE u (n DOUBLE, r ROW<w BYTES>, c AS n * 2, m MAP<STRING, JSON>, PRIMARY KEY (s), WATERMARK FOR ts AS ts);
		SELECT c, u.r.w FROM t JOIN u FOR SYSTEM_TIME AS OF t.ts ON t.s = u.s`,
	`CREATE TEMPORARY TABLE t (_key BYTES) WITH ('read' = 'changes'); SELECT _op, _key FROM t EMIT FIRST PER s EVERY INTERVAL '1' HOUR`,
	`CREATE TEMPORARY VIEW v (a, b) AS SELECT s, n FROM t; WITH w AS (SELECT * FROM v) SELECT a FROM w UNION ALL (SELECT s FROM t LIMIT 1) ORDER BY 1`,
	`SELECT window_end, MAX(c) FROM TUMBLE((SELECT window_time AS w, COUNT(DISTINCT s) AS c FROM CUMULATE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' HOUR,
		INTERVAL '1' DAY) GROUP BY window_start, window_end, window_time), DESCRIPTOR(w), INTERVAL '1' DAY) GROUP BY window_start, window_end`,
	`SELECT TUMBLE_END(PROCTIME(), INTERVAL '1' HOUR), COUNT(*) FROM t GROUP BY TUMBLE(PROCTIME(), INTERVAL '1' HOUR)`,
	`SELECT DISTINCT x.s, y.m FROM (SELECT * FROM t) x JOIN (SELECT s, ts, n + 1 AS m FROM t) y ON x.s = y.s WHERE y.ts BETWEEN x.ts AND x.ts`,
	`SELECT *, s FROM t x FULL JOIN (SELECT s, n AS o FROM t) y USING (s) RIGHT OUTER JOIN (SELECT s, b AS c FROM t) z USING (s)`,
	`SELECT x.n, MAX(z.n) FROM t x, t y CROSS JOIN (SELECT s, COUNT(*) AS n FROM t GROUP BY s) z WHERE x.s = y.s AND z.s = y.s GROUP BY x.n`,
	`SELECT s, ROW_NUMBER() OVER (PARTITION BY s, n + 1 ORDER BY ts DESC NULLS LAST) AS place FROM t QUALIFY place <= 3`,
	`SELECT * FROM (SELECT s, ROW_NUMBER() OVER (ORDER BY SUM(n)) AS p FROM t GROUP BY s) x LEFT JOIN t y ON x.s = y.s WHERE p = 1`,
	`CREATE TEMPORARY TABLE u (PRIMARY KEY (s)); CREATE MATERIALIZED VIEW v AS SELECT DISTINCT n FROM u UNION ALL SELECT MIN(n) FROM u`,
	`WITH w AS (SELECT s, window_end AS e FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' HOUR))
		SELECT x.s FROM w x FULL JOIN w y ON x.e = y.e QUALIFY ROW_NUMBER() OVER (PARTITION BY x.e ORDER BY y.s) = 1`,
	`SELECT AVG(n) OVER (w RANGE INTERVAL '1' HOUR PRECEDING), COUNT(DISTINCT s) FILTER (WHERE b) OVER (w ROWS BETWEEN 2 PRECEDING AND CURRENT ROW),
		LAG(n, 2, 0) OVER w FROM t WINDOW w AS (PARTITION BY s ORDER BY ts) QUALIFY MAX(n) OVER w > 1`,
	`SELECT LEAD(s) OVER (ORDER BY s), RANK() OVER (ORDER BY SUM(n) DESC RANGE 2 PRECEDING), DENSE_RANK() OVER (),
		SUM(COUNT(*)) OVER (ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING) FROM t GROUP BY s`,
	`SET 'table.exec.state.ttl' = '1 d'; SELECT s, LAG(r) OVER (ORDER BY _timestamp) FROM
		(SELECT * FROM t QUALIFY ROW_NUMBER() OVER (PARTITION BY s ORDER BY _timestamp) = 1)`,
	`SELECT * FROM t MATCH_RECOGNIZE (PARTITION BY s ORDER BY ts, n DESC MEASURES COUNT(x.*) AS c, FIRST(y.n, 1) + LAST(n) AS v, AVG(x.n) AS w
		ONE ROW PER MATCH AFTER MATCH SKIP PAST LAST ROW PATTERN (x{1,3}? y* z?) WITHIN INTERVAL '1' DAY
		DEFINE x AS SUM(x.n) < 9 OR b, y AS n >= PREV(x.n, 1)) AS m`,
	`SELECT FIRST_VALUE(r), LAST_VALUE(s ORDER BY n DESC) RESPECT NULLS, ARRAY_AGG(a), LISTAGG(DISTINCT s, '-'), STDDEV(n), BOOL_OR(b),
		PERCENTILE_DISC(0.3) WITHIN GROUP (ORDER BY ts DESC), MEDIAN(n), VAR_POP(SUM(n)) OVER (), LAST_VALUE(MIN(s)) OVER () FROM t`,
	`SELECT u.*, h.key FROM t CROSS JOIN UNNEST(t.a) WITH ORDINALITY AS u (x, p) LEFT JOIN UNNEST(_headers) h ON u.p = 1`,
	`SELECT DISTINCT ON (1) s, (SELECT n FROM t i WHERE i.s = o.s AND o.b ORDER BY ts LIMIT 1) FROM t o
		WHERE NOT EXISTS (SELECT 1 FROM jsonb_array_elements(o.a) e WHERE e IS NULL) ORDER BY 1, n`,
	`SELECT s, GROUPING(s, b), NTILE(2) OVER (), SUM(COUNT(*)) OVER (ROWS BETWEEN 2 PRECEDING AND 1 FOLLOWING)
		FROM t GROUP BY ROLLUP (s), CUBE (b)`,
	`SELECT generate_series(1, n) FROM t, (VALUES (1), (2)) v(x), jsonb_each(r) EXCEPT SELECT 1 INTERSECT SELECT 2 UNION SELECT 3`,
}

func FuzzBind(f *testing.F) {
	for _, script := range seedScripts {
		f.Add(script)
	}
	f.Fuzz(func(t *testing.T, script string) {
		e := evaluation{T: t, script: script}
		if err := e.runScript(); !e.succeeded(err) && slices.Contains(seedScripts, script) {
			t.Errorf("%s: %v", script, err)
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

func (e evaluation) runScript() error {
	statements, err := syntax.Parse(e.script)
	ctx, script := context.Background(), plan.NewScript()
	for i := 0; i < len(statements) && err == nil; i++ {
		switch s := statements[i].(type) {
		case *syntax.Set:
			err = script.Set(s.Option)
		case *syntax.Declaration:
			script.Declare(s)
			_, _, err = plan.Describe(ctx, s.Table, script, plan.FixedCatalog{})
		case *syntax.View:
			script.Views = append(script.Views, s)
		case *syntax.Create:
			e.planContinuous(s, script)
		case *syntax.Select:
			var q *plan.Query
			if q, err = plan.Bind(ctx, s, script, plan.FixedCatalog{}, time.UnixMilli(1800000000000)); err == nil {
				e.run(q)
			}
			e.planContinuous(&syntax.Create{Output: syntax.Name{Text: "out"}, Select: s}, script)
		}
	}
	return err
}

func (e evaluation) planContinuous(c *syntax.Create, script *plan.Script) {
	p, err := continuous.Bind(context.Background(), c, script, plan.FixedCatalog{})
	if !e.succeeded(err) {
		return
	}
	p.Steps()
	if what := p.Difference(p); what != "" {
		e.Fatalf("the query cannot replace itself, because of its %s", what)
	}
}

func (e evaluation) run(q *plan.Query) {
	root, results := tree.Lower(q), slices.Concat(q.Outputs, q.Per)
	tree.Prune(root, results)
	tree.Steps(q, root, nil)
	for _, record := range plan.FixedRecords {
		env := &expr.Env{Row: make([]value.Value, q.Slots), Zone: q.Settings.Zone}
		if q.Clock != nil {
			env.Row[q.Clock.Slot] = value.NewTime(value.TimestampLTZ, q.Now)
		}
		hasRow := true
		tree.Walk(root, func(n tree.Node) { hasRow = hasRow && e.succeeded(e.pass(n, &record, env)) })
		if hasRow {
			e.check(env, results...)
		}
	}
}

// pass takes the row through an operator, whatever its conditions say.
func (e evaluation) pass(n tree.Node, record *tables.Record, env *expr.Env) error {
	switch n := n.(type) {
	case *tree.Scan:
		s := n.Source
		if _, err := tables.NewDecoder(s.Table, s.Uses, s.HasStar, nil, env.Zone).Decode(context.Background(), record, env.Row); err != nil {
			return err
		}
		return s.Compute(env)
	case *tree.Filter:
		e.check(env, n.Condition)
	case *tree.Project:
		return n.Compute(env)
	case *tree.Union:
		return n.Branch(0).Compute(env)
	case *tree.Join:
		e.check(env, slices.Concat(n.Left, n.Right, []*expr.Expr{n.Residual, n.AsOf})...)
	case *tree.Rank:
		e.check(env, tree.Expressions(n)...)
		env.Row[n.Number.Slot] = value.NewBigint(1)
	case *tree.Unnest:
		return n.Each(env, func() error {
			e.check(env, n.Parts...)
			return nil
		})
	case *tree.Over:
		e.check(env, tree.Expressions(n)...)
	case *tree.Match:
		return match(n, env)
	case *tree.Window:
		ms, err := plan.TimeOf(n.Time, env)
		if err == nil {
			n.Set(env.Row, n.Append(nil, ms)[0])
		}
		return err
	case *tree.Aggregate:
		return group(n.Grouping, env)
	}
	return nil
}

// thrice implements patterns.Rows.
type thrice []value.Value

func (thrice) Len() int { return 3 }

func (row thrice) At(int) (value.Value, []value.Value) {
	return value.NewTime(value.TimestampLTZ, time.Time{}), row
}

// match tries a pattern on a partition that has the row three times.
func match(n *tree.Match, env *expr.Env) error {
	row, slots := thrice(nil), n.RowSlots()
	for _, slot := range slots {
		row = append(row, env.Row[slot])
	}
	m := patterns.NewMatcher(n.Match, slots)
	m.Begin(env, row, patterns.End, nil)
	_, err := m.Try(0)
	return err
}

// group makes the row that of a group which has it twice.
func group(g *plan.Grouping, env *expr.Env) error {
	key, err := g.AppendKey(nil, env)
	if err != nil {
		return err
	}
	inputs, err := g.Inputs(nil, env)
	states := make([]expr.State, len(g.Aggregates))
	for i := 0; i < 2 && err == nil; i++ {
		_, err = g.Add(states, inputs)
	}
	if err != nil {
		return err
	}
	return g.SetRow(env.Row, key, states)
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
