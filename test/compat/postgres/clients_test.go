//go:build integration

package postgres

import (
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
)

func psql(n node, program string) {
	const columns = "customer|text|||\norders|bigint|||\ntotal|numeric(10,2)|||\nlatest|timestamp with time zone|||\n" +
		"_timestamp|timestamp with time zone|||"
	run := func(command string) string {
		return strings.TrimSpace(n.Run("%s -X -At -v ON_ERROR_STOP=1 -v who=ann <<'END'\n%s\nEND", program, command))
	}
	user := run("SELECT current_user")
	for command, want := range map[string]string{
		`\dt`:       "public|orders|table|USER\npublic|totals|table|USER",
		`\d`:        "public|orders|table|USER\npublic|totals|table|USER",
		`\dt+ tot*`: "public|totals|table|USER|permanent|heap||",
		`\d totals`: columns,
		`\dn`:       "public|USER",
		`\dT+ none`: "",

		`SELECT total FROM totals WHERE customer = :'who'`: "12.50",
	} {
		n.expect(command, run(command), strings.ReplaceAll(want, "USER", user))
	}
	n.Find(run(`\d+ public.totals`), `total\|numeric\(10,2\)\|\|\|\|main\|`)
	n.Find(run(`\l+`), `^gregor\|`+user+`\|UTF8\|`)
	n.Find(run(`\du`), "^"+user+`\|`)
	n.Find(run(`\d pg_class`), `relname\|name`)
	run(strings.ReplaceAll(`\dv \dm \di \ds \df \dx \dp \db \dD \dE \dy \drds \dO \dconfig`, " ", "\n"))
	n.Run("%s %s %s", n.installed("GREGOR_PG_PYTHON"), n.testdata("complete.py"), program)
}

func jdbc(n node) {
	n.Run("java -XX:TieredStopAtLevel=1 -cp '%s/*' %s", n.installed("GREGOR_PG_JARS"), n.testdata("Browse.java"))
}

func python(n node) { n.Run("%s %s", n.installed("GREGOR_PG_PYTHON"), n.testdata("browse.py")) }

func (n node) connect() *pgx.Conn {
	var pairs []string
	for keyword, setting := range n.settings {
		pairs = append(pairs, fmt.Sprintf("%s='%s'", keyword, setting))
	}
	conn, err := pgx.Connect(n.Context(), strings.Join(pairs, " "))
	n.Check(err)
	n.Cleanup(func() { conn.Close(n.Context()) })
	return conn
}

func withPgx(n node) {
	conn := n.connect()
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeCacheStatement, pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol} {
		query := func(statement string, arguments ...any) string {
			rows, _ := conn.Query(n.Context(), statement, append([]any{mode}, arguments...)...) // CollectRows reports the error
			all, err := pgx.CollectRows(rows, pgx.CollectableRow.Values)
			n.Check(err)
			return fmt.Sprint(all)
		}
		n.expect("tables", query("SELECT tablename, hasindexes FROM pg_tables WHERE schemaname = $1 ORDER BY 1", "public"),
			"[[orders false] [totals false]]")
		n.expect("columns", query(`SELECT array_agg(attname ORDER BY attnum) FROM pg_attribute
			WHERE attrelid = $1::regclass AND attnum < $2`, "totals", 3), "[[[customer orders]]]")
		n.expect("rows", query(`SELECT customer, orders::int, total::float8 FROM totals WHERE customer = ANY ($1)
			ORDER BY total DESC LIMIT $2`, []string{"ann", "bob"}, 1), "[[ann 2 12.5]]")
	}
}

// grafana sends statements of the forms that its query builder and its time macros make. Grafana itself does not run.
func grafana(n node) {
	const (
		path   = `string_to_array(current_setting('search_path'), ',')`
		onPath = `quote_ident(table_schema) IN (SELECT CASE WHEN trim(s[i]) = '"$user"' THEN user ELSE trim(s[i]) END
			FROM generate_series(array_lower(` + path + `, 1), array_upper(` + path + `, 1)) AS i, ` + path + ` s)`
		tables = `SELECT CASE WHEN ` + onPath + ` THEN quote_ident(table_name)
			ELSE quote_ident(table_schema) || '.' || quote_ident(table_name) END AS "table"
			FROM information_schema.tables WHERE quote_ident(table_schema) NOT IN ('information_schema', 'pg_catalog')
			ORDER BY CASE WHEN ` + onPath + ` THEN 0 ELSE 1 END, 1`
		columns = `SELECT quote_ident(column_name) AS "column", data_type AS "type" FROM information_schema.columns
			WHERE CASE WHEN array_length(parse_ident('%[1]s'), 1) = 2
			THEN quote_ident(table_schema) = (parse_ident('%[1]s'))[1] AND quote_ident(table_name) = (parse_ident('%[1]s'))[2]
			ELSE quote_ident(table_name) = '%[1]s' AND ` + onPath + ` END`
		described = "[[customer text] [orders bigint] [total numeric] [latest timestamp with time zone] " +
			"[_timestamp timestamp with time zone]]"

		timeGroup  = `floor(extract(epoch from latest)/300)*300`
		timeFilter = `latest BETWEEN '2026-01-01T10:00:00Z' AND '2026-01-01T10:59:59.999Z'`
	)
	conn := n.connect()
	n.Check(conn.Ping(n.Context()))
	for _, pair := range [][2]string{
		{"SELECT current_setting('server_version_num')::int/100 as version", "[[1500]]"},
		{"SELECT extversion FROM pg_extension WHERE extname = 'timescaledb'", "[]"},
		{tables, "[[orders] [totals]]"},
		{fmt.Sprintf(columns, "totals"), described},
		{fmt.Sprintf(columns, "public.totals"), described},
		{`SELECT customer, SUM(total) FROM totals WHERE (customer IN ('ann','bob') AND orders > '1') GROUP BY customer LIMIT 50 `,
			"[[ann 12.50]]"},
		{`SELECT ` + timeGroup + ` AS "time", sum(orders) FROM totals WHERE ` + timeFilter + ` GROUP BY 1 ORDER BY 1`,
			"[[1767261600 3] [1767261900 1]]"},
		{`SELECT latest AS "time", customer AS metric FROM totals WHERE latest >= '2026-01-01T10:05:00Z' ORDER BY 1`,
			"[[2026-01-01 10:07:00+00 cyd]]"},
		{`SELECT floor((orders)/2)*2 AS "time" FROM totals WHERE orders >= 2 AND orders <= 1767261900`, "[[2]]"},
		{`SELECT extract(epoch from latest) as "time" FROM totals WHERE customer = 'cyd'`, "[[1767262020.000000]]"},
	} {
		results, err := conn.PgConn().Exec(n.Context(), pair[0]).ReadAll()
		if err != nil {
			n.Errorf("%s: %v", pair[0], err)
			continue
		}
		n.expect(pair[0], fmt.Sprintf("%s", results[0].Rows), pair[1])
	}
}
