package continuous

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/flink"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// maxPartitions limits the options 'partitions' and 'internal.partitions'.
const maxPartitions = 256

// Output says how a query writes its results.
type Output struct {
	Topic string
	// IsUpdating means that a result replaces the earlier one with its key, so the topic must be compacted.
	IsUpdating bool
	// Expires means that its rows belong to windows, so the topic also has a retention.
	Expires bool
	// KeepsKey means that a result has the key and the headers of its input record. Otherwise, Key is on the same row as the outputs.
	KeepsKey  bool
	Key       []KeyColumn // in the order of their names
	HasOwnKey bool        // the statement has chosen it
	// HasTypedKey means that the key is a struct even with one column, as the keys of change events are.
	HasTypedKey bool
	// HasPrimaryKey means that the output is declared as a table with that key.
	HasPrimaryKey bool
	// IsCopy means that each result is a row of the input, with all the fields that its record has.
	IsCopy bool
	// IsDeclared means that the script has declared the output's columns, so a result can have no others.
	IsDeclared bool
	quotesKeys bool // see planversion.QuotedKeys

	// These are what the statement says, or zero.
	Format                         string
	Partitions, InternalPartitions int
	Configs                        map[string]string

	// Sink is nil unless the output is one of Flink's tables. Key then has its order. MayShareKeys means that several rows could have one.
	Sink         *flink.Table
	MayShareKeys bool
}

// KeyColumn is a part of the key of a result.
type KeyColumn struct {
	Name string
	Expr *expr.Expr
}

// planOutput takes the declaration of the output, or nil.
func (p *Plan) planOutput(declaration *syntax.Declaration) {
	o := &p.Output
	if o.Topic = p.Create.Output.Text; o.Sink != nil {
		o.Topic = o.Sink.Topic
	}
	last := p.LastGroup()
	o.IsUpdating = p.Changes == tree.Retracts || p.FollowsTable() || last != nil && (!last.Closes || last.Corrects) && p.Silence == 0
	if p.checkOutputTopics(); o.Sink != nil {
		p.planSink()
		return
	}
	declared := p.declaredOutputOf(declaration)
	var matched []value.Field
	if declared.columns != nil {
		matched, o.IsDeclared = p.nameColumns(declared), true
	} else {
		requireNames(p.Query)
		o.IsCopy = p.selectsBareStar()
	}
	o.HasTypedKey = p.wantsTypedKey()
	if p.Changes == tree.Retracts {
		p.deriveKey()
	} else {
		o.HasTypedKey = o.HasTypedKey || o.IsUpdating && (p.Operators != nil || last != nil && last.Closes)
		p.setKey(p.naturalKey())
		o.KeepsKey = p.Groups == nil && p.Interval == nil && p.Operators == nil && o.Key == nil
	}
	unconverted := slices.Clone(p.Outputs)
	p.convertColumns(matched)
	for _, option := range p.Create.Options {
		p.setOption(option)
	}
	if declared.key != nil {
		p.followPrimaryKey(declared, unconverted)
	}
	o.quotesKeys = (o.IsUpdating || o.HasPrimaryKey) && p.Version.Has(planversion.QuotedKeys)
	p.checkPolicy()
}

func requireNames(q *plan.Query) {
	for _, item := range q.Syntax.Items {
		if s := q.From[0]; item.Expr == nil && s.IsDerived() && s.Syntax.Table.Text == "" && s.Syntax.Columns == nil {
			requireNames(s.Branches[0])
		}
		if item.Expr != nil && item.Alias.End == 0 && len(item.Expr.Names) == 0 {
			panic(syntax.Errorf(item.Span, "each column of a topic needs a name").Try("add AS and a name"))
		}
	}
}

func (p *Plan) checkOutputTopics() {
	o := &p.Output
	if slices.Contains(p.Inputs(), o.Topic) {
		panic(syntax.Errorf(p.Create.Output.Span, "the query would read its own output").Try("write to another topic"))
	}
	if letters := p.Settings.DeadLetterTopic; letters == o.Topic || slices.Contains(p.Inputs(), letters) {
		panic(syntax.Errorf(p.Create.Output.Span, "the dead letters would go to %s, which the query also uses", letters).Try("give them their own topic"))
	}
}

func (p *Plan) naturalKey() (key []*expr.Expr) {
	first := p.firstOf(p.Root)
	switch g, o := p.GroupOf(first), p.OperatorOf(first); {
	case p.Silence > 0:
		return p.Per
	case p.RowKey != nil:
		return p.RowKey.Exprs
	case g != nil:
		for i, e := range g.Keys {
			if slot := g.KeySlots[i]; p.Output.IsUpdating || !g.IsBound(slot) {
				key = append(key, expr.NewColumn(e.String(), slot, e.Type, e.At))
			}
		}
	case o != nil:
		return p.keyOfAppending(o)
	case p.Interval != nil && p.hasRowsOf(p.Interval.Join):
		return p.Interval.Left
	}
	return key
}

// hasRowsOf reports whether each result comes from one row of a node.
func (p *Plan) hasRowsOf(wanted tree.Node) bool {
	n := p.Root
	for n != wanted && n != p.firstOf(n) {
		n = n.Base().Input()
	}
	return n == wanted
}

// setKey gives each part of the key the name that it has in the result, if it is selected.
func (p *Plan) setKey(key []*expr.Expr) {
	p.Output.Key = nil
	if p.Output.HasTypedKey && len(key) == 0 { // a table's key needs a column
		p.Output.Key = []KeyColumn{{p.fieldNameOf("_row"), expr.NewConstant(value.NewBigint(1), value.Of(value.Bigint))}}
	}
	for i, e := range key {
		if isRepeated := slices.ContainsFunc(key[:i], e.Equal); isRepeated && p.Output.HasTypedKey {
			continue
		}
		name := e.String()
		if i := slices.IndexFunc(p.Outputs, e.Equal); i >= 0 {
			name = p.Columns[i].Name
		}
		if p.Output.HasTypedKey && !slices.ContainsFunc(p.Outputs, e.Equal) {
			name = p.fieldNameOf(name)
		}
		p.Output.Key = append(p.Output.Key, KeyColumn{name, e})
	}
	slices.SortFunc(p.Output.Key, func(a, b KeyColumn) int { return strings.Compare(a.Name, b.Name) })
}

func partitionsOf(option syntax.Option) int {
	n, err := strconv.Atoi(option.Value)
	if err != nil || n < 1 || n > maxPartitions {
		panic(syntax.Errorf(option.Span, "invalid number of partitions").Try("use 1 to %d", maxPartitions))
	}
	return n
}

func (p *Plan) setOption(option syntax.Option) {
	if isKeyType(option) {
		p.checkKeyType(option)
		return
	}
	switch o := &p.Output; option.Key {
	case "format":
		o.Format = tables.Choose(option, JSON, Avro)
	case "partitions":
		o.Partitions = partitionsOf(option)
	case "internal.partitions":
		o.InternalPartitions = partitionsOf(option)
	case "key":
		if p.hasFixedKey() {
			panic(syntax.Errorf(option.Span, "the key of these results is %s", o.KeyText()).Try("remove the option"))
		}
		var key []*expr.Expr
		for name := range strings.SplitSeq(option.Value, ",") {
			i := p.resultColumn(syntax.Name{Span: option.Span, Text: strings.TrimSpace(name)})
			key = append(key, expr.RequireScalar(p.Outputs[i], "a key"))
		}
		p.setKey(key)
		o.KeepsKey, o.HasOwnKey = false, true
	default:
		p.setTopicConfig(option)
	}
}

// resultColumn returns the position of a column, or panics.
func (p *Plan) resultColumn(name syntax.Name) int {
	names := value.Names(p.Columns)
	i := name.Find(names)
	if i < 0 {
		panic(syntax.Errorf(name.Span, "the result has no column %s", value.QuoteName(name.Text)).Try("%s", expr.Suggest(name.Text, names, "columns")))
	}
	return i
}

// KeyText describes the key.
func (o *Output) KeyText() string {
	var names []string
	for _, c := range o.Key {
		names = append(names, c.Name)
	}
	switch {
	case o.KeepsKey:
		return "the input's key"
	case names == nil:
		return "no column"
	}
	return strings.Join(names, ", ")
}

// KeyOf returns the key of a result, which equal values share. It identifies rows in compacted topics, so it never changes.
//
// Several columns give a JSON object. One column gives its JSON, but text and times have quotes only if they could be mistaken.
func (o *Output) KeyOf(env *expr.Env) ([]byte, error) { return o.AppendKey([]byte{}, env) }

// AppendKey is like KeyOf, with a buffer that must be empty.
func (o *Output) AppendKey(b []byte, env *expr.Env) ([]byte, error) {
	if o.Key == nil && !o.IsUpdating {
		return nil, nil
	}
	var usualValues [4]value.Value
	var usualFields [4]value.Field
	values, err := o.KeyParts(usualValues[:0], env)
	if err != nil {
		return nil, err
	}
	if o.Sink != nil {
		return o.Sink.Key.Append(b, slices.Clone(values)) // a copy, so that the usual values stay on the stack
	}
	fields := usualFields[:0]
	for _, c := range o.Key {
		fields = append(fields, value.Field{Name: c.Name, Type: c.Expr.Type})
	}
	if len(values) != 1 || o.HasTypedKey {
		return value.AppendObject(b, values, fields, time.UTC), nil
	}
	v := values[0]
	if v.IsNull() || v.Kind() == value.String && o.isAmbiguous(v.Text()) {
		return value.AppendJSON(b, v, fields[0].Type, time.UTC), nil
	}
	return value.AppendText(b, v, fields[0].Type, time.UTC), nil
}

// isAmbiguous reports whether readers could take a key of text for another one. They compare JSON by its value.
func (o *Output) isAmbiguous(key string) bool {
	trimmed := strings.TrimSpace(key)
	isNested := strings.HasPrefix(trimmed, "{") || strings.HasPrefix(trimmed, "[")
	return key == "null" || strings.HasPrefix(trimmed, `"`) || isNested && o.quotesKeys && jsonscan.Valid([]byte(trimmed))
}

// KeyParts appends the values of a result's key, in the form that equal ones share.
func (o *Output) KeyParts(parts []value.Value, env *expr.Env) ([]value.Value, error) {
	for _, c := range o.Key {
		v, err := c.Expr.Eval(env)
		if err != nil {
			return nil, err
		}
		parts = append(parts, v.Canonical(value.Type{}))
	}
	return parts, nil
}

// Table returns the table that the output will be.
func (p *Plan) Table() *tables.Table { return p.tableWith(p.Columns, p.keyPlan().Columns) }

func (p *Plan) tableWith(columns, keyColumns []value.Field) *tables.Table {
	o, key := &p.Output, value.Of(value.Row)
	for _, c := range keyColumns {
		key.Fields = append(key.Fields, value.Field{Name: c.Name, Type: declarable(c.Type)})
	}
	switch {
	case o.KeepsKey:
		key = p.Sources[0].Table.Column(tables.KeyColumn).Type
	case o.HasTypedKey:
	case len(key.Fields) == 1 && key.Fields[0].Type.Kind != value.Bytes:
		key = key.Fields[0].Type
	case len(key.Fields) <= 1:
		key = value.Of(value.String)
	}
	fields := slices.Clone(columns)
	for i := range fields {
		fields[i].Type = declarable(fields[i].Type)
	}
	input, keepsFormat := p.Sources[0].Table, o.IsCopy && o.Format == ""
	if keepsFormat && !input.HasFields() {
		fields = nil
	}
	t := tables.Describing(o.Topic, fields, key)
	t.HasPayload, t.MayLackStart = keepsFormat && input.HasPayload, o.Expires
	return t
}

// declarable gives a type to a column that is always NULL, and the usual one to a type of Flink's.
func declarable(t value.Type) value.Type {
	if t.Kind == value.Null {
		return value.Of(value.String)
	}
	return t.Widened()
}
