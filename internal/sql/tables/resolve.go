package tables

// A consumer reads every record with one schema, by the rules of its format. A table has no single schema: it has the columns of all
// that it knows, under their old names too. So each field has a reader of its own, the newest known revision that has it.
//
// For each writer's schema, a resolver compiles these rules into functions that write a value as the JSON that the table expects. Most
// records need none. The rules hold only towards a newer reader. A continuous query also meets writers that are newer than all it
// knows, and a reader's default would then invent a value for a field that has been dropped or renamed. That is NULL, and is reported.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// maxResolved limits the text of a value, and that of a schema's defaults. A few bytes can stand for many records with long defaults.
const maxResolved = 32 << 20

var (
	errResolvedSize = errors.New("more than 32 MiB of text once it has its defaults")
	nullText        = []byte("null")
)

// emit writes a value that is not nil. A nil emit stands for jsonWriter.write.
type emit func(w *jsonWriter, v any)

func (e emit) write(w *jsonWriter, s *connect.Schema, v any, wanted *node) {
	switch {
	case len(w.b) > maxResolved:
		w.fail(errResolvedSize)
	case e == nil || v == nil:
		w.write(s, v, wanted)
	default:
		e(w, v)
	}
}

type resolutionKey struct {
	schema   *connect.Schema
	id       int
	isReread bool
}

// resolve is mappingOf for the plan versions that follow the formats' rules.
func (d *Decoder) resolve(ctx context.Context, c content) (*mapping, error) {
	if c.schema == nil || d.field.children == nil || c.outline == nil && !c.hasPayload && !d.table.IsEnvelope {
		return nil, nil
	}
	e, key := &d.evolution, resolutionKey{schema: c.schema, id: c.id}
	if c.unknown != nil && !d.table.IsEnvelope {
		newer, isBetter, err := d.reread(ctx, c)
		if err != nil {
			return nil, err
		} else if isBetter {
			c, key = newer, resolutionKey{newer.schema, newer.id, true}
		}
	}
	e.typed = c.typed
	if m, isKnown := e.mappings[key]; isKnown {
		return m, nil
	}
	m, err := d.newResolution(ctx, c, key.isReread)
	if err != nil {
		return nil, err
	}
	if e.mappings == nil || len(e.mappings) >= maxConverters {
		e.mappings = map[resolutionKey]*mapping{}
	}
	e.mappings[key] = m
	return m, nil
}

func (d *Decoder) newResolution(ctx context.Context, c content, isReread bool) (*mapping, error) {
	row, isCaptured := capturedRowOf(c, d.table.IsEnvelope)
	switch isEvent := debezium.IsEvent(c.typed); {
	case isEvent && !d.table.IsEnvelope, d.table.IsEnvelope && (!isCaptured || row.schema == c.schema):
		return nil, nil
	case isCaptured:
		return d.newCapturedMapping(ctx, c, row)
	case c.outline == nil || !hasFields(c.outline):
		return nil, nil
	}
	known, err := d.knownRevisions(ctx, c.outline)
	if err != nil {
		return nil, err
	}
	r := &resolver{Decoder: d, writer: revision{c.id, c.outline}, mayRename: d.table.mayRename(c)}
	root := spot{wanted: &d.field, of: value.Of(value.Row)}
	for _, column := range d.table.Columns {
		if column.isField() {
			root.of.Fields = append(root.of.Fields, value.Field{Name: column.Name, Type: column.Type})
		}
	}
	m := &mapping{wanted: d.wanted, emit: r.record(r.writer, known, root)}
	if r.needsVersions {
		if r.versions, err = d.recordsOfSubject(ctx); err != nil {
			return nil, err
		}
		r.hasVersions = true
		m.emit = r.record(r.writer, known, root)
	}
	if r.misfit != nil {
		m.emit = func(w *jsonWriter, _ any) { w.fail(r.misfit) }
	} else if s := c.schema; m.emit == nil && isReread {
		m.emit = func(w *jsonWriter, v any) { w.write(s, v, d.wanted) }
	} else if m.emit == nil {
		m.direct, m.projection = d.directFields(c.outline)
	}
	if m.emit != nil && m.wanted != nil {
		m.wanted = &node{} // nothing needs the value as it was written
	}
	return m, nil
}

// mayRename reports whether a column may be read from a field of some content that has another name.
func (t *Table) mayRename(c content) bool {
	h := &t.history
	wasChecked := !h.isTangled && c.outline != nil && slices.ContainsFunc(h.outlines[c.id], c.outline.IsKin)
	return !t.refusesRenames && (!h.isGuarded || wasChecked)
}

// knownRevisions returns those of a value's type. It asks the registry for the schemas of which the table has only the ids.
func (d *Decoder) knownRevisions(ctx context.Context, of *convert.Outline) (known []revision, _ error) {
	e, h, key := &d.evolution, &d.table.history, string(of.Format)+pathKey(of.Names)
	if known, isLoaded := e.revisions[key]; isLoaded {
		return known, nil
	}
	for _, id := range h.ids {
		outlines := h.outlines[id]
		if outlines == nil && !h.isGuarded {
			s, err := d.unpacker.registry.Schema(ctx, browse.ValuesOf(d.table.Name), id)
			if err != nil {
				return nil, &RegistryError{err}
			} else if s != nil && s.Format() == of.Format {
				outlines = []*convert.Outline{d.unpacker.reader(s).Outline(of.Names[0])}
			}
		}
		for _, o := range outlines {
			if o != nil && o.Kind == convert.RecordKind && o.IsKin(of) { // only a record with an unreadable schema is at fault
				known = append(known, revision{id, o})
			}
		}
	}
	if e.revisions == nil || len(e.revisions) >= maxConverters {
		e.revisions = map[string][]revision{}
	}
	e.revisions[key] = known
	return known, nil
}

// reread reads a Protobuf message with the newest known schema, and reports whether that has a field which the message's own lacks.
// A program with an old schema passes such fields on.
func (d *Decoder) reread(ctx context.Context, c content) (_ content, isBetter bool, _ error) {
	known, err := d.knownRevisions(ctx, c.outline)
	if err != nil || known == nil || !d.table.mayRename(c) {
		return c, false, err
	}
	newest := known[len(known)-1].id
	if newest <= c.id {
		return c, false, nil
	}
	s, err := d.unpacker.registry.Schema(ctx, browse.ValuesOf(d.table.Name), newest)
	if err != nil {
		return c, false, &RegistryError{err}
	} else if s == nil {
		return c, false, nil
	}
	read, err := d.unpacker.reader(s).ReadAs(c.outline.Names[0], c.encoded)
	isFound := func(number int) bool { return !slices.Contains(read.Unknown, number) }
	if err != nil || !slices.ContainsFunc(c.unknown, isFound) {
		return c, false, nil
	}
	return contentOf(read, s, newest, c.encoded), true, nil
}

// decodeResolved sets the columns from the value that resolve has got last.
func (d *Decoder) decodeResolved(row []value.Value) error {
	w := &d.evolution.writer
	*w = jsonWriter{b: w.b[:0]}
	d.mapping.emit(w, d.evolution.typed)
	err := w.err
	if err == nil {
		err = d.decodeMembers(&d.field, w.b, row)
	}
	if err != nil && !isExplained(err) {
		return &Misfit{Problem: "the value has " + err.Error()}
	}
	return err
}

// spot is a column, or a place below one.
type spot struct {
	path   []string
	of     value.Type
	wanted *node // nil if all below it is in use
	isItem bool  // it is within a collection
}

func (s spot) name() string { return s.path[len(s.path)-1] }

func (s spot) field(f value.Field) (_ spot, isUsed bool) {
	inner := spot{path: append(slices.Clip(s.path), f.Name), of: f.Type, isItem: s.isItem}
	if s.wanted == nil {
		return inner, true
	}
	n := s.wanted.child([]byte(f.Name))
	if n != nil && n.use == nil {
		inner.wanted = n
	}
	return inner, n != nil
}

func (s spot) item() spot {
	inner := spot{path: s.path, of: value.Of(value.JSON), isItem: true}
	if s.of.Item != nil {
		inner.of = *s.of.Item
	}
	return inner
}

// fields returns those that the JSON of a record must have. Without a ROW, they are those of its newest revision.
func (s spot) fields(writer revision, known []revision) (all []value.Field) {
	if s.of.Kind == value.Row {
		return s.of.Fields
	}
	if len(known) > 0 {
		writer = known[len(known)-1]
	}
	for _, f := range writer.Fields {
		all = append(all, value.Field{Name: f.Name, Type: value.Of(value.JSON)})
	}
	return all
}

// resolver compiles the emit for the records of one schema.
type resolver struct {
	*Decoder
	writer       revision // of the whole value
	mayRename    bool
	defaultBytes int
	misfit       *Misfit // the first reason why these records cannot be read

	// See renames.go.
	needsVersions, hasVersions bool
	versions                   []*convert.Outline
}

func (r *resolver) refuse(m *Misfit) {
	if r.misfit == nil {
		r.misfit = m
	}
}

func (r *resolver) compile(writer revision, known []revision, at spot, isBranch bool) emit {
	if writer.Kind == convert.UnionKind {
		return r.union(writer, known, at)
	}
	known = readersOf(known, writer.Outline, isBranch)
	switch {
	case hasFields(writer.Outline):
		return r.record(writer, recordsOf(known), at)
	case isCollection(writer.Outline):
		return r.collection(writer, known, at)
	}
	return r.single(writer, known, at)
}

func (r *resolver) union(writer revision, known []revision, at spot) emit {
	branches := make([]emit, len(writer.Parts))
	for i, part := range writer.Parts {
		branches[i] = r.compile(revision{writer.id, part}, known, at, true)
	}
	if !slices.ContainsFunc(branches, func(e emit) bool { return e != nil }) {
		return nil
	}
	return func(w *jsonWriter, v any) {
		values := v.(*connect.Struct).Values
		i := max(slices.IndexFunc(values, func(v any) bool { return v != nil }), 0)
		branches[i].write(w, writer.Parts[i].Schema, values[i], at.wanted)
	}
}

func (r *resolver) collection(writer revision, known []revision, at spot) emit {
	item := r.compile(revision{writer.id, writer.Parts[0]}, elementsOf(known), at.item(), false)
	if item == nil {
		return nil
	}
	return func(w *jsonWriter, v any) {
		if list, isList := v.([]any); isList {
			w.b = append(w.b, '[')
			for _, element := range list {
				w.separate()
				item.write(w, writer.Parts[0].Schema, element, nil)
			}
			w.b = append(w.b, ']')
			return
		}
		entries, _ := v.(map[string]any)
		if other, hasOtherKeys := v.(map[any]any); hasOtherKeys {
			var err error
			entries, err = convert.TextKeys(other)
			w.fail(err)
		}
		w.b = append(w.b, '{')
		for _, key := range slices.Sorted(maps.Keys(entries)) {
			w.name(key)
			item.write(w, writer.Parts[0].Schema, entries[key], nil)
		}
		w.b = append(w.b, '}')
	}
}

// single resolves a value without parts.
func (r *resolver) single(writer revision, known []revision, at spot) emit {
	reader := r.readerOf(writer, known, at)
	if reader == nil {
		return nil
	}
	promote := writer.Promotion(reader)
	if promote == nil {
		return nil
	}
	notText := r.table.misfit(at.path, value.Of(value.String), jsonscan.ErrUnicode)
	if !at.isItem {
		notText.Remedy = "declare it as bytes: " + fmt.Sprintf(r.table.Retype(at.path), "BYTES")
	}
	return func(w *jsonWriter, v any) {
		v = promote(v)
		if text, isText := v.(string); isText && !utf8.ValidString(text) {
			w.fail(notText)
		}
		w.write(reader.Schema, v, nil)
	}
}

// readerOf returns the type as which a single value is read, or nil. A column's type can be older than the newest known revision.
func (r *resolver) readerOf(writer revision, known []revision, at spot) *convert.Outline {
	if len(known) == 0 {
		return nil
	}
	suits := func(o *convert.Outline) bool { return typeOfSchema(o.Schema, 0).Kind == at.of.Kind }
	for _, other := range known {
		if writer.IsText() && other.IsText() && other.Kind != writer.Kind && suits(other.Outline) {
			return other.Outline
		}
	}
	switch newest := known[len(known)-1]; {
	case at.of.Kind == value.JSON && writer.IsText():
		return newest.Outline
	case newest.id > writer.id && (suits(newest.Outline) || !suits(writer.Outline)):
		isMatched := func(u Use) bool { return u.IsMatched && slices.Equal(u.Path, at.path) }
		if slices.ContainsFunc(r.uses, isMatched) && writer.RenamesSymbol(newest.Outline) {
			r.note(Renamed, at.path, "older records of %s have a symbol that has been renamed in the column %s; they get its new name, "+
				"so a condition must use that", r.table.Name, PathText(at.path))
		}
		return newest.Outline
	case newest.id < writer.id && writer.RenamesSymbol(newest.Outline):
		r.note(Renamed, at.path, "a newer schema of %s has renamed a symbol of the column %s, which keeps its earlier name; "+
			"for the new name, write that in the conditions of the query, and replace it", r.table.Name, PathText(at.path))
		return newest.Outline
	}
	return nil
}

// resolvedField is a member of a record's JSON.
type resolvedField struct {
	name   string
	source *convert.OutlineField // nil if the writer lacks it
	emit   emit
	wanted *node
	absent []byte // for a field that the writer lacks or has not set; without it and a source, there is no member
}

func (r *resolver) record(writer revision, known []revision, at spot) emit {
	f := newFamily(known, writer.Outline)
	r.linkVersions(f, writer, at)
	var fields []resolvedField
	isPlain, isRead := true, map[string]bool{}
	for _, column := range at.fields(writer, known) {
		source := f.source(writer.Outline, column.Name)
		if isRead[column.Name] = true; source != nil {
			isRead[source.Name] = true
		}
		inner, isUsed := at.field(column)
		if !isUsed {
			isPlain = isPlain && (r.known == nil || source == writer.Field(column.Name)) // its new name must not pass for an unknown field
			continue
		}
		if !r.table.IsEnvelope && f.differsByNumber(writer.Outline, column.Name) {
			r.note(Renamed, inner.path, "the schemas of %s give one name several field numbers, so the column %s is matched by name, "+
				"as suits a converter; consumers that match by number get other values", r.table.Name, PathText(inner.path))
		}
		field := resolvedField{name: column.Name, source: source, wanted: inner.wanted}
		if source == nil {
			field.absent = r.lacking(writer, f, inner)
		} else {
			field.emit, field.absent = r.present(fieldRevision{writer, source}, f, inner)
		}
		isPlain = isPlain && source == writer.Field(column.Name) && field.emit == nil && field.absent == nil
		if source != nil || field.absent != nil {
			fields = append(fields, field)
		}
	}
	if isPlain {
		return nil
	}
	wantsAll := at.wanted == nil || at.path == nil && r.known != nil
	for _, other := range writer.Fields {
		if isWanted := wantsAll || at.wanted.child([]byte(other.Name)) != nil; isWanted && !isRead[other.Name] {
			fields = append(fields, resolvedField{name: other.Name, source: other})
		}
	}
	return func(w *jsonWriter, v any) { writeResolved(w, fields, v.(*connect.Struct)) }
}

func writeResolved(w *jsonWriter, fields []resolvedField, s *connect.Struct) {
	w.b = append(w.b, '{')
	for i := range fields {
		f := &fields[i]
		var v any
		if w.name(f.name); f.source != nil {
			v = f.source.In(s)
		}
		if v == nil && f.absent != nil {
			w.b = append(w.b, f.absent...)
		} else {
			f.emit.write(w, f.source.Type.Schema, v, f.wanted)
		}
	}
	w.b = append(w.b, '}')
}

// present resolves a field that the writer has. It also returns the text for a Protobuf field that is not set, or nil.
func (r *resolver) present(source fieldRevision, f *family, at spot) (_ emit, unset []byte) {
	if source.Name != at.name() && !r.mayRename {
		r.refuse(r.table.refusedRename(at.path, r.writer.id))
	}
	revisions, reader := f.revisionsOf(at.name()), source
	if len(revisions) == 0 {
		r.noteUnsampled(source, f, at)
	} else if newest := revisions[len(revisions)-1]; newest.record.id > source.record.id {
		reader = newest
	}
	known := typesOf(revisions)
	if source.CanBeUnset && reader.Default != nil {
		unset = r.defaultOf(reader, known, at)
	}
	isRepeated := func(r revision) bool { return r.Kind == convert.ArrayKind }
	isSingular := source.Type.Format == schema.Protobuf && !isCollection(source.Type)
	if !isSingular || at.of.Kind != value.Array && !isRepeated(reader.typed()) || !slices.ContainsFunc(known, isRepeated) {
		return r.compile(source.typed(), known, at, false), unset
	}
	item := r.compile(source.typed(), elementsOf(known), at.item(), false)
	return func(w *jsonWriter, v any) {
		if w.b = append(w.b, '['); !source.IsUnwritten(v) {
			item.write(w, source.Type.Schema, v, nil)
		}
		w.b = append(w.b, ']')
	}, unset
}

// lacking returns the text for a field that the writer lacks. It returns nil if no revision has it either.
func (r *resolver) lacking(writer revision, f *family, at spot) []byte {
	revisions := f.revisionsOf(at.name())
	if len(revisions) == 0 {
		if id, wasMet := r.evolution.met[r.metKey(at)]; !wasMet || id >= int64(writer.id) {
			return nil
		}
	} else if newest := revisions[len(revisions)-1]; newest.record.id > writer.id {
		r.noteLikelyRename(writer, newest, f, at)
		return r.defaultOf(newest, typesOf(revisions), at)
	}
	if r.needsVersions && !r.hasVersions {
		return nullText // the resolver runs again
	}
	r.note(Dropped, at.path, "a newer schema of %s has dropped the column %s, so it is NULL in the records with that schema; "+
		"leave it out, or use its new name if it has one", r.table.Name, PathText(at.path))
	return nullText
}

// defaultOf returns the text of a field's default, which is resolved like any value of its revision.
func (r *resolver) defaultOf(f fieldRevision, known []revision, at spot) []byte {
	if f.Default == nil || r.misfit != nil {
		return nullText
	}
	var w jsonWriter
	v, err := f.Default()
	if err == nil {
		r.compile(f.typed(), known, at, false).write(&w, f.Type.Schema, v, at.wanted)
	}
	if r.defaultBytes += len(w.b); err != nil || w.err != nil || r.defaultBytes > maxResolved {
		r.refuse(&Misfit{Problem: fmt.Sprintf("the record lacks the column %s, whose default cannot be read", PathText(at.path)),
			Remedy: "leave the column out"})
		return nullText
	}
	return w.b
}

func (r *resolver) metKey(at spot) string { return r.writer.Names[0] + " " + pathKey(at.path) }

// noteUnsampled takes a declared field that no known revision has.
func (r *resolver) noteUnsampled(source fieldRevision, f *family, at spot) {
	r.evolution.meet(r.metKey(at), int64(source.record.id))
	if source.Default != nil && len(f.known) > 0 && f.known[0].id < source.record.id {
		r.note(Unsampled, at.path, "the column %s is NULL in older records of %s, because its default is in a schema that the sample "+
			"lacks; declare that: CREATE TEMPORARY TABLE %s WITH ('%s' = '%d');",
			PathText(at.path), r.table.Name, QuoteTopic(r.table.Name), idsOption, r.writer.id)
	}
}

// noteLikelyRename reports an Avro field that has taken the position and the default of one that is gone. Consumers get the default
// too, but the old records have other values. Defaults such as 0 are too common to mean anything.
func (r *resolver) noteLikelyRename(writer revision, added fieldRevision, f *family, at spot) {
	i := slices.Index(added.record.Fields, added.OutlineField)
	if writer.Format != schema.Avro || added.Default == nil || i >= len(writer.Fields) {
		return
	}
	former := writer.Fields[i]
	if former.Default == nil || f.source(added.record.Outline, former.Name) != nil {
		return
	}
	text := func(field *convert.OutlineField) string {
		var w jsonWriter
		v, _ := field.Default() // defaultOf reports the error
		w.write(field.Type.Schema, v, nil)
		return string(w.b)
	}
	if own := text(added.OutlineField); own == text(former) && !slices.Contains([]string{"null", "false", "0", `""`, "[]", "{}"}, own) {
		r.note(Renamed, at.path, "older records of %s have the default in the column %s, which may be %s under a new name; "+
			"if so, give the field that alias in the producer's schema", r.table.Name, PathText(at.path), value.QuoteName(former.Name))
	}
}
