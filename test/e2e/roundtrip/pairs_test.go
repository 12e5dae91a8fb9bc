//go:build integration

package roundtrip

// The edge values of every type go to a column of every other type. The sink may refuse a value, and a verification may report it.
// If neither does, the database must find the copy equal to the original.
//
//	test/integration -v ./test/e2e/roundtrip -run Pairs -targets 0
//
// A source takes one snapshot of all values. Each target type then has one table, to which they all go without a broker.

import (
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/jdbc"
	"github.com/gregorhq/gregor/internal/connect/connector/mysql"
	"github.com/gregorhq/gregor/internal/connect/connector/postgres"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
)

var targets = flag.Int("targets", 3, "the number of random types that receive the values of all types; 0 for all")

func TestPairsInPostgreSQL(t *testing.T) {
	t.Parallel()
	runPairs(t, startPostgres(t), postgres.Plugin())
}
func TestPairsInMySQL(t *testing.T) { t.Parallel(); runPairs(t, startMySQL(t), mysql.Plugins()[1]) }

// temptingTexts are texts that other types accept, but do not keep.
var temptingTexts = []string{
	"007", "+49", " 1", "1.5", "0.1234567890123456789", "1e3", "9007199254740993", "yes", "A", "2024-02-29", "2024-02-29 12:00:00+02",
	"12:00:00+02", "2024-02-29 12:00:00.9999999", `{"a": 1, "a": 2}`, "[12345678901234567890.123456789]", "10.0.0.1",
}

// pairRun has a table s0, s1, … for each type. The number n of a row is different in all of them.
type pairRun struct {
	*group
	*testing.T
	db      *sql.DB
	types   []tables.Type
	values  []pairValue // by n
	records []*connect.Record

	refused, reported, equal int
}

type pairValue struct {
	source int // the index of the type
	sql    string
}

func runPairs(t *testing.T, s server, source *connect.Plugin) {
	g := &group{server: s, name: "pairs", zone: "UTC"}
	r := &pairRun{group: g, T: t, db: s.create(t, g), types: tables.Types(s.database())}
	r.fill()
	r.snapshot(source)
	chosen := rand.New(rand.NewPCG(*seed, 0)).Perm(len(r.types))
	if *targets > 0 {
		chosen = chosen[:min(*targets, len(chosen))]
	}
	for _, target := range chosen {
		r.copyTo(target)
	}
	t.Logf("%d source types, %d target types: %d values refused, %d reported, %d equal",
		len(r.types), len(chosen), r.refused+len(chosen)*(len(r.values)-len(r.records)), r.reported, r.equal)
	if r.equal == 0 {
		t.Error("no value has arrived")
	}
}

func (r *pairRun) fill() {
	for i, kind := range r.types {
		var all, rows []string
		for _, v := range kind.Values {
			if !slices.Contains(v.Traits, tables.Large) && !slices.Contains(v.Traits, tables.ZeroDate) { // the latter becomes null
				all = append(all, v.SQL)
			}
		}
		if kind.SQL == "text" || strings.HasPrefix(kind.SQL, "longtext") {
			for _, text := range temptingTexts {
				all = append(all, "'"+text+"'")
			}
		}
		for _, value := range all {
			rows = append(rows, fmt.Sprintf("(%d, %s)", len(r.values), value))
			r.values = append(r.values, pairValue{i, value})
		}
		execute(r.T, r.db, fmt.Sprintf("CREATE TABLE s%d (n int PRIMARY KEY, v %s NULL, back %[2]s NULL)", i, kind.SQL),
			fmt.Sprintf("INSERT INTO s%d (n, v) VALUES %s", i, strings.Join(rows, ", ")))
	}
	if r.database() == tables.PostgreSQL {
		execute(r.T, r.db, "SET TimeZone = 'UTC'", holdsAny)
	}
}

func (r *pairRun) snapshot(source *connect.Plugin) {
	options := r.capture(r.group)
	options["topic.prefix"] = r.name
	capture, err := connecttest.StartCapture(r.T, source, options, nil)
	if err != nil {
		r.Fatal(err)
	}
	for read := 0; read < len(r.values); {
		for _, polled := range capture.Next() {
			if read++; polled.Err == nil {
				r.records = append(r.records, &polled.Record)
			}
		}
	}
}

func numberOf(record *connect.Record) int { return int(record.Key.(*connect.Struct).Get("n").(int32)) }

// copyTo writes all values to a column of one type, and compares them as a verification does.
func (r *pairRun) copyTo(target int) {
	table := fmt.Sprintf("%s.c%d", r.copies(), target)
	execute(r.T, r.db, fmt.Sprintf("CREATE TABLE %s (n int PRIMARY KEY, v %s NULL)", table, r.types[target].SQL))
	config := connect.Config{
		"table.name.format": table, "insert.mode": "upsert", "pk.mode": "record_key", "fields.whitelist": "v",
		"replace.null.with.default": "false", "batch.size": "1", // most records fail, and bisection would be slower
	}
	maps.Copy(config, r.login(r.group))
	sink := connecttest.OpenSink(r.T, jdbc.Plugins("1")[0], config)
	defer sink.Close()
	var rejected connect.Rejected
	if err := sink.Put(r.Context(), r.records); err != nil && !errors.As(err, &rejected) {
		r.Errorf("%s: %v", r.types[target].SQL, err)
		return
	}
	var written []*connect.Record
	for i, record := range r.records {
		if rejected[i] == nil {
			written = append(written, record)
		}
	}
	r.refused += len(rejected)
	bySource := map[int][]int{}
	for n, isEqual := range r.verifyRows(sink.(debezium.Target), written) {
		value := r.values[n]
		if isEqual {
			r.equal++
			bySource[value.source] = append(bySource[value.source], n)
		} else if r.reported++; value.source == target {
			r.Errorf("%s: %.80s is reported, although the types are the same", r.types[target].SQL, value.sql)
		}
	}
	for source, numbers := range bySource {
		if differing := r.differing(source, target, table, numbers); len(differing) > 0 {
			var text string
			_ = r.db.QueryRow(fmt.Sprintf("SELECT %s FROM %s WHERE n = %d", r.show("v"), table, differing[0])).Scan(&text)
			r.Errorf("%s to %s: %d values count as equal, such as %.80s, which became %.80q",
				r.types[source].SQL, r.types[target].SQL, len(differing), r.values[differing[0]].sql, text)
		}
	}
}

// verifyRows returns whether a verification finds each row equal.
func (r *pairRun) verifyRows(sink debezium.Target, records []*connect.Record) map[int]bool {
	table, err := sink.OpenTable(r.Context(), r.records[0])
	if err != nil {
		r.Fatal(err)
	}
	defer table.Close()
	found := map[string][]debezium.StoredValue{}
	err = table.Scan(r.Context(), func(row debezium.StoredRow) error {
		found[row.Values[0].Text] = row.Values
		return nil
	})
	expected, renderErr := table.Render(r.Context(), records)
	if err = errors.Join(err, renderErr); err != nil {
		r.Fatal(err)
	}
	verdicts := map[int]bool{}
	for i, record := range records {
		n := numberOf(record)
		verdicts[n] = slices.Equal(expected[i].Values, found[strconv.Itoa(n)])
	}
	return verdicts
}

// differing returns the rows with the given numbers whose copies the database does not find equal.
func (r *pairRun) differing(source, target int, table string, numbers []int) []int {
	from, to := r.types[source], r.types[target]
	join := fmt.Sprintf("s%d a JOIN %s b USING (n)", source, table)
	if r.database() == tables.PostgreSQL {
		return r.failing(join, numbers, "holds_any($1, n, $2::text[])", join, r.postgresComparisons(from, to))
	}
	for _, way := range mysqlWaysBack {
		for _, n := range numbers {
			if _, err := r.db.Exec(fmt.Sprintf("UPDATE %s SET a.back = %s WHERE n = %d", join, way, n)); err != nil {
				execute(r.T, r.db, fmt.Sprintf("UPDATE s%d SET back = NULL WHERE n = %d", source, n))
			}
		}
		numbers = r.failing(join, numbers, r.server.equal(tables.Column{Type: from}, "a.v", "a.back", false))
	}
	for _, respelling := range mysqlRespellings {
		numbers = r.failing(join, numbers, respelling)
	}
	return numbers
}

// failing returns the numbers of the rows for which a condition does not hold.
func (r *pairRun) failing(join string, numbers []int, condition string, args ...any) (failing []int) {
	if len(numbers) == 0 {
		return nil
	}
	list := strings.Trim(strings.ReplaceAll(fmt.Sprint(numbers), " ", ","), "[]")
	query := fmt.Sprintf("SELECT n FROM %s WHERE n IN (%s) AND (%s) IS NOT TRUE", join, list, condition)
	rows, err := r.db.Query(query, args...)
	if err != nil {
		r.Fatalf("%s: %v", query, err)
	}
	defer rows.Close()
	for rows.Next() {
		var n int
		if err := rows.Scan(&n); err != nil {
			r.Fatal(err)
		}
		failing = append(failing, n)
	}
	if rows.Err() != nil {
		r.Fatalf("%s: %v", query, rows.Err())
	}
	return failing
}

// holdsAny tries conditions for a row. Most casts do not exist for most pairs.
const holdsAny = `CREATE FUNCTION holds_any(rows text, n int, conditions text[]) RETURNS boolean LANGUAGE plpgsql AS $$
	DECLARE condition text; holds boolean;
	BEGIN
		FOREACH condition IN ARRAY conditions LOOP
			BEGIN
				EXECUTE format('SELECT %s FROM %s WHERE n = %s', condition, rows, n) INTO holds;
				IF holds THEN RETURN true; END IF;
			EXCEPTION WHEN OTHERS THEN
			END;
		END LOOP;
		RETURN false;
	END $$`

// postgresComparisons returns conditions of which one must hold for the original a.v and the copy b.v.
func (r *pairRun) postgresComparisons(from, to tables.Type) (all []string) {
	back := []string{"b.v::text", "b.v"}
	element := func(decode string) { // the copy has the type in another form, for which there is no cast
		if !from.Array {
			back = append(back, strings.ReplaceAll(decode, "?", "b.v"))
		} else if to.Array {
			back = append(back, "ARRAY(SELECT "+strings.ReplaceAll(decode, "?", "e")+" FROM unnest(b.v) e)")
		} else {
			back = append(back, "ARRAY(SELECT "+strings.ReplaceAll(decode, "?", "e")+" FROM jsonb_array_elements_text(b.v::text::jsonb) e)")
		}
	}
	element("?::text")
	switch from.Family {
	case "interval":
		element("(?::text || ' microseconds')")
		element("(?::numeric || ' microseconds')")
		element("(?::int || ' microseconds')")
	case "timestamptz": // in ISO 8601, whose year 0 is 1 BC
		element("CASE WHEN ? LIKE '-%' THEN to_char(1 - left(?, 5)::int, 'FM0000') || substr(?, 6) || ' BC' ELSE ltrim(?, '+') END")
	case "point":
		element("point((?::text::jsonb ->> 'x')::float8, (?::text::jsonb ->> 'y')::float8)")
		element("point((to_jsonb(?) ->> 'x')::float8, (to_jsonb(?) ->> 'y')::float8)")
	case "hstore":
		element("(SELECT COALESCE(hstore(array_agg(key), array_agg(value)), '') FROM jsonb_each_text(?::text::jsonb) HAVING ? IS NOT NULL)")
	case "bit":
		element("?::text::boolean::int")
	}
	switch to.Family {
	case "bytea":
		element("convert_from(?, 'UTF8')")
	case "money":
		element("trim_scale(?::numeric)::text")
	case "numeric", "price", "real", "float8":
		element("trim_scale(?::text::numeric)::text")
	case "boolean":
		element("?::int::text")
	case "hstore":
		element("to_jsonb(?)::text")
	}
	for _, way := range back {
		all = append(all, r.server.equal(tables.Column{Type: from}, "a.v", "("+way+")::"+from.SQL, false))
	}
	// Records do not tell text from the types that travel as text, so those may be respelled.
	for _, meaning := range []string{"numeric", "jsonb", "timestamptz", "interval", "boolean", "inet"} {
		unpadded := "true"
		if meaning == "numeric" {
			unpadded = `a.v::text !~ '(^|[{,])("? |\+|0\d)'`
		}
		if to.Array {
			meaning += "[]"
		}
		all = append(all, fmt.Sprintf("a.v::text::%s = b.v::text::%[1]s AND %s", meaning, unpadded))
	}
	return all
}

const originalText, copiedText = "CONVERT(a.v USING utf8mb4)", "CONVERT(b.v USING utf8mb4)"

// mysqlWaysBack are expressions of which one must give the original a.v, if it is assigned to a column of the original's type.
var mysqlWaysBack = []string{
	"b.v", copiedText, "b.v + 0", "CAST(" + copiedText + " AS SIGNED)",
	// a shape as JSON
	"CONCAT(REVERSE(UNHEX(LPAD(HEX(COALESCE(JSON_VALUE(" + copiedText + ", '$.srid' RETURNING UNSIGNED), 0)), 8, '0'))), " +
		"FROM_BASE64(JSON_UNQUOTE(JSON_EXTRACT(" + copiedText + ", '$.wkb'))))",
}

// mysqlRespellings are conditions for text that has kept its meaning; see postgresComparisons.
var mysqlRespellings = []string{
	originalText + " REGEXP '^-?(0|[1-9][0-9]*)([.][0-9]+)?(e[0-9]+)?$' AND " +
		"CAST(" + originalText + " AS DECIMAL(65,30)) = CAST(" + copiedText + " AS DECIMAL(65,30))",
	originalText + " REGEXP '^[0-9]{4}-' AND " +
		"CAST(REPLACE(" + originalText + ", '+02', '+02:00') AS DATETIME(6)) = CAST(" + copiedText + " AS DATETIME(6))",
	"IF(JSON_VALID(" + originalText + ") AND JSON_VALID(" + copiedText + "), " +
		"CAST(" + originalText + " AS JSON) = CAST(" + copiedText + " AS JSON), FALSE)",
}
