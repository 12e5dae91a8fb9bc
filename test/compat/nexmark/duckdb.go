package nexmark

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// flinkFunctions gives DuckDB the functions of Flink that it lacks, or that mean something else in it.
const flinkFunctions = `
CREATE MACRO date_format(t, pattern) AS CASE pattern WHEN 'yyyy-MM-dd' THEN strftime(t, '%Y-%m-%d') WHEN 'HH:mm' THEN strftime(t, '%H:%M') END;
CREATE MACRO split_index(text, separator, n) AS string_split(text, separator)[n + 1];
CREATE MACRO regexp_extract(text, pattern, n) AS regexp_extract_all(text, pattern, n)[1];
`

const runScript = `
import duckdb, sys
duckdb.connect(config={"autoinstall_known_extensions": False}).execute(sys.stdin.read())
`

// Expected returns DuckDB's results of a query.
func (q Query) Expected(t testing.TB, in Input) Rows {
	t.Helper()
	python, dir := os.Getenv("GREGOR_ENGINES"), t.TempDir()
	if python == "" {
		t.Fatal("DuckDB is not installed; run this test through SYSTEMS=engines test/integration")
	}
	script := flinkFunctions
	for _, table := range q.Reads {
		if err := os.WriteFile(filepath.Join(dir, table+".json"), in.lines(table), 0o600); err != nil {
			t.Fatal(err)
		}
		definition, _, _ := strings.Cut(columns[table], ", WATERMARK")
		script += fmt.Sprintf("CREATE TABLE %s (%s); COPY %[1]s FROM '%[1]s.json';\n", table, strings.TrimSuffix(definition, " NOT ENFORCED"))
	}
	duckDB := exec.CommandContext(t.Context(), python, "-c", runScript)
	duckDB.Dir, duckDB.Stdin = dir, strings.NewReader(script+"COPY ("+cmp.Or(q.duckDB, q.text)+") TO 'results.json'")
	if out, err := duckDB.CombinedOutput(); err != nil {
		t.Fatalf("DuckDB: %v\n%s", err, out)
	}
	results, err := os.ReadFile(filepath.Join(dir, "results.json"))
	if err != nil || len(results) == 0 {
		t.Fatalf("DuckDB has no results for %s: %v", q.Name, err)
	}
	return q.rowsOf(in, slices.Collect(bytes.Lines(results)))
}

func (in Input) lines(table string) (text []byte) {
	if table == SideInput {
		for key := range sideInputRows {
			text = append(append(text, sideInputRow(key)...), '\n')
		}
		return text
	}
	for e := range in.All() {
		if e.Table == table {
			text = append(append(text, e.Value...), '\n')
		}
	}
	return text
}
