package continuous

// A query can write one of Flink's tables. Its columns are then matched by position, and the table decides the key and the encodings.
// Flink also allows a PRIMARY KEY that is not known to be the key of the results. Such a key gets the newest of its rows.

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/flink"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// maxRowsOfKey limits those rows, because one value of a store has them all.
const maxRowsOfKey = 1000

// findSink sets Output.Sink, if the statement writes one of Flink's tables. The outputs are then those of the table's fields.
func (p *Plan) findSink(script *plan.Script) {
	sink := flink.Find(script.FlinkTables, p.Create.Output)
	switch isDeclaredHere := syntax.HasConnector(p.Create.Options); {
	case isDeclaredHere:
		requireNames(p.Query)
		sink = flink.OfResult(p.Create, p.ScaledColumns(), p.Version)
	case sink == nil && p.Create.Columns != nil:
		panic(syntax.ColumnListError(p.Create.Columns[0].Span))
	case sink == nil:
		return
	case p.Create.Options != nil || !p.Create.IsInsert:
		panic(syntax.Errorf(p.Create.Output.Span, "the script has declared %s with its options", sink.Name()).Try("write INSERT INTO %s SELECT …", sink.Name()))
	}
	sink.CheckSink()
	p.Output.Sink = sink
	p.placeOutputs()
}

// placeOutputs gives each field of the sink an output, which is NULL if INSERT leaves it out.
func (p *Plan) placeOutputs() {
	sink := p.Output.Sink
	var names []string
	var places []int
	for i, c := range sink.Fields {
		names, places = append(names, c.Name.Text), append(places, i)
	}
	if p.Create.Columns != nil {
		places = nil
	}
	for _, name := range p.Create.Columns {
		if places = append(places, name.Find(names)); name.Find(names) < 0 || slices.Index(places, name.Find(names)) < len(places)-1 {
			panic(syntax.Errorf(name.Span, "%s has no stored column %s, or the list has it twice", sink.Name(), value.QuoteName(name.Text)))
		}
	}
	if len(places) != len(p.Columns) {
		panic(syntax.Errorf(p.Create.Output.Span, "the result has %d columns, but %s takes %d", len(p.Columns), sink.Name(), len(places)).
			Try("select one for each, in their order"))
	}
	outputs := slices.Repeat([]*expr.Expr{expr.NewConstant(value.Value{}, value.Of(value.Null))}, len(names))
	for i, place := range places {
		outputs[place] = p.Outputs[i]
	}
	p.Outputs, p.Columns = outputs, nil
	for i, name := range names {
		p.Columns = append(p.Columns, value.Field{Name: name, Type: outputs[i].Type})
	}
}

// sinkNeedsWeights is false for a sink whose rows never change, and for one whose key is that of a grouping of streams.
func (p *Plan) sinkNeedsWeights() bool {
	return p.Output.Sink != nil && !tree.IsFinal(p.Root) && (p.LastGroup() == nil || !p.hasKeyOfLastStep())
}

// hasKeyOfLastStep reports whether the sink's key is that of the grouping or the rank which gives the results.
func (p *Plan) hasKeyOfLastStep() bool {
	switch tree.Below(p.Root).(type) {
	case *tree.Aggregate, *tree.Rank:
	default:
		return false
	}
	var declared []*expr.Expr
	for _, f := range p.Output.Sink.Key.Fields {
		if p.Version.Has(planversion.FlinkPrecisions) && isCoarser(f.Type, p.Outputs[f.Column].Type) {
			return false
		}
		declared = append(declared, p.Outputs[f.Column])
	}
	derived := p.requireKey(p.Root)
	isIn := func(all []*expr.Expr) func(*expr.Expr) bool {
		return func(e *expr.Expr) bool { return slices.ContainsFunc(all, e.Equal) }
	}
	return allOf(declared, isIn(derived)) && allOf(derived, isIn(declared))
}

// isCoarser reports whether a type is known to merge some values of another.
func isCoarser(t, other value.Type) bool {
	return t.HasDigits && t.Digits < other.Digits || t.Kind == value.Decimal && t.Scale < other.Scale
}

// planSink takes the place of the rest of planOutput.
func (p *Plan) planSink() {
	o, sink := &p.Output, p.Output.Sink
	if o.IsUpdating && !sink.IsUpsert {
		panic(syntax.Errorf(p.Create.Output.Span, "these results can change, but the connector 'kafka' of %s only appends", sink.Name()).
			Try("use the connector 'upsert-kafka', with a PRIMARY KEY"))
	} else if p.Silence > 0 {
		panic(syntax.Errorf(p.Syntax.Emit.Span, "EMIT FIRST cannot write a table with the option 'connector'").Try("write a topic without such a declaration"))
	}
	o.MayShareKeys = p.Changes == tree.Retracts && !p.hasKeyOfLastStep()
	outputs := p.Outputs
	assigned := func(f flink.Field) *expr.Expr {
		e := *outputs[f.Column]
		e.Type = withNamesOf(e.Type, f.Type)
		column := value.Field{Name: sink.Fields[f.Column].Name.Text, Type: f.Type}
		if p.Version.Has(planversion.FlinkPrecisions) {
			return expr.AssignAsInFlink(&e, column)
		}
		return expr.Assign(&e, column)
	}
	for _, f := range sink.Key.Fields {
		o.Key = append(o.Key, KeyColumn{f.Name, expr.RequireScalar(assigned(f), "a key")})
	}
	p.Columns, p.Outputs = nil, nil
	for _, f := range sink.Value.Fields {
		p.Columns, p.Outputs = append(p.Columns, f.Field), append(p.Outputs, assigned(f))
	}
	o.HasOwnKey, o.HasPrimaryKey, o.HasTypedKey = o.Key != nil, sink.IsUpsert, o.Key != nil && sink.Key.Format != flink.Raw
	if o.Format = JSON; sink.Value.Format == flink.Avro {
		o.Format = Avro
	}
}

// withNamesOf names the fields of a type by their positions in another.
func withNamesOf(t, declared value.Type) value.Type {
	switch {
	case t.Kind != declared.Kind:
	case t.Item != nil:
		t.Item = new(withNamesOf(*t.Item, *declared.Item))
	case len(t.Fields) == len(declared.Fields):
		t.Fields = slices.Clone(t.Fields)
		for i, f := range declared.Fields {
			t.Fields[i] = value.Field{Name: f.Name, Type: withNamesOf(t.Fields[i].Type, f.Type)}
		}
	}
	return t
}

// sinkEncoding returns "" without a sink.
func (o *Output) sinkEncoding() string {
	if o.Sink == nil {
		return ""
	}
	return o.Sink.Encoding()
}

// rejectTwoTables keeps a query from decoding one topic in two ways.
func (p *Dataflow) rejectTwoTables() {
	for i, s := range p.Sources {
		for _, other := range p.Sources[:i] {
			if other.Table.Name == s.Table.Name && other.Table.Flink != s.Table.Flink {
				panic(syntax.Errorf(s.Syntax.Span, "a continuous query reads the topic %s through one table, but this one has two", s.Table.Name).
					Try("use the same table twice, with aliases"))
			}
		}
	}
}

// registerSinkKey returns the id of the keys' schema. It is 0 if they have none, and in a trial.
func (c *Completion) registerSinkKey(ctx context.Context) (int, error) {
	key := &c.plan.Output.Sink.Key
	if key.Format != flink.Avro {
		return 0, nil
	} else if c.subjects == nil {
		return 0, refuse("the format '%s' needs a schema registry, and the worker has none", flink.Avro)
	}
	text, err := key.AvroSchema()
	if err != nil || c.IsTrial {
		return 0, err
	}
	id, err := c.subjects.register(ctx, keySubject(c.plan.Output.Topic), sr.Schema{Schema: text})
	if err != nil && !isTemporary(err) {
		return 0, refuse("the keys of %s cannot be written: %v", c.plan.Output.Topic, err)
	}
	return id, err
}
