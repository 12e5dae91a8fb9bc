package rows

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// maxInferred limits the columns that records without a schema add.
const maxInferred = 200

// jsonNumber is the type for numbers without a schema. Iceberg cannot turn an integer column into one with fractions,
// and a double would change ids and sums. This one holds all 64-bit integers, and all doubles from 0.01 to 10^20.
var jsonNumber = Type{Kind: Decimal, Precision: MaxPrecision, Scale: 18}

// Survey finds the columns that records need. Its memory does not grow with their number.
type Survey struct {
	options *Options
	frozen  *Schema
	columns []Column
	merged  map[*connect.Schema]bool
	tallies map[string]*tally // for the columns whose type depends on the values
	known   map[string]bool   // the names of columns
}

// tally counts the values of a field without a schema.
type tally struct {
	kinds             [Struct]int64 // numbers count as Decimal
	decimals, doubles int64         // the numbers that each type holds
}

// Survey returns a survey that starts with the schema in use.
func (m *Mapper) Survey() *Survey {
	s := &Survey{options: &m.options, merged: map[*connect.Schema]bool{}, tallies: map[string]*tally{}, known: map[string]bool{}}
	if m.schema != nil {
		s.setColumns(slices.Clone(m.schema.Columns))
	}
	if m.options.Frozen {
		s.frozen = m.schema
	}
	return s
}

// Evolve returns the schema in use with the changes that the records need. New columns are optional, and have no ids.
// Records whose schemas conflict with it change nothing.
func (m *Mapper) Evolve(records []*connect.Record) *Schema {
	s := m.Survey()
	for _, r := range records {
		s.Add(r)
	}
	return s.Schema()
}

func (s *Survey) setColumns(columns []Column) {
	s.columns = columns
	for _, c := range columns {
		s.known[c.Name] = true
	}
}

// Add includes a record.
func (s *Survey) Add(r *connect.Record) {
	if described := valueSchema(r); described != nil {
		s.addSchema(described)
		return
	}
	var unknown []member
	for name, value := range plainFields(r.Value) {
		if t := s.tallies[name]; t != nil {
			t.add(value)
		} else if value != nil && !s.known[name] {
			unknown = append(unknown, member{name: name, value: value})
		}
	}
	sortMembers(unknown)
	for _, m := range unknown {
		s.addValue(m.name, m.value)
	}
}

func (s *Survey) addSchema(described *connect.Schema) {
	if s.merged[described] {
		return
	}
	if len(s.merged) >= maxCached {
		clear(s.merged)
	}
	s.merged[described] = true
	s.chooseTypes()
	for _, field := range topFields(described) {
		delete(s.tallies, field.Name) // the merge relies on the column's type
	}
	m := merger{Options: s.options}
	columns, _, _ := m.merge(s.columns, described) // Map reports the error
	s.setColumns(columns)
}

func (s *Survey) addValue(name string, value any) {
	if !s.known[name] && canInfer(name, s.columns) {
		chosen, isChosen := s.options.Types[name]
		s.columns = append(s.columns, Column{Name: name, Type: chosen})
		s.known[name] = true
		if !isChosen {
			s.tallies[name] = new(tally)
		}
	}
	if t := s.tallies[name]; t != nil {
		t.add(value)
	}
}

// canInfer reports whether a field without a schema gets a new column.
func canInfer(name string, columns []Column) bool {
	count := 0
	for i := range columns {
		if !isOwn(columns[i].Name) {
			count++
		}
	}
	return count < maxInferred && checkName(name, columns) == nil && !isPathInto(name, columns)
}

func (t *tally) add(value any) {
	switch value.(type) {
	case nil:
	case bool:
		t.kinds[Boolean]++
	case []byte:
		t.kinds[Binary]++
	case time.Time:
		t.kinds[ZonedTimestamp]++
	case int8, int16, int32, int64, float32, float64, connect.Decimal, json.Number:
		t.kinds[Decimal]++
		if _, ok := exactDecimal(value, jsonNumber.Precision, jsonNumber.Scale); ok {
			t.decimals++
		}
		if _, ok := exactFloat(value, 64); ok {
			t.doubles++
		}
	default:
		t.kinds[String]++
	}
}

// best returns the type that holds most of the values.
func (t *tally) best() Type {
	kind := Kind(slices.Index(t.kinds[:], slices.Max(t.kinds[:])))
	switch {
	case kind != Decimal:
		return Type{Kind: kind}
	case t.doubles > t.decimals:
		return Type{Kind: Double}
	}
	return jsonNumber
}

func (s *Survey) chooseTypes() {
	for i, c := range s.columns {
		if t := s.tallies[c.Name]; t != nil {
			s.columns[i].Type = t.best()
		}
	}
}

// Has reports whether a record so far has given the field a column.
func (s *Survey) Has(field string) bool { return hasPath(s.columns, field) }

// NamesFrom returns the names of the columns so far, without the first n.
func (s *Survey) NamesFrom(n int) (names []string) {
	for _, c := range s.columns[n:] {
		names = append(names, c.Name)
	}
	return names
}

// Schema returns the result, as Mapper.Evolve describes it.
func (s *Survey) Schema() *Schema {
	if s.frozen != nil {
		return s.frozen
	}
	s.chooseTypes()
	return &Schema{Columns: s.options.complete(s.columns)}
}
