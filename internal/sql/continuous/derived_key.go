package continuous

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// deriveKey sets the key of a query that retracts.
func (p *Plan) deriveKey() {
	o, first := &p.Output, p.Sources[0]
	switch {
	case o.HasTypedKey || !p.extendsTable(p.Root):
		o.HasTypedKey = true
		p.setKey(p.requireKey(p.Root))
	case first.PrimaryKey != nil:
		p.setKey(first.PrimaryKey)
	default:
		bytes := value.Of(value.Bytes)
		o.KeepsKey, p.RecordKey = true, first.RecordPart(tables.KeyColumn, bytes)
		p.RecordHeaders = first.RecordPart(tables.HeadersColumn, value.Type{Kind: value.Map, Item: &bytes})
	}
}

// isKeyType reports whether an option asks for a typed key, where the statement would otherwise keep the keys of plan version 1.
func isKeyType(option syntax.Option) bool { return option.Key == "key.type" }

func (p *Plan) checkKeyType(option syntax.Option) {
	tables.Choose(option, "row")
	if !p.Output.IsUpdating {
		panic(syntax.Errorf(option.Span, "these results never change, so their keys identify no rows").Try("remove the option"))
	}
}

// wantsTypedKey also holds for INTERSECT and EXCEPT of streams. They are groupings, but have no keys of plan version 1 to keep.
func (p *Plan) wantsTypedKey() bool {
	last := p.LastGroup()
	comparesStreams := last != nil && last.Query.Syntax.Operator != "" && !last.Closes && p.Silence == 0
	return comparesStreams || p.shadowsKey || slices.ContainsFunc(p.Create.Options, isKeyType)
}

// extendsTable reports whether a node has one row at most for each row of a table, with the matches of other tables. Plan version 1
// runs that as lookups. The results have the same keys as there, so that their readers notice no difference.
func (p *Plan) extendsTable(n tree.Node) bool {
	switch n := tree.Below(n).(type) {
	case *tree.Scan:
		return !tree.IsFinal(n) && !n.Source.HasNoKey()
	case *tree.Join:
		_, joinsTopic := tree.Below(n.Inputs[1]).(*tree.Scan)
		return joinsTopic && !n.IsRight && p.extendsTable(n.Input()) && n.HasOneMatch(p.Statement)
	}
	return false
}

// shadowedColumn returns the name of a column that has other values than the field with that name in the first source's keys, or "".
// If the results kept those keys, a JDBC sink would write the field instead of the column.
func (p *Plan) shadowedColumn() string {
	first := p.Sources[0]
	if !p.Version.Has(planversion.UnshadowedKeys) || p.Output.Sink != nil || first.PrimaryKey != nil || !p.extendsTable(p.Root) {
		return ""
	}
	for i, c := range p.Columns {
		isNamesake := func(o origin) bool {
			u := first.StoredColumn(o.expr)
			return u != nil && strings.EqualFold(u.Path[len(u.Path)-1], c.Name)
		}
		if slices.Contains(keyFields(first.Table), c.Name) && !allOf(p.origins(p.Root, p.Outputs[i]), isNamesake) {
			return c.Name
		}
	}
	return ""
}

// checkKeptKey finds what only the declaration of the output has brought about, since a query would otherwise derive its key.
func (p *Plan) checkKeptKey() {
	if !p.Output.KeepsKey {
		return
	}
	if name := p.shadowedColumn(); name != "" {
		panic(syntax.Errorf(p.Create.Output.Span,
			"the column %s has the name of a field in the keys of %s, so a JDBC sink would write that field",
			value.QuoteName(name), p.Sources[0].Table.Name).Try("for another key, add WITH ('key.type' = 'row')"))
	}
}

// keyOfAppending returns the key of a join's or a rank's results if they never change: its own, without the bounds of its window.
func (p *Plan) keyOfAppending(o *Operator) (key []*expr.Expr) {
	if m, isMatch := o.Node.(*tree.Match); isMatch {
		return m.Partition
	}
	side := o.Sides[0]
	for _, e := range side.Key {
		isBound := side.End != nil && e.Type.Equal(side.End.Type)
		if !isBound {
			key = append(key, e)
		}
	}
	return key
}

var illegalInFields = regexp.MustCompile(`[^A-Za-z0-9_]+`)

// fieldNameOf returns a name for a column of the key that is not selected. Schemas and databases accept it, and no other column has it.
func (p *Plan) fieldNameOf(text string) string {
	text = strings.TrimRight(illegalInFields.ReplaceAllString(strings.ReplaceAll(text, "._", "."), "_"), "_")
	if !fieldName.MatchString(text) {
		text = "_" + text
	}
	taken := value.Names(p.Columns)
	for _, c := range p.Output.Key {
		taken = append(taken, c.Name)
	}
	name := text
	for n := 2; slices.ContainsFunc(taken, func(other string) bool { return strings.EqualFold(other, name) }); n++ {
		name = text + "_" + strconv.Itoa(n)
	}
	return name
}
