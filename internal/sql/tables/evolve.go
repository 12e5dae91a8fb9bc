package tables

// A record can lack a column that another version of its schema has. What the column then gets depends only on the record and on the
// table's history, and not on the records that a decoder has met. So all workers agree, also after a restart.
//
// This file has the history, and the rule of the first plan version: a column, but no field below it, gets the field that the record
// has under another name, or else its newest Avro default. The rules of later versions are in resolve.go and pasts.go.

import (
	"context"
	"fmt"
	"maps"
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
	ids []int // ascending
	// A sampled table has one of these, by its plan version. A thawed one has neither.
	layouts  map[int][]convert.Layout
	outlines map[int][]*convert.Outline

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
		return
	}
	if _, isKnown := h.layouts[c.id]; isKnown || c.registered == nil {
		return
	}
	if h.layouts == nil {
		h.layouts = map[int][]convert.Layout{}
	}
	h.layouts[c.id], _ = convert.Layouts(c.registered) // a decoder reports the error
	if h.layouts[c.id] != nil {
		h.ids = union(h.ids, []int{c.id})
	}
}

func union(a, b []int) []int {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// extend adds the schemas of a newer sample to those of a thawed table.
func (h *history) extend(newer history) {
	h.ids, h.layouts, h.outlines = union(h.ids, newer.ids), newer.layouts, newer.outlines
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

func (h *history) lineageOf(writer convert.Layout) *lineage {
	l := &lineage{own: map[string]bool{}, byWire: map[convert.Wire]string{}, links: map[string][]string{}, newest: map[string]convert.LayoutField{}}
	for _, f := range writer.Fields {
		l.own[f.Name], l.byWire[f.Wire] = true, f.Name
	}
	l.add(writer)
	for _, id := range h.ids {
		for _, other := range h.layouts[id] {
			if slices.ContainsFunc(other.Kin, func(name string) bool { return slices.Contains(writer.Kin, name) }) {
				l.add(other)
			}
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
func (h *history) guard(masks [][]string, isEnvelope bool) [][]string {
	h.ids = slices.DeleteFunc(slices.Clone(h.ids), func(id int) bool { return h.layouts[id] == nil && h.outlines[id] == nil })
	h.isGuarded = true
	if h.outlines != nil {
		return h.guardOutlines(masks)
	}
	all := slices.Clone(masks)
	for name, source := range h.renames {
		for _, mask := range masks {
			for i := 1; i < len(mask) && covers(mask[0], "value"); i++ {
				namesColumn := i == 1 || i == 2 && isEnvelope
				if !namesColumn || mask[i] == "*" || !covers(mask[i], source) {
					continue
				}
				renamed := slices.Concat(mask[:i], []string{name}, mask[i+1:])
				if !slices.ContainsFunc(all, func(other []string) bool { return slices.Equal(other, renamed) }) {
					all = append(all, renamed)
				}
			}
		}
	}
	return all
}

// renames yields each name under which a known schema's field can be read, with the name that it has there.
func (h *history) renames(yield func(name, source string) bool) {
	for _, id := range h.ids {
		for _, writer := range h.layouts[id] {
			l := h.lineageOf(writer)
			for _, name := range slices.Concat(slices.Sorted(maps.Keys(l.newest)), slices.Sorted(maps.Keys(l.links))) {
				if source := l.source(name); source != "" && source != name && !yield(name, source) {
					return
				}
			}
		}
	}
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
	if err := d.loadHistory(ctx); err != nil {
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

// loadHistory asks the registry for the schemas of which the table has only the ids.
func (d *Decoder) loadHistory(ctx context.Context) error {
	if d.history != nil {
		return nil
	}
	h := d.table.history
	h.layouts = map[int][]convert.Layout{}
	maps.Copy(h.layouts, d.table.history.layouts)
	for _, id := range h.ids {
		if h.layouts[id] != nil {
			continue
		}
		s, err := d.unpacker.registry.Schema(ctx, browse.ValuesOf(d.table.Name), id)
		if err != nil {
			return &RegistryError{err}
		} else if s != nil {
			h.layouts[id], _ = convert.Layouts(s) // only a record with that schema is at fault
		}
	}
	d.history = &h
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
	m, l := &mapping{}, d.history.lineageOf(layouts[writer])
	mayRename := !d.history.isGuarded || slices.Contains(d.history.ids, c.id)
	var sources []*node
	for _, column := range d.field.children {
		f := fill{column: column, source: l.source(column.name)}
		switch newest := l.newest[column.name]; {
		case f.source == column.name, f.source == "" && !newest.HasDefault:
			continue
		case f.source == "":
			f.constant, f.misfit = defaultText(newest)
		case mayRename && !d.table.refusesRenames:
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
