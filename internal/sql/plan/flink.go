package plan

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/flink"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// AddFlinkTable takes the place of an earlier table with that name, unless the statement has IF NOT EXISTS. It asks no cluster, because
// the topic may be an output that does not exist yet.
func (s *Script) AddFlinkTable(d *syntax.Declaration) (t *flink.Table, err error) {
	defer syntax.Catch(&err)
	if earlier := flink.Find(s.FlinkTables, d.Table); earlier != nil && d.IfNotExists {
		return earlier, nil
	}
	t = flink.New(d, s.Version)
	others := slices.DeleteFunc(slices.Clone(s.FlinkTables), func(other *flink.Table) bool { return other.Name() == t.Name() })
	s.FlinkTables = append(others, t)
	return t, nil
}

// TopicOf returns the topic that a name means, unless a view hides it.
func (s *Script) TopicOf(name syntax.Name) syntax.Name {
	if t := flink.Find(s.FlinkTables, name); t != nil {
		name.Text = t.Topic
	}
	return name
}

// readsFlinkTable decides the dialect of a query.
func (s *Script) readsFlinkTable(query *syntax.Select) bool {
	isFlinks := func(name syntax.Name) bool { return flink.Find(s.FlinkTables, name) != nil }
	return len(s.FlinkTables) > 0 && slices.ContainsFunc(syntax.Tables(query, s.Views), isFlinks)
}

// followOptions applies those of a table that the statement reads.
func (b *binder) followOptions(t *flink.Table) {
	if !b.exprs.Version.Has(planversion.FlinkFormats) {
		b.Settings.SkipsMisfits = b.Settings.SkipsMisfits || t.Key.IgnoresErrors || t.Value.IgnoresErrors
		if t.Key.FailsOnMissing || t.Value.FailsOnMissing {
			panic(syntax.Errorf(t.Written.Table.Span, "the option 'fail-on-missing-field' is not supported in this query's plan version"))
		}
	}
	if !b.Settings.hasIdleTimeout {
		b.Settings.IdleTimeout = max(b.Settings.IdleTimeout, t.IdleTimeout)
	}
	if b.Now.IsZero() {
		t.CheckEndless()
	}
}

// flinkClock returns nil unless a call is the present time in a continuous query of Flink's, which reads the clock for each row.
func (b *binder) flinkClock(e *syntax.Expr) *expr.Expr {
	isNow := e.Name == "NOW" || e.Name == "CURRENT_TIMESTAMP" || e.Name == "CURRENT_ROW_TIMESTAMP"
	if !isNow || !b.exprs.IsFlink || !b.Now.IsZero() {
		return nil
	}
	return b.clock(&syntax.Expr{Span: e.Span, Kind: syntax.Call, Name: processingTime, Args: e.Args})
}

// bindWholeRow takes a source whose table UsesBefore. AS OF needs one row for each key, so it goes by the primary key instead.
func (b *binder) bindWholeRow(s *Source) {
	if asOf := s.Syntax.AsOf; asOf != nil && s.PrimaryKey == nil {
		panic(syntax.Errorf(asOf.Span, "AS OF needs a PRIMARY KEY, because the keys of %s do not identify its rows", s.Table.Name))
	} else if asOf != nil {
		return
	}
	for _, c := range s.Table.Flink.Fields {
		s.WholeRow = append(s.WholeRow, b.column(s, []syntax.Name{c.Name}, s.Syntax.Span))
	}
}

// AppendWholeRow appends an encoding that equal rows share.
func (s *Source) AppendWholeRow(b []byte, row []value.Value) []byte {
	for _, column := range s.WholeRow {
		b = value.Append(b, row[column.Slot])
	}
	return b
}
