package flink

import (
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// metadataColumns has the extra column for each key of METADATA FROM.
var metadataColumns = map[string]string{
	"timestamp": "_timestamp", "partition": "_partition", "offset": "_offset", "headers": "_headers",
	"value.source.timestamp": "_commit_timestamp",
}

// source builds the declaration of a table that is read.
type source struct {
	*Table
	syntax.Declaration
	aliases []string
}

// Source returns the declaration that gives a topic the table's columns, in their order. The aliases are computed columns that only
// stand for a part of the record's key or value.
func (t *Table) Source() (d *syntax.Declaration, aliases []string) {
	s := &source{Table: t, Declaration: *t.Written}
	s.Declaration.Table.Text, s.Columns, s.Options = t.Topic, nil, nil
	switch {
	case t.HasChangeEvents():
		s.set("format", "debezium")
	case t.IsUpsert:
		s.set("format", "json")
	default:
		s.set("format", "json")
		s.set("read", "stream")
	}
	stored := 0
	for _, c := range t.Written.Columns {
		switch {
		case c.Metadata != nil:
			s.addMetadata(c)
		case c.Computed != nil:
			s.Columns = append(s.Columns, c)
		default:
			s.addField(stored)
			stored++
		}
	}
	s.declareKey()
	return &s.Declaration, s.aliases
}

func (s *source) set(key, text string) {
	s.Options = append(s.Options, syntax.Option{Span: s.Value.option.Span, Key: key, Value: text})
}

func path(at syntax.Span, names ...string) *syntax.Expr {
	e := &syntax.Expr{Span: at, Kind: syntax.Path}
	for _, name := range names {
		e.Names = append(e.Names, syntax.Name{Span: at, Text: name})
	}
	return e
}

func cast(e *syntax.Expr, to value.Type) *syntax.Expr {
	return &syntax.Expr{Span: e.Span, Kind: syntax.Cast, Name: "CAST", Type: to, Args: []*syntax.Expr{e}}
}

// declare gives an extra column a type.
func (s *source) declare(name string, t value.Type) {
	for _, c := range s.Columns {
		if c.Name.Text == name && c.Computed == nil {
			return
		}
	}
	s.Columns = append(s.Columns, syntax.Column{Name: syntax.Name{Span: s.Written.Table.Span, Text: name}, Type: t})
}

func (s *source) addMetadata(c syntax.Column) {
	at, key := c.Metadata.Span, c.Metadata.Key
	var e *syntax.Expr
	switch column := metadataColumns[key]; {
	case key == "topic":
		e = &syntax.Expr{Span: at, Kind: syntax.Literal, Value: value.NewString(s.Topic)}
	case column == "" || column == "_commit_timestamp" && !s.HasChangeEvents():
		panic(syntax.Errorf(at, "the metadata %s is not supported", value.QuoteText(key)).
			Try("Gregor has 'topic', 'partition', 'offset', 'timestamp' and 'headers', and 'value.source.timestamp' of change events"))
	case key == "headers":
		s.declare(column, c.Type)
		fallthrough
	default:
		e = path(at, column)
	}
	e = cast(e, c.Type)
	e.Spelling = c.Spelling
	s.Columns = append(s.Columns, syntax.Column{Name: c.Name, Computed: e})
}

func (s *source) addField(column int) {
	c := s.Fields[column]
	var e *syntax.Expr
	switch at := c.Name.Span; {
	case s.isOnlyInKey(column) && s.Table.Key.Format == Raw:
		e = path(at, "_key")
	case s.isOnlyInKey(column):
		e = path(at, "_key", s.Table.Key.nameOf(column))
	case s.Value.Format != Raw:
		s.Columns = append(s.Columns, syntax.Column{Name: c.Name, Type: c.Type})
		return
	case c.Type.Kind.IsNumber():
		s.set("value.format", numberFormat(s.Value.Fields[0]))
		e = path(at, "_value")
	default: // as text, _value would lose the quotes of a JSON string
		s.declare("_value", value.Of(value.Bytes))
		e = cast(path(at, "_value"), c.Type)
	}
	s.Columns, s.aliases = append(s.Columns, syntax.Column{Name: c.Name, Computed: e}), append(s.aliases, c.Name.Text)
}

func (p *Part) nameOf(column int) string {
	for _, f := range p.Fields {
		if f.Column == column {
			return f.Name
		}
	}
	return ""
}

// declareKey gives the records' keys their type. If only they have the columns of the primary key, they identify the rows themselves.
func (s *source) declareKey() {
	key := &s.Table.Key
	if s.IsUpsert && s.exceptKey {
		s.Declaration.Key = nil
	}
	switch {
	case key.Format == "" || !s.exceptKey && !s.IsUpsert:
	case key.Format != Raw:
		s.declare("_key", key.Type())
	case key.Fields[0].Type.Kind.IsNumber():
		s.set("key.format", numberFormat(key.Fields[0]))
	default:
		s.declare("_key", key.Fields[0].Type)
	}
}

// Type returns that of a row with the part's fields.
func (p *Part) Type() value.Type {
	t := value.Of(value.Row)
	for _, f := range p.Fields {
		t.Fields = append(t.Fields, f.Field)
	}
	return t
}
