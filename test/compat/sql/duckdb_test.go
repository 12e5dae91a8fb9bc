//go:build integration

package sql

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

// duckDB is a process of testdata/judge.py.
type duckDB struct {
	t       *testing.T
	process *harness.Process
	scripts *json.Encoder
	answers *json.Decoder
}

func startDuckDB(t *testing.T) *duckDB {
	python := os.Getenv("GREGOR_ENGINES")
	if python == "" {
		t.Fatal(`DuckDB is missing; run this test with "make compat-sql"`)
	}
	process, err := harness.StartPiped(exec.Command(python, "testdata/judge.py"), filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(process.Kill)
	return &duckDB{t, process, json.NewEncoder(process.Input), json.NewDecoder(process.Output)}
}

// ask returns the rows of a script's last statement, or DuckDB's error.
func (d *duckDB) ask(script string) ([][]any, error) {
	var answer struct {
		Rows  [][]any
		Error string
	}
	defer time.AfterFunc(harness.Patience, d.process.Kill).Stop()
	if err := errors.Join(d.scripts.Encode(script), d.answers.Decode(&answer)); err != nil {
		d.t.Fatalf("DuckDB has not answered %s: %v\n%s", script, err, d.process.Tail(4000))
	}
	if answer.Error != "" {
		return nil, errors.New(answer.Error)
	}
	return answer.Rows, nil
}

func (d *duckDB) must(script string) {
	if _, err := d.ask(script); err != nil {
		d.t.Fatalf("%.500s: %v", script, err)
	}
}
