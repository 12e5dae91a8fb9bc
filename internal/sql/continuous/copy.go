package continuous

// Writing a row from its columns loses whatever the sample did not show: rare fields, later schemas, the names of records. It also fails
// for a field that nobody asked about. So a bare SELECT * passes on the bytes of each value, and decodes only the columns of its other
// clauses. Of a change event, it passes on the row. Only an output with another schema needs the columns.

import (
	"context"
	"slices"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// selectsBareStar reports whether each result is a row of the only source, as its record has it.
func (p *Plan) selectsBareStar() bool {
	items, s := p.Syntax.Items, p.Sources[0]
	isBare := len(items) == 1 && s.HasStar && items[0].Except == nil
	keepsRows := len(p.From) == 1 && p.From[0] == s && p.Window == nil && p.Groups == nil && p.Operators == nil
	return p.Version.Has(planversion.FaithfulCopies) && isBare && keepsRows && s.Table.StarIsValue()
}

// PassesValues reports whether a Copier makes the results, from the bytes of the records' values. Otherwise, an Encoder does.
func (p *Plan) PassesValues() bool { return p.starSource != nil }

// CopiesRecords reports whether each result has the key and the value of a record.
func (p *Plan) CopiesRecords() bool {
	return p.PassesValues() && p.Output.KeepsKey && !p.starSource.Table.IsEnvelope
}

// passValues keeps the source from decoding the columns that only the star uses.
func (p *Plan) passValues() {
	s := p.Sources[0]
	needed := slices.Concat([]*expr.Expr{p.Where, s.Time}, s.PrimaryKey)
	for _, c := range p.Output.Key {
		needed = append(needed, c.Expr)
	}
	p.starSource = new(*s)
	*s = *s.Narrowed(needed)
	s.HasStar = false
	for i := range s.Uses {
		s.Uses[i].IsCopied = false
	}
}

// Copier makes the results of a plan that PassesValues. It is not safe for concurrent use.
type Copier struct {
	plan      *Plan
	source    *plan.Source // with all columns of the star
	unwrapper *tables.Unwrapper
	mirror    *mirror // nil if the output is plain JSON

	decoder *tables.Decoder
	env     expr.Env
	values  []value.Value
}

// NewCopier takes the format of the stored query.
func (p *Plan) NewCopier(format string, registry convert.Registry, schemas browse.Schemas) (_ *Copier, err error) {
	s, zone := p.starSource, p.Settings.Zone
	c := &Copier{plan: p, source: s, unwrapper: tables.NewUnwrapper(s.Table, schemas)}
	if format == AsInput {
		c.mirror, err = newMirror(registry, s.Table, p.Output.Topic)
		return c, err
	}
	c.decoder, c.env = tables.NewDecoder(s.Table, s.Uses, false, schemas, zone), expr.Env{Row: make([]value.Value, p.Slots), Zone: zone}
	return c, nil
}

// Append appends the result for data, which is the value of a record. If the registry does not answer, the error is a
// *connect.RetryError or a *tables.RegistryError.
func (c *Copier) Append(ctx context.Context, b, data []byte, of *tables.Record) ([]byte, error) {
	if c.source.Table.IsEnvelope { // a placeholder would replace the value that the output has
		if err := c.unwrapper.CheckWhole(ctx, data); err != nil {
			return nil, err
		}
	}
	if c.source.Table.HasTypes() && !c.plan.CopiesRecords() { // the header with the types does not fit the result
		text, err := c.unwrapper.TypedRow(of)
		return append(b, text...), err
	}
	if c.mirror != nil {
		return c.mirror.append(ctx, b, data)
	}
	return c.appendJSON(ctx, b, data)
}

// appendJSON writes plain JSON, whose readers have no schema to resolve. So a decoded row has its columns, with their defaults and newest
// names, and then the rest of its fields.
func (c *Copier) appendJSON(ctx context.Context, b, data []byte) ([]byte, error) {
	text, isDecoded, err := c.unwrapper.Row(ctx, data)
	if _, isRegistry := err.(*tables.RegistryError); isRegistry {
		return nil, err
	}
	isObject := len(text) > 0 && text[0] == '{' && jsonscan.Valid(text)
	if isObject && (!isDecoded || !c.source.Table.HasFields()) {
		return append(b, text...), nil
	}
	err = c.decodeColumns(ctx, data)
	if _, isMisfit := err.(*tables.Misfit); isMisfit && isObject {
		return append(b, text...), nil
	} else if err != nil {
		return nil, err
	}
	columns := value.Type{Kind: value.Row, Fields: c.plan.Columns}
	return tables.AppendWithRest(b, value.NewNested(value.Row, c.values), columns, text, c.env.Zone), nil
}

func (c *Copier) decodeColumns(ctx context.Context, data []byte) (err error) {
	c.env.NextRow()
	if _, err = c.decoder.Decode(ctx, &tables.Record{Value: data}, c.env.Row); err == nil {
		c.values, err = expr.EvalAll(c.values[:0], c.plan.Outputs, &c.env)
	}
	return err
}
