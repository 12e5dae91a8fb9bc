package tables

// A record can lack a column that another version of its schema has. What the column then gets depends only on the record and on the
// table's history, and not on the records that a decoder has met. So all workers agree, also after a restart.
//
// This file has the history, and the rule of the first plan version: a column, but no field below it, gets the field that the record
// has under another name, or else its newest Avro default. The rules of later versions are in resolve.go and pasts.go.

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// history has the Avro and Protobuf schemas that a table knows. A higher id counts as newer. Copies of a table share its maps and slices.
type history struct {
	ids      []int                      // ascending
	outlines map[int][]*convert.Outline // nil in a thawed table

	pasts pasts  // nil unless the rows were captured from a database
	marks []mark // only while the table is inferred

	// isGuarded means that masks were checked against these schemas only, so no other one may rename a field.
	isGuarded bool
	// isTangled means that the masks could not be checked, so none may.
	isTangled bool
}

// add takes the content of a sampled value.
func (h *history) add(c content) {
	if c.outline != nil {
		h.addOutline(c.id, c.outline)
	}
}

func union(a, b []int) []int {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// extend adds the schemas of a newer sample to those of a thawed table.
func (h *history) extend(newer history) {
	h.ids, h.outlines = union(h.ids, newer.ids), newer.outlines
	h.pasts = h.pasts.with(newer.pasts)
}

// idsText returns the value of idsOption.
func (h *history) idsText() string {
	texts := make([]string, len(h.ids))
	for i, id := range h.ids {
		texts[i] = strconv.Itoa(id)
	}
	return strings.Join(texts, " ")
}

func (h *history) setIDs(o syntax.Option) {
	for text := range strings.FieldsSeq(o.Value) {
		id, err := strconv.Atoi(text)
		if err != nil {
			panic(syntax.Errorf(o.Span, "invalid value for %s", value.QuoteText(o.Key)).Try("use numbers with spaces between them"))
		}
		h.ids = union(h.ids, []int{id})
	}
}

// declareIDs adds schemas that the sample has missed.
func (t *Table) declareIDs(o syntax.Option) {
	const mostIDs = 100
	if len(strings.Fields(o.Value)) > mostIDs {
		panic(syntax.Errorf(o.Span, "%s has more than %d ids", value.QuoteText(o.Key), mostIDs).Try("name only the newest schemas"))
	}
	t.history.setIDs(o)
}

// lineage relates the fields of a writer's record to those of its other versions.
type lineage struct {
	own    map[string]bool
	byWire map[convert.Wire]string        // the writer's fields
	links  map[string][]string            // between a name and its aliases, in both directions
	newest map[string]convert.LayoutField // of all versions
}

func lineageOf(writer convert.Layout, known []convert.Layout) *lineage {
	l := &lineage{own: map[string]bool{}, byWire: map[convert.Wire]string{}, links: map[string][]string{}, newest: map[string]convert.LayoutField{}}
	for _, f := range writer.Fields {
		l.own[f.Name], l.byWire[f.Wire] = true, f.Name
	}
	l.add(writer)
	for _, other := range known {
		if slices.ContainsFunc(other.Kin, func(name string) bool { return slices.Contains(writer.Kin, name) }) {
			l.add(other)
		}
	}
	return l
}

func (l *lineage) add(version convert.Layout) {
	for _, f := range version.Fields {
		l.newest[f.Name] = f
		for _, alias := range f.Aliases {
			l.links[f.Name] = append(l.links[f.Name], alias)
			l.links[alias] = append(l.links[alias], f.Name)
		}
	}
}

// source returns the name that the writer has for a field, or "".
func (l *lineage) source(name string) string {
	if wire := l.newest[name].Wire; wire.Number != 0 && !l.own[name] {
		return l.byWire[wire]
	}
	isTried := map[string]bool{}
	for names := []string{name}; len(names) > 0; names = names[1:] {
		if next := names[0]; l.own[next] {
			return next
		} else if !isTried[next] {
			names, isTried[next] = append(names, l.links[next]...), true
		}
	}
	return ""
}

// guard returns the masks together with those for the other names of their fields.
func (h *history) guard(masks [][]string) [][]string {
	h.ids = slices.DeleteFunc(slices.Clone(h.ids), func(id int) bool { return h.outlines[id] == nil })
	h.isGuarded = true
	if h.outlines != nil {
		return h.guardOutlines(masks)
	}
	return masks
}

// fill says what a column gets in the records of a schema that lacks it.
type fill struct {
	column   *node
	source   string // empty for a default
	constant []byte
	misfit   *Misfit
}

// mapping is how a decoder reads the records of one schema.
type mapping struct {
	fills  []fill
	wanted *node // Decoder.wanted, with the sources of the fills

	emit     emit         // writes the fields as the table has them; nil if the record does so itself
	captured *capturedRow // nil unless the rows come from a database
}

type writerKey struct {
	id   int
	name string // a Protobuf schema has several messages
}

// mappingOf returns nil for a value that has no registered schema with fields.
func (d *Decoder) mappingOf(ctx context.Context, c content) (*mapping, error) {
	if d.table.Version.Has(planversion.SchemaResolution) {
		return d.resolve(ctx, c)
	}
	return d.firstMappingOf(ctx, c)
}

// firstMappingOf is mappingOf for plan version 1.
func (d *Decoder) firstMappingOf(ctx context.Context, c content) (*mapping, error) {
	if c.registered == nil || c.schema == nil || d.field.children == nil {
		return nil, nil
	}
	row := c.schema
	if after := row.Field("after"); d.table.IsEnvelope && after >= 0 {
		row = row.Fields[after].Schema
	}
	key := writerKey{c.id, row.Name}
	if m, isKnown := d.mappings[key]; isKnown {
		return m, nil
	}
	if err := d.loadLayouts(ctx); err != nil {
		return nil, err
	}
	m, err := d.newMapping(c, row)
	if err != nil {
		return nil, err
	}
	if d.mappings == nil || len(d.mappings) >= maxConverters {
		d.mappings = map[writerKey]*mapping{}
	}
	d.mappings[key], d.evolution.hasNews = m, true
	return m, nil
}

// loadLayouts asks the registry for the schemas of which the table has the ids.
func (d *Decoder) loadLayouts(ctx context.Context) error {
	if d.layouts != nil {
		return nil
	}
	all := []convert.Layout{}
	for _, id := range d.table.history.ids {
		s, err := d.unpacker.registry.Schema(ctx, browse.ValuesOf(d.table.Name), id)
		if err != nil {
			return &RegistryError{err}
		} else if s != nil {
			layouts, _ := convert.Layouts(s) // only a record with that schema is at fault
			all = append(all, layouts...)
		}
	}
	d.layouts = all
	return nil
}

func (d *Decoder) newMapping(c content, row *connect.Schema) (*mapping, error) {
	layouts, err := convert.Layouts(c.registered)
	if err != nil {
		return nil, fmt.Errorf("has the schema %d, whose fields cannot be compared with those of other versions", c.id)
	}
	writer := slices.IndexFunc(layouts, func(l convert.Layout) bool { return l.Name == row.Name })
	if writer < 0 {
		return nil, nil
	}
	m, l := &mapping{}, lineageOf(layouts[writer], d.layouts)
	var sources []*node
	for _, column := range d.field.children {
		f := fill{column: column, source: l.source(column.name)}
		switch newest := l.newest[column.name]; {
		case f.source == column.name, f.source == "" && !newest.HasDefault:
			continue
		case f.source == "":
			f.constant, f.misfit = defaultText(newest)
		case !d.table.refusesRenames:
			sources = append(sources, &node{name: f.source, use: &Use{}})
		default:
			f.misfit = d.table.refusedRename(column.path, c.id)
		}
		m.fills = append(m.fills, f)
	}
	if d.wanted != nil {
		m.wanted = d.table.wanting(&node{children: append(sources, d.field.children...)})
	}
	return m, nil
}

func (t *Table) refusedRename(path []string, id int) *Misfit {
	problem := fmt.Sprintf("the column %s has another name in the schema %d", PathText(path), id)
	if t.refusesRenames {
		remedy := fmt.Sprintf("leave the column out, or remove the option '%s' as a user without masks", RenamesOption)
		return &Misfit{Problem: problem, Remedy: remedy}
	}
	return &Misfit{Problem: problem + ", which console.mask may hide", Remedy: "leave the column out, or run the query as a user without masks"}
}

func defaultText(f convert.LayoutField) ([]byte, *Misfit) {
	var w jsonWriter
	if w.write(f.Schema, f.Default, nil); f.Default == nil || w.err != nil {
		return nil, &Misfit{Problem: fmt.Sprintf("the record lacks the column %s, whose default cannot be read", value.QuoteName(f.Name)),
			Remedy: "leave the column out"}
	}
	return w.b, nil
}

// fillIn sets the columns that the schema of a row lacks.
func (d *Decoder) fillIn(object []byte, row []value.Value) error {
	for _, f := range d.mapping.fills {
		if f.misfit != nil {
			return f.misfit
		}
		json := f.constant
		if f.source != "" {
			json = jsonscan.Member(object, f.source)
		}
		if json == nil { // a oneof has another of its fields
			continue
		}
		if err := d.decodeMember(f.column, json, row); err != nil {
			return err
		}
	}
	if d.mapping.captured != nil {
		return d.fillFromPasts(d.mapping.captured, row)
	}
	return nil
}
