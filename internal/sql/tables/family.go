package tables

// A family says which fields of the versions of one record are the same field: in Avro those with the same name or an alias, and in
// Protobuf those with the same number. Where versions disagree about a name, the newest one that has it decides.

import (
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// revision is a type as one schema has it. Lists of revisions have the oldest first.
type revision struct {
	id int
	*convert.Outline
}

// fieldRevision is a field of a revision.
type fieldRevision struct {
	record revision
	*convert.OutlineField
}

func (f fieldRevision) typed() revision { return revision{f.record.id, f.Type} }

func (h *history) addOutline(id int, o *convert.Outline) {
	if o.Kind != convert.RecordKind || slices.ContainsFunc(h.outlines[id], o.IsKin) {
		return
	}
	if h.outlines == nil {
		h.outlines = map[int][]*convert.Outline{}
	}
	h.outlines[id], h.ids = append(h.outlines[id], o), union(h.ids, []int{id})
}

// sampledKin returns the sampled revisions of each type that the values have.
func (h *history) sampledKin() (all [][]revision) {
	for _, id := range h.ids {
		for _, o := range h.outlines[id] {
			i := slices.IndexFunc(all, func(kin []revision) bool {
				return slices.ContainsFunc(kin, func(r revision) bool { return r.IsKin(o) })
			})
			if i < 0 {
				i, all = len(all), append(all, nil)
			}
			all[i] = append(all[i], revision{id, o})
		}
	}
	return all
}

type family struct {
	known      []revision                  // records
	definers   map[string]*convert.Outline // the newest revision that has a name
	links      map[string][]string         // between a name and its aliases, in both directions
	renumbered map[[2]*convert.Outline]bool
}

// newFamily also takes the aliases of a writer, which may be nil.
func newFamily(known []revision, writer *convert.Outline) *family {
	f := &family{known: known, definers: map[string]*convert.Outline{}, links: map[string][]string{}, renumbered: map[[2]*convert.Outline]bool{}}
	for _, r := range known {
		for _, field := range r.Fields {
			f.definers[field.Name] = r.Outline
		}
		f.linkAliases(r.Outline)
	}
	if writer != nil {
		f.linkAliases(writer)
	}
	return f
}

func (f *family) linkAliases(o *convert.Outline) {
	for _, field := range o.Fields {
		for _, alias := range field.Aliases {
			f.link(field.Name, alias)
		}
	}
}

func (f *family) link(a, b string) {
	if a != b && !slices.Contains(f.links[a], b) {
		f.links[a], f.links[b] = append(f.links[a], b), append(f.links[b], a)
	}
}

// namesOf returns a name, and then those that are linked with it, the nearest first.
func (f *family) namesOf(name string) []string {
	names := []string{name}
	if f.links[name] == nil {
		return names
	}
	isListed := map[string]bool{name: true}
	for i := 0; i < len(names); i++ {
		for _, other := range f.links[names[i]] {
			if !isListed[other] {
				names, isListed[other] = append(names, other), true
			}
		}
	}
	return names
}

// source returns the field that a writer has for a name, or nil.
func (f *family) source(writer *convert.Outline, name string) *convert.OutlineField {
	definer := f.definers[name]
	if definer != nil && writer.Format == schema.Protobuf && !f.isRenumbered(writer, definer) {
		wanted := definer.Field(name)
		if found := writer.Numbered(wanted.Number); found != nil && (found.Name == name || found.Type.SharesEncoding(wanted.Type)) {
			return found
		}
		return nil
	}
	for _, other := range f.namesOf(name) {
		if found := writer.Field(other); found != nil && (definer == nil || !isTaken(definer, name, writer, other)) {
			return found
		}
	}
	return nil
}

// differsByNumber reports whether source goes by a name, where Protobuf's own rule would give another field of the writer, or none.
func (f *family) differsByNumber(writer *convert.Outline, name string) bool {
	definer := f.definers[name]
	if definer == nil || writer.Format != schema.Protobuf || !f.isRenumbered(writer, definer) {
		return false
	}
	return writer.Numbered(definer.Field(name).Number) != f.source(writer, name)
}

// isTaken reports whether a reader has another field than the named one for a field of the writer.
func isTaken(reader *convert.Outline, name string, writer *convert.Outline, written string) bool {
	if slices.Contains(reader.Field(name).Aliases, written) {
		return false
	}
	if heir := reader.Aliased(written); heir != nil && writer.Field(heir.Name) == nil {
		return true
	}
	return written != name && reader.Field(written) != nil
}

// isRenumbered reports whether two messages count their fields from 1 without a gap, and give one name two numbers. Converters number
// the fields anew when one is dropped, so only the names relate such messages.
func (f *family) isRenumbered(a, b *convert.Outline) bool {
	pair := [2]*convert.Outline{a, b}
	result, isKnown := f.renumbered[pair]
	if !isKnown {
		hasGap := func(o *convert.Outline) bool {
			return slices.ContainsFunc(o.Fields, func(field *convert.OutlineField) bool { return field.Number > len(o.Fields) })
		}
		hasMoved := func(field *convert.OutlineField) bool {
			other := b.Field(field.Name)
			return other != nil && other.Number != field.Number
		}
		result = !hasGap(a) && !hasGap(b) && slices.ContainsFunc(a.Fields, hasMoved)
		f.renumbered[pair] = result
	}
	return result
}

// revisionsOf returns the field for a name in each known revision that has one.
func (f *family) revisionsOf(name string) (all []fieldRevision) {
	for _, r := range f.known {
		if field := f.source(r.Outline, name); field != nil {
			all = append(all, fieldRevision{r, field})
		}
	}
	return all
}

func typesOf(fields []fieldRevision) []revision {
	types := make([]revision, len(fields))
	for i, f := range fields {
		types[i] = f.typed()
	}
	return types
}

// hasFields reports whether a type's values are rows. Debezium's decimals are records too.
func hasFields(o *convert.Outline) bool {
	return o.Kind == convert.RecordKind && logicalKind(o.Schema) == value.Null
}

func isCollection(o *convert.Outline) bool {
	return o.Kind == convert.ArrayKind || o.Kind == convert.MapKind
}

func recordsOf(all []revision) []revision {
	return slices.DeleteFunc(slices.Clone(all), func(r revision) bool { return !hasFields(r.Outline) })
}

// elementsOf returns the items of collections. A singular field of Protobuf is the item of a repeated one.
func elementsOf(all []revision) (items []revision) {
	for _, r := range all {
		if isCollection(r.Outline) {
			items = append(items, revision{r.id, r.Parts[0]})
		} else if r.Format == schema.Protobuf {
			items = append(items, r)
		}
	}
	return items
}

// readersOf replaces each union by the branch that reads a writer's type. For a branch of the writer, it leaves out all other types.
func readersOf(all []revision, writer *convert.Outline, isBranch bool) (readers []revision) {
	isSame := func(o *convert.Outline) bool { return o.Kind == writer.Kind && (o.Names == nil || o.IsKin(writer)) }
	for _, r := range all {
		branches := r.Parts
		if r.Kind != convert.UnionKind && !isBranch {
			readers = append(readers, r)
			continue
		} else if r.Kind != convert.UnionKind {
			branches = []*convert.Outline{r.Outline}
		}
		i := slices.IndexFunc(branches, isSame)
		if i < 0 {
			i = slices.IndexFunc(branches, writer.Promotes)
		}
		if i >= 0 {
			readers = append(readers, revision{r.id, branches[i]})
		}
	}
	return readers
}

// reconcile completes an inferred table from its history.
func (t *Table) reconcile() {
	if t.history.marks != nil {
		t.history.pasts = pastsOf(inOrder(t.history.marks))
		return
	}
	var families []*family
	for _, kin := range t.history.sampledKin() {
		families = append(families, newFamily(kin, nil))
	}
	for i, c := range t.Columns {
		owners := slices.DeleteFunc(slices.Clone(families), func(f *family) bool { return f.definers[c.Name] == nil })
		if c.isField() && !t.IsEnvelope && len(owners) == 1 {
			t.Columns[i].Type = promotedType(c.Type, typesOf(owners[0].revisionsOf(c.Name)))
		}
	}
}

// promotedType corrects a type that was inferred by name alone, for a field whose older revisions are read as the newest one.
func promotedType(inferred value.Type, all []revision) value.Type {
	if len(all) < 2 {
		return inferred
	}
	newest := all[len(all)-1]
	own := typeOfSchema(newest.Schema, 0)
	hasOtherKinds := slices.ContainsFunc(all, func(r revision) bool { return typeOfSchema(r.Schema, 0).Kind != own.Kind })
	isUnreadable := slices.ContainsFunc(all, func(r revision) bool { return r.Kind != newest.Kind && !r.Promotes(newest.Outline) })
	switch {
	case newest.Kind == convert.UnionKind:
		return own
	case newest.Kind == convert.ArrayKind && newest.Format == schema.Protobuf && hasOtherKinds && own.Item != nil:
		return value.Type{Kind: value.Array, Item: new(promotedType(*own.Item, elementsOf(all)))}
	case inferred.Item != nil:
		return value.Type{Kind: inferred.Kind, Item: new(promotedType(*inferred.Item, elementsOf(all)))}
	case inferred.Kind == value.Row:
		f := newFamily(recordsOf(all), nil)
		inferred.Fields = slices.Clone(inferred.Fields)
		for i, field := range inferred.Fields {
			inferred.Fields[i].Type = promotedType(field.Type, typesOf(f.revisionsOf(field.Name)))
		}
	case hasOtherKinds && !isUnreadable:
		return own
	}
	return inferred
}

// guardOutlines returns the masks together with those for all other names of their fields and of their parents. It takes any name
// that a field has had anywhere, so it may hide too much.
func (h *history) guardOutlines(masks [][]string) [][]string {
	const mostRevisions, mostMasks = 256, 10_000
	synonyms := map[string][]string{}
	var ofAvro []revision // together, because aliases can join their kin
	for _, kin := range h.sampledKin() {
		if h.isTangled = len(kin) > mostRevisions; h.isTangled {
			return masks
		} else if kin[0].Format == schema.Avro {
			ofAvro = append(ofAvro, kin...)
		} else {
			addSynonyms(synonyms, kin)
		}
	}
	addSynonyms(synonyms, ofAvro)
	all, isListed := slices.Clone(masks), map[string]bool{}
	for _, mask := range masks {
		isListed[pathKey(mask)] = true
	}
	names := slices.Sorted(maps.Keys(synonyms))
	for next := 0; next < len(all); next++ {
		if h.isTangled = len(all) > mostMasks; h.isTangled {
			return masks
		}
		for _, renamed := range renamedMasks(all[next], names, synonyms) {
			if !isListed[pathKey(renamed)] {
				all, isListed[pathKey(renamed)] = append(all, renamed), true
			}
		}
	}
	return all
}

// renamedMasks returns the masks that differ from one by a single synonym.
func renamedMasks(mask, names []string, synonyms map[string][]string) (all [][]string) {
	for i := 1; i < len(mask) && covers(mask[0], "value"); i++ {
		for _, name := range names {
			if mask[i] == "*" || !covers(mask[i], name) {
				continue
			}
			for _, other := range synonyms[name] {
				all = append(all, slices.Concat(mask[:i], []string{other}, mask[i+1:]))
			}
		}
	}
	return all
}

// addSynonyms links the names that the same field can have, at a place and below it.
func addSynonyms(synonyms map[string][]string, all []revision) {
	var records []revision
	for all = slices.Clone(all); len(all) > 0; all = all[1:] {
		if all[0].Kind == convert.RecordKind {
			records = append(records, all[0])
		}
		for _, part := range all[0].Parts {
			all = append(all, revision{all[0].id, part})
		}
	}
	f := newFamily(records, nil)
	f.linkNumbers()
	isVisited := map[string]bool{}
	for _, first := range slices.Sorted(maps.Keys(f.definers)) {
		if isVisited[first] {
			continue
		}
		var types []revision
		for _, name := range f.namesOf(first) {
			if isVisited[name] = true; f.links[name] != nil {
				synonyms[name] = append(synonyms[name], f.links[name]...)
			}
			for _, r := range records {
				if field := r.Field(name); field != nil {
					types = append(types, revision{r.id, field.Type})
				}
			}
		}
		addSynonyms(synonyms, types)
	}
}

// linkNumbers treats the names that source relates by their numbers like aliases.
func (f *family) linkNumbers() {
	for i, a := range f.known {
		for _, b := range f.known[:i] {
			if a.Format != schema.Protobuf || f.isRenumbered(a.Outline, b.Outline) {
				continue
			}
			for _, field := range a.Fields {
				if other := b.Numbered(field.Number); other != nil && other.Type.SharesEncoding(field.Type) {
					f.link(field.Name, other.Name)
				}
			}
		}
	}
}
