package web

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/render"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// maxTypeText limits the type of a result's column. That of a ROW names all its fields, and a query can repeat it many times.
const maxTypeText = 200

// sqlResult is the scan.Output that hands rows to the console, as cells or as the lines of a file.
type sqlResult struct {
	out     console.QueryOutput
	file    render.Writer // nil for cells
	written strings.Builder
	columns []value.Field
	groups  []int
	zone    *time.Location
	cell    []byte
}

func newSQLResult(format string, out console.QueryOutput) *sqlResult {
	r := &sqlResult{out: out}
	switch format {
	case "csv":
		r.file = render.CSV(&r.written, true)
	case "json":
		r.file = render.JSON(&r.written)
	}
	return r
}

var _ sql.GroupedOutput = &sqlResult{}

// SetGroups implements sql.GroupedOutput.
func (r *sqlResult) SetGroups(columns []int) { r.groups = columns }

func (r *sqlResult) Begin(columns []value.Field, zone *time.Location) error {
	r.columns, r.zone = columns, zone
	if r.file != nil {
		if err := cmp.Or(r.file.Begin(columns, zone), r.file.Flush()); err != nil {
			return err
		}
	}
	described := make([]console.QueryColumn, len(columns))
	for i, c := range columns {
		described[i] = console.QueryColumn{Name: c.Name, Type: strings.Clone(diagnose.Clip(c.Type.String(), maxTypeText)),
			Group: slices.Contains(r.groups, i)}
	}
	return r.out.Begin(described, r.takeWritten())
}

func (r *sqlResult) Row(row []value.Value) error {
	if r.file != nil {
		if err := cmp.Or(r.file.Row(row), r.file.Flush()); err != nil {
			return err
		}
		return r.out.Line(r.takeWritten())
	}
	cells := make([]*string, len(row))
	for i, v := range row {
		if !v.IsNull() {
			r.cell = value.AppendText(r.cell[:0], v, r.columns[i].Type, r.zone)
			cells[i] = new(string(r.cell))
		}
	}
	return r.out.Row(cells)
}

// IsOpen implements scan.OpenOutput.
func (r *sqlResult) IsOpen() bool {
	_, isOpen := r.file.(scan.OpenOutput)
	return isOpen
}

// AddFields implements scan.OpenOutput.
func (r *sqlResult) AddFields(members []byte) { r.file.(scan.OpenOutput).AddFields(members) }

// Flush does nothing, because the console sends its rows with each report of progress.
func (r *sqlResult) Flush() error { return nil }

func (r *sqlResult) takeWritten() string {
	defer r.written.Reset()
	return r.written.String()
}

// end says where a file differs from the result, also if it has been cut.
func (r *sqlResult) end() {
	if r.file == nil {
		return
	}
	defer r.file.Close()
	if r.columns == nil {
		return
	}
	notices, _ := r.file.End() // writing to memory cannot fail
	for _, notice := range notices {
		r.out.Warn("the download has " + notice)
	}
}
