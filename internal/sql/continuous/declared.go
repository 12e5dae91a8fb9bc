package continuous

// A script can declare the topic that it writes to, as Flink's do. Flink matches the columns by position, and a topic's readers by name.
// A result is accepted only if the two ways cannot disagree in silence.

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// declaredOutput is what a declaration says about the results.
type declaredOutput struct {
	at      syntax.Span
	columns []value.Field // those that the values have
	key     []syntax.Name
}

// declaredOutputOf takes a declaration that may be nil. An outdated version gets none.
func (p *Plan) declaredOutputOf(d *syntax.Declaration) (declared declaredOutput) {
	if d == nil {
		return declared
	}
	declared.at = d.Table.Span
	extras, names := tables.Describing(p.Output.Topic, nil, value.Type{}), value.Names(p.Columns)
	isOfValue := func(name syntax.Name) bool { return extras.Find(name) == nil || name.Find(names) >= 0 }
	for _, c := range d.Columns {
		if c.Computed == nil && isOfValue(c.Name) {
			declared.columns = append(declared.columns, value.Field{Name: c.Name.Text, Type: c.Type})
		}
	}
	if slices.ContainsFunc(d.Key, isOfValue) {
		declared.key = d.Key
	}
	if p.Version.Has(planversion.DeclaredOutputs) {
		return declared
	}
	isUndeclared := func(c value.Field) bool {
		return !slices.ContainsFunc(declared.columns, func(other value.Field) bool { return other.Name == c.Name && other.Type.Equal(c.Type) })
	}
	if declared.key != nil && !p.hasFixedKey() || declared.columns != nil && slices.ContainsFunc(p.Columns, isUndeclared) {
		p.KeepFault("the declaration of " + p.Output.Topic + " has no effect on the results")
	}
	return declaredOutput{}
}

// nameColumns gives the columns their declared names and order. It returns the declared column of each.
func (p *Plan) nameColumns(d declaredOutput) (matched []value.Field) {
	places := p.matchColumns(d)
	outputs := slices.Clone(p.Outputs)
	for place, declared := range d.columns {
		if i := slices.Index(places, place); i >= 0 {
			p.Columns[len(matched)], p.Outputs[len(matched)] = value.Field{Name: declared.Name, Type: outputs[i].Type}, outputs[i]
			matched = append(matched, declared)
		}
	}
	return matched
}

// matchColumns returns the place that each column has among the declared ones.
func (p *Plan) matchColumns(d declaredOutput) []int {
	names, places := value.Names(d.columns), make([]int, len(p.Columns))
	for i, c := range p.Columns {
		if places[i] = (syntax.Name{Text: c.Name}).Find(names); slices.Contains(places[:i], places[i]) {
			places[i] = -1
		}
	}
	undeclared := slices.Index(places, -1)
	if undeclared < 0 {
		return places
	}
	const remedy = "give each column its declared name with AS, or change the declaration"
	if len(places) != len(names) {
		panic(syntax.Errorf(p.Outputs[undeclared].At, "%s is declared without the column %s, and with %d columns where the result has %d",
			p.Output.Topic, value.QuoteName(p.Columns[undeclared].Name), len(names), len(places)).Try(remedy))
	}
	for i, place := range places {
		if place >= 0 && place != i {
			panic(syntax.Errorf(p.Outputs[i].At, "%s is column %d of the result, but column %d of %s, and %s is not declared",
				value.QuoteName(p.Columns[i].Name), i+1, place+1, p.Output.Topic, value.QuoteName(p.Columns[undeclared].Name)).Try(remedy))
		}
		places[i] = i
	}
	return places
}

// convertColumns gives the columns their declared types.
func (p *Plan) convertColumns(declared []value.Field) {
	for i, c := range declared {
		p.Columns[i], p.Outputs[i] = c, expr.Assign(p.Outputs[i], c)
	}
}

// hasFixedKey reports whether the key of the results decides which of them replace or silence each other.
func (p *Plan) hasFixedKey() bool { return p.Output.IsUpdating || p.Silence > 0 }

// followPrimaryKey makes the declared key that of the results, or checks that it is. unconverted has the outputs before convertColumns.
func (p *Plan) followPrimaryKey(d declaredOutput, unconverted []*expr.Expr) {
	o := &p.Output
	var key, stored []*expr.Expr
	var names []string
	for _, name := range d.key {
		i := p.resultColumn(name)
		key, stored, names = append(key, expr.RequireScalar(p.Outputs[i], "a key")), append(stored, unconverted[i]), append(names, p.Columns[i].Name)
	}
	slices.Sort(names)
	switch isChosen := p.hasFixedKey() || o.HasOwnKey; {
	case !isChosen:
		p.setKey(key)
	case o.KeepsKey && !isRecordKey(p, stored):
		panic(syntax.Errorf(d.at, "the results have the key of %s, which is not known to be %s", p.Sources[0].Table.Name, expr.Join(stored)).
			Try("if it is, start with CREATE TEMPORARY TABLE %s (PRIMARY KEY (%s)); or else remove the output's PRIMARY KEY",
				tables.QuoteTopic(p.Sources[0].Table.Name), expr.Join(stored)))
	case o.KeepsKey:
		return
	case strings.Join(names, ", ") != o.KeyText():
		panic(p.otherKey(d))
	}
	o.KeepsKey, o.HasOwnKey, o.HasPrimaryKey = false, true, true
}

func (p *Plan) otherKey(d declaredOutput) *syntax.Error {
	mistake := syntax.Errorf(d.at, "the key of these results is %s", p.Output.KeyText())
	var names []string
	for _, c := range p.Output.Key {
		if slices.Contains(value.Names(p.Columns), c.Name) {
			names = append(names, value.QuoteName(c.Name))
		}
	}
	if len(names) == 0 || len(names) < len(p.Output.Key) {
		return mistake.Try("remove the output's PRIMARY KEY")
	}
	return mistake.Try("declare PRIMARY KEY (%s) for the output, or none", strings.Join(names, ", "))
}

// isRecordKey reports whether some columns are the key of the first source's records, or have the names of all its fields.
func isRecordKey(p *Plan, columns []*expr.Expr) bool {
	s := p.Sources[0]
	if len(columns) == 1 && s.IsExtra(columns[0], tables.KeyColumn) {
		return true
	}
	var names []string
	for _, e := range columns {
		if u := s.StoredColumn(e); u != nil {
			names = append(names, u.Path[len(u.Path)-1])
		}
	}
	fields := value.Names(s.Table.Column(tables.KeyColumn).Type.Fields)
	isMissing := func(field string) bool { return syntax.Name{Text: field}.Find(names) < 0 }
	return len(fields) == len(columns) && !slices.ContainsFunc(fields, isMissing)
}
