package syntax

import "testing"

var seedScripts = []string{
	`SELECT DISTINCT a.b, "c d" AS e, t.* EXCEPT (x) FROM my-topic.v1 t WHERE NOT a IN (1, -2.5, 3e4) ORDER BY 1 DESC NULLS FIRST LIMIT 5`,
	"SELECT CASE a WHEN 1 THEN 'it''s' ELSE `b`[1].c END, x NOT BETWEEN 1 AND 2, y IS NOT DISTINCT FROM z -- comment\n/* é */;;",
	`SELECT COUNT(DISTINCT a) FILTER (WHERE b LIKE 'x!%' ESCAPE '!'), TRIM(LEADING 'x' FROM s), SUBSTRING(s FROM 1 FOR 2), POSITION(a IN b)`,
	`SELECT EXTRACT(DOW FROM t), FLOOR(t TO DAY), TIMESTAMPDIFF(HOURS, a, DATE '2027-01-31'), TRY_CAST(a AS DECIMAL(10, 2)), CURRENT_DATE`,
	`SELECT 1 FROM TABLE(HOP(TABLE t, DESCRIPTOR(a), INTERVAL '10' SECOND, INTERVAL '1 minute')) GROUP BY a HAVING b EMIT CHANGES`,
	`SELECT 1 FROM SESSION(TABLE t PARTITION BY (a, b), DESCRIPTOR(c), INTERVAL '100' DAY(3)) LEFT JOIN u FOR SYSTEM_TIME AS OF t.c v ON a = b`,
	`CREATE TEMPORARY TABLE t (a MAP<STRING, ARRAY<ROW<b INT>>>, c AS a + 1, PRIMARY KEY (a) NOT ENFORCED,
		d TIMESTAMP(3) WITH LOCAL TIME ZONE, WATERMARK FOR d AS d - INTERVAL '5' MINUTE) WITH ('read' = 'changes')`,
	`CREATE OR REPLACE TABLE o WITH ('key' = 'a') AS SELECT a FROM t EMIT FIRST PER a EVERY INTERVAL '1' HOUR; INSERT INTO o SELECT * FROM t`,
	`SET 'a' = 'b'; SHOW TABLES; DESCRIBE t; DESCRIBE QUERY q; DROP QUERY IF EXISTS q; EXPLAIN PLAN FOR SELECT 1`,
	`CREATE TEMPORARY VIEW v (a, b) AS SELECT s, n FROM t; WITH w AS (SELECT * FROM v) SELECT a FROM w UNION ALL (SELECT s FROM t LIMIT 1) ORDER BY 1`,
	`SELECT window_end, MAX(c) FROM TUMBLE((SELECT window_time AS w, COUNT(DISTINCT s) AS c FROM CUMULATE(TABLE t, DESCRIPTOR(ts), INTERVAL '1' HOUR,
		INTERVAL '1' DAY) GROUP BY window_start, window_end, window_time), DESCRIPTOR(w), INTERVAL '1' DAY) GROUP BY window_start, window_end`,
	`SELECT TUMBLE_END(PROCTIME(), INTERVAL '1' HOUR), COUNT(*) FROM t GROUP BY TUMBLE(PROCTIME(), INTERVAL '1' HOUR)`,
	`SELECT * FROM t x FULL OUTER JOIN u USING (a, b) RIGHT JOIN v ON a = b, w CROSS JOIN (SELECT 1) z WHERE x.a = w.a`,
	`CREATE MATERIALIZED VIEW v AS SELECT ROW_NUMBER() OVER (PARTITION BY a, b ORDER BY c DESC NULLS LAST) AS n FROM t QUALIFY n <= 3`,
	`SELECT SUM(a) OVER (w RANGE BETWEEN INTERVAL '1' DAY PRECEDING AND CURRENT ROW) FROM t, UNNEST(b) WITH ORDINALITY u (c, d) WINDOW w AS (ORDER BY e)`,
	`SELECT * FROM t MATCH_RECOGNIZE (ORDER BY a MEASURES COUNT(x.*) AS n AFTER MATCH SKIP TO NEXT ROW PATTERN (x{2,}? y+) DEFINE x AS PREV(a) < a) m`,
	`SELECT a == ‘b’ FROM (SELECT 1) UNION SELECT 'open`,
}

func FuzzParse(f *testing.F) {
	for _, script := range seedScripts {
		f.Add(script)
	}
	f.Fuzz(func(t *testing.T, script string) {
		checkSpan := func(s Span) {
			if s.Start < 0 || s.End < s.Start || s.End > len(script) {
				t.Fatalf("the span %v is not in the script", s)
			}
			s.Position(script)
			s.Excerpt(script)
		}
		IsComplete(script)
		statements, err := Parse(script)
		if mistake, ok := err.(*Error); ok {
			checkSpan(mistake.Span)
		} else if err != nil {
			t.Fatalf("the error %v is a %[1]T", err)
		}
		for _, statement := range statements {
			checkSpan(statement.At())
		}
	})
}
