package tables

// A topic can have several types of records: under the subjects of their names, as the messages of one Protobuf file, or as the branches of
// an Avro union. Their fields become the columns of one table. The first bytes of a value say which type it has.

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// TypeColumn is an extra column: the full name of a value's Avro record or Protobuf message, or the title of its JSON Schema.
const TypeColumn = "_record_type"

// addTypeColumn comes after the declared columns, so a declaration of that name always means a field.
func (t *Table) addTypeColumn() {
	isTaken := slices.ContainsFunc(t.Columns, func(c Column) bool { return strings.EqualFold(c.Name, TypeColumn) })
	if !isTaken && t.Version.Has(planversion.TypeColumn) {
		t.Columns = append(t.Columns, Column{Name: TypeColumn, Type: value.Of(value.String), IsExtra: true})
	}
}

// HidesTypes reports whether a mask covers the names of the types, which the console shows in the field @type.
func (t *Table) HidesTypes() bool {
	place := []string{"value", "@type"}
	return slices.ContainsFunc(t.masks, func(mask []string) bool { return len(mask) <= len(place) && overlap(mask, place) })
}

// SampledTypes lists the types of the sample if it has several, and otherwise returns "".
func (t *Table) SampledTypes() string {
	if t.IsEnvelope || t.SchemaFormat == "" || t.HidesTypes() {
		return ""
	}
	return t.notes[TypeColumn].types
}

// recordType belongs to one typeFinder.
type recordType struct {
	name    string   // empty if it has none
	aliases []string // its former names
	isInMix bool
}

// schemaTypes are those that the values of one schema can have.
type schemaTypes struct {
	only     *recordType
	branches []*recordType // of an Avro union
	file     protoreflect.FileDescriptor
	messages map[protoreflect.FullName]*recordType
}

func newSchemaTypes(s *schema.Schema) (_ *schemaTypes, err error) {
	all := &schemaTypes{}
	switch root := s.Avro(); {
	case s.Format() == schema.Protobuf:
		all.messages = map[protoreflect.FullName]*recordType{}
		all.file, err = s.Protobuf()
	case root == nil:
		all.only = &recordType{name: s.TypeName()}
	case root.Kind() == "union":
		for _, branch := range root.Types() {
			all.branches = append(all.branches, avroRecordType(branch))
		}
	default:
		all.only = avroRecordType(root)
	}
	return all, err
}

func avroRecordType(of *schema.AvroType) *recordType {
	t := &recordType{name: of.Name()}
	of.Property("aliases", &t.aliases)
	namespace := t.name[:strings.LastIndexByte(t.name, '.')+1]
	for i, alias := range t.aliases {
		if !strings.Contains(alias, ".") {
			t.aliases[i] = namespace + alias
		}
	}
	return t
}

// choose takes a value after its schema id. It returns nil if that is corrupt.
func (all *schemaTypes) choose(encoded []byte) *recordType {
	if all.only != nil {
		return all.only
	}
	if all.file == nil {
		r := schema.AvroReader{Rest: encoded}
		i, err := r.Index(len(all.branches))
		if err != nil {
			return nil
		}
		return all.branches[i]
	}
	m, _, err := schema.CutMessagePath(all.file, encoded)
	if err != nil {
		return nil
	}
	if all.messages[m.FullName()] == nil {
		all.messages[m.FullName()] = &recordType{name: string(m.FullName())}
	}
	return all.messages[m.FullName()]
}

// typeFinder has the types of the schemas that it has met, by their ids. It is not safe for concurrent use.
type typeFinder map[int]*schemaTypes

// find takes a value with a schema id. The error is a *RegistryError or a *Misfit.
func (f typeFinder) find(ctx context.Context, registry *browse.Decoder, topic string, data []byte) (*recordType, error) {
	id, encoded, _ := schema.CutID(data)
	if f[id] == nil {
		if registry.Schemas == nil {
			return nil, &Misfit{Problem: "the value has a schema id, but there is no schema registry"}
		}
		s, err := registry.Schema(ctx, browse.ValuesOf(topic), id)
		if err != nil {
			return nil, &RegistryError{err}
		} else if s == nil {
			return nil, &Misfit{Problem: "the value has a schema id that the registry does not know"}
		}
		all, err := newSchemaTypes(s)
		if err != nil {
			return nil, &Misfit{Problem: "the value has a schema that cannot be read"}
		}
		if len(f) >= maxConverters {
			clear(f)
		}
		f[id] = all
	}
	if t := f[id].choose(encoded); t != nil {
		return t, nil
	}
	return nil, &Misfit{Problem: "the value does not match its schema"}
}

// findType takes a value that begins with a zero. Unless the query has the column, it asks the registry for nothing new, and never fails.
func (d *Decoder) findType(ctx context.Context, data []byte) (err error) {
	isUsed := slices.ContainsFunc(d.extras, func(u Use) bool { return u.Path[0] == TypeColumn })
	mayMix := d.field.isUsed() && !d.table.IsEnvelope // the events of one table can have several names, as those of shards do
	if !isUsed && !mayMix || d.table.valueFormat != "" || browse.SchemaID(data) == 0 {
		return nil
	}
	if d.recordType, err = d.types.find(ctx, &d.unpacker.registry, d.table.Name, data); !isUsed {
		return nil
	}
	return err
}

func (t *recordType) value() value.Value {
	if t == nil || t.name == "" {
		return value.Value{}
	}
	return value.NewString(t.name)
}

// TypeMix collects the types of the records that a query takes from one source. The zero value is ready, and is safe for concurrent use.
type TypeMix struct {
	mu      sync.Mutex
	aliases map[string][]string // of each type
}

// Add takes the record that a decoder has just given a row for. A nil mix ignores it.
func (m *TypeMix) Add(d *Decoder) {
	if m != nil && d.recordType != nil {
		m.add(d.recordType)
	}
}

func (m *TypeMix) add(t *recordType) {
	const mostTypes = 100
	if t.isInMix || t.name == "" {
		return
	}
	t.isInMix = true
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.aliases == nil {
		m.aliases = map[string][]string{}
	}
	if known, isKnown := m.aliases[t.name]; isKnown || len(m.aliases) < mostTypes {
		m.aliases[t.name] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(known, t.aliases))))
	}
}

// Names lists the types if there are several, and otherwise returns "". A type that has been renamed with an alias counts once.
func (m *TypeMix) Names() string {
	const mostNames = 10
	if m == nil {
		return ""
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	all := slices.Sorted(maps.Keys(m.aliases))
	names := slices.DeleteFunc(slices.Clone(all), func(name string) bool {
		return slices.ContainsFunc(all, func(other string) bool { return other != name && slices.Contains(m.aliases[other], name) })
	})
	switch {
	case len(names) < 2:
		return ""
	case len(names) > mostNames:
		names = append(names[:mostNames], "…")
	}
	return strings.Join(names, ", ")
}

// MixText says that a query takes records of several types, which a TypeMix has named, for rows of one kind.
func (t *Table) MixText(names string) string {
	return "the query mixes the types " + names + " of " + t.Name
}

// MixNote is MixText with its remedy.
func (t *Table) MixNote(names string) string {
	return t.MixText(names) + "; to tell them apart, select the column " + TypeColumn + ", or use it in WHERE or GROUP BY"
}
