package tables

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// LackStartOption allows the current rows of a topic that has lost its start.
const LackStartOption = "allow-missing-start"

// RenamesOption says whether a column may be read from a field with another name. A continuous query of a user with masks must not,
// because its worker cannot tell which names are masked.
const RenamesOption = "follow-renames"

// maxColumns limits the columns of a table.
const maxColumns = 2000

// Declare overrides what a declaration names. At a mistake, it panics with a *syntax.Error.
func (t *Table) Declare(d *syntax.Declaration) {
	if len(d.Columns) > maxColumns {
		panic(syntax.Errorf(d.Span, "the declaration has more than %d columns", maxColumns).Try("declare only those that you use"))
	}
	options := t.setFormats(d.Options)
	for _, c := range d.Columns {
		t.declareColumn(c, d)
	}
	t.addTypeColumn()
	if d.Key != nil {
		t.IsKeyless = t.Read != CurrentRows
		t.PrimaryKey, t.Read, t.IsPolicyUnknown = nil, CurrentRows, false
	}
	for _, name := range d.Key {
		c := t.Find(name)
		if c == nil {
			panic(syntax.Errorf(name.Span, "%s has no column %s", t.Name, value.QuoteName(name.Text)).Try("declare it with its type"))
		}
		t.PrimaryKey = append(t.PrimaryKey, c.Name)
	}
	if slices.Equal(t.PrimaryKey, []string{KeyColumn}) {
		t.PrimaryKey, t.IsKeyless = nil, false
	}
	if d.Watermark != nil {
		t.Watermark = d.Watermark
	}
	for _, o := range options {
		t.setOption(o)
		t.IsReadDeclared = t.IsReadDeclared || o.Key == "read"
	}
	if t.Read == Changes && t.Column(OpColumn) == nil {
		t.Columns = append(t.Columns, Column{Name: OpColumn, Type: value.Of(value.String), IsExtra: true})
	}
	t.leaveFormatOpen(slices.ContainsFunc(d.Options, func(o syntax.Option) bool { return o.Key == "format" }))
}

// setFormats applies the options that say what a sample would have said, and returns the others.
func (t *Table) setFormats(all []syntax.Option) (others []syntax.Option) {
	for _, o := range all {
		switch {
		case o.Key == keyFormatOption:
			t.setNumberFormat(KeyColumn, o)
		case o.Key == valueFormatOption:
			t.setNumberFormat(ValueColumn, o)
		case o.Key == "format" && t.Version.Has(planversion.SteadyDeclarations):
			if t.setOption(o); !t.IsEnvelope && t.isTableByEvents {
				t.Read, t.isTableByEvents = Stream, false
			}
		default:
			others = append(others, o)
		}
	}
	return others
}

// Amend returns a declaration that also has what an earlier one of the topic has, unless it names that itself.
func Amend(earlier, later *syntax.Declaration) *syntax.Declaration {
	both := *later
	both.Columns = slices.Clone(later.Columns)
	names := make([]string, len(later.Columns))
	for i, c := range later.Columns {
		names[i] = c.Name.Text
	}
	var kept []syntax.Column
	for _, c := range earlier.Columns {
		if i := c.Name.Find(names); i >= 0 {
			both.Columns[i].Type = override(c.Type, both.Columns[i].Type)
		} else {
			kept = append(kept, c)
		}
	}
	both.Columns, both.Watermark = append(kept, both.Columns...), cmp.Or(later.Watermark, earlier.Watermark)
	options := slices.Clone(earlier.Options)
	if later.Key == nil {
		both.Key = earlier.Key
	} else { // a key says how to read the topic
		options = slices.DeleteFunc(options, func(o syntax.Option) bool { return o.Key == "read" })
	}
	both.Options = append(options, later.Options...)
	return &both
}

func (t *Table) declareColumn(declared syntax.Column, d *syntax.Declaration) {
	c := t.findDeclared(declared.Name, d)
	if c == nil {
		firstExtra := slices.IndexFunc(t.Columns, func(c Column) bool { return c.IsExtra })
		firstExtra = max(firstExtra, 0)
		t.Columns = slices.Insert(t.Columns, firstExtra, Column{Name: declared.Name.Text})
		c = &t.Columns[firstExtra]
	}
	isTyped := c.Name == KeyColumn || c.Name == ValueColumn
	isBinaryHeaders := c.Name == HeadersColumn && declared.Type.Kind == value.Map && declared.Type.Item.Kind == value.Bytes
	switch {
	case c.IsDeclared:
		panic(syntax.Errorf(declared.Name.Span, "the column %s is declared twice", value.QuoteName(c.Name)).Try("remove one"))
	case declared.Computed != nil && c.Type.Kind != value.Null:
		panic(syntax.Errorf(declared.Name.Span, "%s has a column %s already", t.Name, value.QuoteName(c.Name)).
			Try("give the computed column another name"))
	case c.IsExtra && !isTyped && !isBinaryHeaders && !c.Type.Equal(declared.Type):
		panic(syntax.Errorf(declared.Name.Span, "%s is always a %s", c.Name, c.Type).Try("use CAST, or a computed column"))
	}
	t.respell(c, declared)
	c.Type, c.Computed, c.IsDeclared = override(c.Type, declared.Type), declared.Computed, true
	t.checkNumberColumn(c, declared.Name.Span)
}

// override keeps the fields of a ROW that the declaration does not name.
func override(found, declared value.Type) value.Type {
	if found.Kind != value.Row || declared.Kind != value.Row {
		return declared
	}
	fields := slices.Clone(found.Fields)
	for _, f := range declared.Fields {
		if i := (syntax.Name{Text: f.Name}).Find(value.Names(fields)); i >= 0 {
			fields[i].Type = override(fields[i].Type, f.Type)
		} else {
			fields = append(fields, f)
		}
	}
	return value.Type{Kind: value.Row, Fields: fields}
}

func (t *Table) setOption(o syntax.Option) {
	switch o.Key {
	case "read":
		t.Read = Reading(Choose(o, string(Stream), string(CurrentRows), string(Changes), string(Inserts)))
		t.IsPolicyUnknown = false
		if t.Read == Stream && t.IsEnvelope {
			panic(syntax.Errorf(o.Span, "%s has change events, which are no plain stream", t.Name).Try("use 'changes' or 'inserts'"))
		}
	case "format":
		t.IsEnvelope = Choose(o, "json", "debezium") == "debezium"
		if t.IsEnvelope && t.Read == Stream {
			t.Read, t.isTableByEvents = CurrentRows, true
		}
	case RenamesOption:
		t.refusesRenames = Choose(o, "true", "false") == "false"
	case uniqueKeysOption:
		t.uniqueKeys = Choose(o, "true", "false")
	case idsOption:
		t.declareIDs(o)
	case LackStartOption:
		t.MayLackStart, _ = strconv.ParseBool(Choose(o, "true", "false")) // checked by Choose
	default:
		panic(syntax.Errorf(o.Span, "a table has no option %s", value.QuoteText(o.Key)).
			Try("the options are 'read', 'format', '%s', '%s', '%s' and '%s'", keyFormatOption, valueFormatOption, RenamesOption, LackStartOption))
	}
}

// Choose returns an option's value, and panics with a *syntax.Error if that is not allowed.
func Choose(o syntax.Option, allowed ...string) string {
	if !slices.Contains(allowed, o.Value) {
		list := ""
		for _, one := range allowed {
			list += ", " + value.QuoteText(one)
		}
		panic(syntax.Errorf(o.Span, "invalid value for %s", value.QuoteText(o.Key)).Try("use one of %s", list[2:]))
	}
	return o.Value
}
