package rows

// A record can disagree with a table in three ways.
//
//   - It needs a new or a wider column. Map returns ErrEvolve, and the caller commits the result of Evolve.
//   - Its schema gives a field another type than the column has. All records of that schema would lack the value, so they
//     are bad records, and a person decides.
//   - A single value does not fit, such as a text among JSON numbers. This is a misfit: its top-level column is null, and
//     RestColumn holds the field as JSON. Queries would overlook it there, so Options.Strict makes it a bad record.
//
// No conversion relies on the check of the schema. Each looks at the value, and fails unless it is exact.

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// ErrEvolve means that the mapper has no schema yet, or that a record needs new or wider columns.
var ErrEvolve = errors.New("the record needs other columns")

// maxCached limits the record schemas that a cache holds.
const maxCached = 1000

// maxCounted limits the misfits' names, which records choose.
const maxCounted = 50

// Options configure a Mapper.
type Options struct {
	Types    map[string]Type // the types that the user has chosen, by the columns' paths, as in "after.price"
	Lazy     map[string]bool // those of Types that get a column only once a record has the field
	Frozen   bool            // the first schema never evolves
	Tolerant bool            // a field whose schema conflicts with its column is a misfit, not a bad record
	Strict   bool            // a value that does not fit its column makes a bad record, with a *Misfit
	Flat     bool            // new columns hold nested values as JSON text
	Topic    bool            // rows have TopicColumn
}

var ownColumns = []Column{
	{Name: TopicColumn, Type: Type{Kind: String}},
	{Name: PartitionColumn, Type: Type{Kind: Int}},
	{Name: OffsetColumn, Type: Type{Kind: Long}},
	{Name: TimestampColumn, Type: Type{Kind: ZonedTimestamp}},
	{Name: KeyColumn, Type: Type{Kind: String}},
	{Name: RestColumn, Type: Type{Kind: String}},
}

func isOwn(name string) bool {
	return strings.HasPrefix(name, "_") && (&Schema{ownColumns}).Index(name) >= 0
}

// complete adds the columns that every row has.
func (o *Options) complete(columns []Column) []Column {
	var wanted []Column
	for _, name := range slices.Sorted(maps.Keys(o.Types)) {
		if !o.Lazy[name] {
			wanted = append(wanted, Column{Name: name, Type: o.Types[name]})
		}
	}
	columns = slices.Clone(columns)
	for _, c := range append(wanted, ownColumns...) {
		if (c.Name != TopicColumn || o.Topic) && checkName(c.Name, columns) == nil && !isPathInto(c.Name, columns) {
			columns = append(columns, c)
		}
	}
	return columns
}

// Mapper converts records to rows. It must not be used concurrently.
type Mapper struct {
	shredder
	options Options // without the types that the schema overrules
	counts  map[string]int64

	wanted      map[string]Type // all chosen types
	overruled   map[string]Type
	textNumbers map[string]bool

	schema     *Schema
	slots      []slot
	byName     map[string]int
	incomplete bool
	plans      map[*connect.Schema]*plan
	inferred   map[*connect.Schema]*connect.Schema // see AsInferred

	misfits []member // of the current record
}

// slot is a top-level column, with the current record's field for it.
type slot struct {
	*node
	isOwn bool
	field member
}

// plan says what becomes of the records with one value schema.
type plan struct {
	err    error
	fields []connect.Field // as topFields returns them
	slots  []int           // for each field, or -1
}

// NewMapper returns a mapper without a schema.
func NewMapper(o Options) *Mapper {
	return &Mapper{options: o, wanted: o.Types, textNumbers: map[string]bool{}}
}

// Use sets the schema of the rows. It may be that of a table which another engine has made.
func (m *Mapper) Use(s *Schema) error {
	root := layoutOf(s)
	if err := cmp.Or(root.check(), checkOwnTypes(s)); err != nil {
		return err
	}
	m.schema, m.slots, m.byName = s, nil, map[string]int{}
	m.plans, m.places = map[*connect.Schema]*plan{}, map[structPair]*structPlan{}
	m.inferred = nil
	m.chooseTypes(root)
	m.incomplete = !m.options.Frozen && len(m.options.complete(s.Columns)) > len(s.Columns)
	for i, n := range root.children {
		n.setDepth(0)
		m.slots = append(m.slots, slot{node: n, isOwn: isOwn(n.Name)})
		m.byName[n.Name] = i
	}
	return nil
}

func checkOwnTypes(s *Schema) error {
	for _, own := range ownColumns {
		if i := s.Index(own.Name); i >= 0 && !promotes(own.Type, s.Columns[i].Type) {
			return fmt.Errorf("the column %s has the type %s, but needs %s", own.Name, s.Columns[i].Type, own.Type)
		}
	}
	return nil
}

// TakeMisfits returns how many values of each field have gone to RestColumn since the last call. Fields without a column
// count under RestColumn itself if there are too many, or if no column could have their name.
func (m *Mapper) TakeMisfits() map[string]int64 {
	counts := m.counts
	m.counts = nil
	return counts
}

// Map appends a record's row to buffer[:0]. The row shares the record's bytes, and is valid until the next call. An error
// other than ErrEvolve means that the record is bad.
func (m *Mapper) Map(buffer Row, r *connect.Record) (Row, error) {
	m.row, m.arena, m.misfits = buffer[:0], m.arena[:0], m.misfits[:0]
	if m.schema == nil || m.incomplete {
		return m.row, ErrEvolve
	}
	for i := range m.slots {
		m.slots[i].field.value = nil
	}
	if err := m.assign(r); err != nil {
		return m.row, err
	}
	for i := range m.slots {
		if err := m.fill(&m.slots[i], r); err != nil {
			return m.row[:0], err
		}
	}
	if len(m.misfits) > 0 {
		return m.row, m.keepMisfits()
	}
	return m.row, nil
}

// valueSchema returns the schema that determines a record's columns, or nil if its values do.
func valueSchema(r *connect.Record) *connect.Schema {
	switch v := r.Value.(type) {
	case nil:
		return nil
	case *connect.Struct:
		return v.Schema
	case map[string]any:
		if r.ValueSchema != nil && r.ValueSchema.Items == nil {
			return nil
		}
	}
	return r.ValueSchema
}

// assign puts each field of the record's value into its slot, or among the misfits.
func (m *Mapper) assign(r *connect.Record) error {
	if s := valueSchema(r); s != nil {
		return m.assignDescribed(s, r.Value)
	}
	for name, value := range plainFields(r.Value) {
		if err := m.assignPlain(name, value); err != nil {
			return err
		}
	}
	return nil
}

func (m *Mapper) assignPlain(name string, value any) error {
	i, ok := m.byName[name]
	if !ok {
		if value != nil && !m.options.Frozen && canInfer(name, m.schema.Columns) {
			return ErrEvolve
		}
		i = -1
	}
	m.assignTo(i, member{name: name, value: value})
	return nil
}

func (m *Mapper) assignDescribed(s *connect.Schema, value any) error {
	p := m.planFor(s)
	if p.err != nil {
		return p.err
	}
	values := []any{value}
	if hasFields(s) {
		fields, ok := value.(*connect.Struct)
		if !ok || len(fields.Values) != len(p.fields) {
			return mismatch(value)
		}
		values = fields.Values
	}
	for i, field := range p.fields {
		described := cmp.Or(field.Schema, anyJSON)
		if convert.IsUntyped(described) {
			described = nil
		}
		m.assignTo(p.slots[i], member{field.Name, described, values[i]})
	}
	return nil
}

func (m *Mapper) assignTo(slot int, field member) {
	switch {
	case field.value == nil:
	case slot < 0 || m.slots[slot].field.value != nil:
		m.misfits = append(m.misfits, field)
	default:
		m.slots[slot].field = field
	}
}

func (m *Mapper) planFor(s *connect.Schema) *plan {
	if p := m.plans[s]; p != nil {
		return p
	}
	trial := merger{Options: &m.options, textNumbers: m.textNumbers}
	_, changed, err := trial.merge(m.schema.Columns, s)
	if changed && !m.options.Frozen {
		err = ErrEvolve
	}
	p := &plan{err: err, fields: topFields(s)}
	for _, field := range p.fields {
		p.slots = append(p.slots, m.schema.Index(field.Name))
	}
	if len(m.plans) >= maxCached {
		clear(m.plans)
	}
	m.plans[s] = p
	return p
}

// fill appends the values of a top-level column.
func (m *Mapper) fill(s *slot, r *connect.Record) error {
	if s.isOwn {
		if v := m.ownValue(s, r); !v.IsNull() {
			m.row = append(m.row, v.Level(0, s.present, s.first))
			return nil
		}
	}
	before := len(m.row)
	if m.put(s.node, s.field.schema, s.field.value, 0) {
		return nil
	}
	m.row = m.row[:before]
	isFlattened := m.options.Flat && s.Type.Kind == String && isComposite(s.field.value)
	if described, value := branchOf(s.field.schema, s.field.value); value != nil && isFlattened {
		if v, ok := m.arena.cast(&s.Type, described, value); ok {
			m.row = append(m.row, v.Level(0, s.present, s.first))
			return nil
		}
	}
	if s.Required {
		return fmt.Errorf("the record has no value of type %s for the required column %q", s.Type, s.Name)
	}
	if m.options.Strict {
		return misfitOf(s.Column, s.field)
	}
	m.putNulls(s.node, 0, 0)
	m.misfits = append(m.misfits, s.field)
	return nil
}

func (m *Mapper) ownValue(s *slot, r *connect.Record) parquet.Value {
	switch {
	case s.Name == PartitionColumn && r.Partition != nil:
		if s.Type.Kind == Long {
			return parquet.Int64Value(int64(*r.Partition))
		}
		return parquet.Int32Value(*r.Partition)
	case s.Name == OffsetColumn && r.Offset != nil:
		return parquet.Int64Value(*r.Offset)
	case s.Name == TimestampColumn && IsTimestamp(r.Timestamp):
		if n, ok := microseconds(r.Timestamp); ok {
			return parquet.Int64Value(n)
		}
		m.misfits = append(m.misfits, member{name: s.Name, value: r.Timestamp})
	case s.Name == KeyColumn && r.Key != nil:
		start := len(m.arena)
		m.arena = appendKey(m.arena, r.KeySchema, r.Key)
		return parquet.ByteArrayValue(m.arena[start:])
	case s.Name == TopicColumn:
		return textValue(r.Topic)
	}
	return parquet.Value{}
}

// IsTimestamp reports whether a record's timestamp is real. Kafka has -1 for none. After the year 2262, the client's
// nanoseconds overflow, which leaves a fraction of a millisecond.
func IsTimestamp(t time.Time) bool {
	return !t.IsZero() && t.UnixMilli() != -1 && t.Nanosecond()%int(time.Millisecond) == 0
}

// keepMisfits replaces the null in RestColumn, and counts the misfits.
func (m *Mapper) keepMisfits() error {
	sortMembers(m.misfits)
	i, ok := m.byName[RestColumn]
	if !ok {
		return fmt.Errorf("the field %.300q fits no column; add one, or the string column %s for all such fields", m.misfits[0].name, RestColumn)
	}
	for at, misfit := range m.misfits {
		if binary, ok := misfit.value.([]byte); ok && debezium.Logical(misfit.schema) == "" { // it would pass for text
			m.misfits[at].value = binaryPrefix + base64.StdEncoding.EncodeToString(binary)
		}
	}
	rest := m.slots[i].node
	start := len(m.arena)
	m.arena = asStored.appendObject(m.arena, m.misfits)
	at := slices.IndexFunc(m.row, func(v parquet.Value) bool { return v.Column() == rest.first })
	m.row[at] = parquet.ByteArrayValue(m.arena[start:]).Level(0, rest.present, rest.first)
	if m.counts == nil {
		m.counts = map[string]int64{}
	}
	for _, misfit := range m.misfits {
		_, hasColumn := m.byName[misfit.name]
		isNew := !hasColumn && m.counts[misfit.name] == 0
		if isNew && (len(m.counts) >= maxCounted || checkName(misfit.name, nil) != nil) {
			misfit.name = RestColumn
		}
		m.counts[misfit.name]++
	}
	return nil
}
