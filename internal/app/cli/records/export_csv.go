package records

import "github.com/gregorhq/gregor/internal/connect/rows"

// csvWriter writes rows without nested columns.
type csvWriter struct {
	rows.CSVWriter
	columns []rows.Column
	cell    []byte
}

func (w *csvWriter) writeHeader() error {
	for _, c := range w.columns {
		w.AddCell([]byte(c.Name), true)
	}
	return w.EndLine()
}

func (w *csvWriter) Write(row rows.Row) error {
	for i, c := range w.columns {
		if row[i].IsNull() {
			w.AddNull()
			continue
		}
		w.cell = rows.AppendText(w.cell[:0], c.Type, row[i])
		w.AddCell(w.cell, c.Type.Kind == rows.String || c.Type.Kind == rows.Binary || c.Type.Kind == rows.Fixed)
	}
	return w.EndLine()
}
