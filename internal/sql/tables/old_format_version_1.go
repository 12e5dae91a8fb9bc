package tables

// This is how plan version 1, from data format 8, reads a record that lacks a column. The column, but no field below it, gets the field
// that the record has under another name, or else its newest Avro default. Stored queries depend on that, so it never changes.

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/value"
)

type writerKey struct {
	id   int
	name string // a Protobuf schema has several messages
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

func defaultText(f convert.LayoutField) ([]byte, *Misfit) {
	var w jsonWriter
	if w.write(f.Schema, f.Default, nil); f.Default == nil || w.err != nil {
		return nil, &Misfit{Problem: fmt.Sprintf("the record lacks the column %s, whose default cannot be read", value.QuoteName(f.Name)),
			Remedy: "leave the column out"}
	}
	return w.b, nil
}

// lineage relates the fields of a writer's record to those of its other versions.
type lineage struct {
	own    map[string]bool
	byWire map[convert.Wire]string        // the writer's fields
	links  map[string][]string            // between a name and its aliases, in both directions
	newest map[string]convert.LayoutField // of all versions
}

func lineageOf(writer convert.Layout, known []convert.Layout) *lineage {
	l := &lineage{own: map[string]bool{}, byWire: map[convert.Wire]string{}, links: map[string][]string{},
		newest: map[string]convert.LayoutField{}}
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

// CompareVersions takes a record that a plan without the formats' rules has decoded into a row. It adds a Fault for each column that
// the newest version reads differently. That takes a second decoding, so callers pass only some records, and each that brings news.
func (d *Decoder) CompareVersions(ctx context.Context, r *Record, row []value.Value) {
	if d.table.Version.Has(planversion.SchemaResolution) || r.Value == nil || isPlain(r.Value) {
		return
	}
	e := &d.evolution
	if e.newest == nil {
		t := d.table.Copy()
		t.Version = planversion.Newest
		fields := slices.DeleteFunc(slices.Clone(d.uses), func(u Use) bool { return t.Column(u.Path[0]).IsExtra })
		e.newest, e.row = NewDecoder(t, fields, false, d.unpacker.registry.Schemas, d.reader.zone), make([]value.Value, len(row))
	}
	if event, err := e.newest.Decode(ctx, r, e.row); err != nil || event != Row {
		return
	}
	fault := func(column string) {
		text := fmt.Sprintf("the column %s of %s does not get the values that its schemas give it", column, d.table.Name)
		e.add(Finding{Fault, column, text})
	}
	for _, u := range e.newest.uses {
		own := value.AppendJSON(nil, row[u.Slot], u.Type, d.reader.zone)
		if !bytes.Equal(own, value.AppendJSON(nil, e.row[u.Slot], u.Type, d.reader.zone)) {
			fault(PathText(u.Path))
		}
		if u.IsOrdered && u.Type.Kind == value.String && isoInterval.MatchString(row[u.Slot].Text()) {
			d.note(Fault, u.Path, "the interval %s is text, and so is ordered by letters", PathText(u.Path))
		}
	}
	for _, f := range e.newest.Findings() {
		if f.Kind == Unsampled {
			fault(f.Column)
		} else if f.Kind == Dropped && !e.has(Fault, f.Column) {
			e.add(f)
		}
	}
}
