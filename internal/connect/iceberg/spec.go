package iceberg

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/internal/connect/rows"
)

const firstPartitionID = 1000

// partitionSpec says how a table's rows are divided among partitions.
type partitionSpec struct {
	ID     int              `json:"spec-id"`
	Fields []partitionField `json:"fields"`
}

type partitionField struct {
	Name      string `json:"name"`
	Transform string `json:"transform"`
	Source    int    `json:"source-id"`
	ID        int    `json:"field-id"`
}

// partitionTerm is one item of Definition.PartitionBy.
type partitionTerm struct {
	column    string
	transform transform
}

// termPattern matches COLUMN, TRANSFORM(COLUMN) or TRANSFORM(COLUMN,N), and what separates it from the next.
var termPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^\s*(?:(\w+)\s*\(([^(),]+)(?:,\s*(\d+)\s*)?\)|([^(),\s][^(),]*))\s*(?:,|$)`)
})

// CheckPartitionBy checks the syntax of a list such as "country,day(_timestamp),bucket(id,16)". An empty one means no partitions.
func CheckPartitionBy(text string) error {
	_, err := parsePartitionBy(text)
	return err
}

func parsePartitionBy(text string) ([]partitionTerm, error) {
	invalid := fmt.Errorf("invalid partitioning %q: list columns, or year(COLUMN), month(COLUMN), day(COLUMN), hour(COLUMN), "+
		"bucket(COLUMN,N) or truncate(COLUMN,N)", text)
	var terms []partitionTerm
	for rest := strings.TrimSpace(text); rest != ""; {
		match := termPattern().FindStringSubmatch(rest)
		if match == nil {
			return nil, invalid
		}
		rest = rest[len(match[0]):]
		name, column := strings.TrimSuffix(strings.ToLower(match[1]), "s"), match[2]
		if match[1] == "" {
			name, column = "identity", match[4]
		} else if match[3] != "" {
			name += "[" + match[3] + "]"
		}
		parsed, ok := parseTransform(name)
		if !ok {
			return nil, invalid
		}
		term := partitionTerm{strings.TrimSpace(column), parsed}
		if slices.ContainsFunc(terms, term.repeats) {
			return nil, fmt.Errorf("invalid partitioning %q: it divides the column %q twice in the same way", text, term.column)
		}
		terms = append(terms, term)
	}
	return terms, nil
}

func (t partitionTerm) repeats(other partitionTerm) bool {
	alike := t.transform.name == other.transform.name || t.transform.isTime() && other.transform.isTime()
	return t.column == other.column && alike
}

// refuse returns the error for a column whose type the transform does not accept.
func (t partitionTerm) refuse(found rows.Type, schema *rows.Schema) error {
	err := fmt.Errorf("cannot partition by %s of %q, whose type is %s", t.transform.name, t.column, found)
	if isTopLevel := schema.Index(t.column) >= 0; isTopLevel && t.transform.isTime() && found.Kind == rows.String {
		return fmt.Errorf("%w; if it has times in ISO 8601 with an offset, set iceberg.tables.column-types=%s:timestamptz", err, t.column)
	}
	return err
}

func newPartitionSpec(partitionBy string, schema *rows.Schema) (partitionSpec, error) {
	spec := partitionSpec{Fields: []partitionField{}}
	terms, err := parsePartitionBy(partitionBy)
	if err != nil {
		return spec, err
	}
	columns := singleColumns(schema.Columns)
	for i, term := range terms {
		at := slices.IndexFunc(columns, func(c rows.Column) bool { return c.Name == term.column })
		if at < 0 {
			return spec, fmt.Errorf("cannot partition by %q: the records have no such field with a single value", term.column)
		}
		source := columns[at]
		if !term.transform.accepts(source.Type.Kind) {
			return spec, term.refuse(source.Type, schema)
		}
		name := source.Name
		if term.transform.name != "identity" {
			name += "_" + strings.Replace(term.transform.name, "truncate", "trunc", 1)
			for schema.Index(name) >= 0 {
				name += "_"
			}
		}
		spec.Fields = append(spec.Fields, partitionField{name, term.transform.String(), source.ID, firstPartitionID + i})
	}
	return spec, nil
}

func (t *Table) spec(id int) (partitionSpec, bool) {
	for _, spec := range t.metadata.specs {
		if spec.ID == id {
			return spec, true
		}
	}
	return partitionSpec{}, false
}

// WasPartitionedBy reports whether the table's partitioning, or an earlier one, is what a text for CheckPartitionBy describes.
func (t *Table) WasPartitionedBy(text string) bool {
	wanted, err := parsePartitionBy(text)
	return err == nil && slices.ContainsFunc(t.metadata.specs, func(spec partitionSpec) bool {
		terms := t.termsOf(spec)
		isMissing := func(term partitionTerm) bool { return !slices.Contains(terms, term) }
		return len(terms) == len(wanted) && !slices.ContainsFunc(wanted, isMissing)
	})
}

// PartitionBy describes the table's partitioning as a text for CheckPartitionBy.
func (t *Table) PartitionBy() string {
	spec, _ := t.spec(t.metadata.specID)
	var items []string
	for _, term := range t.termsOf(spec) {
		items = append(items, term.String())
	}
	return strings.Join(items, ",")
}

func (t *Table) termsOf(spec partitionSpec) (terms []partitionTerm) {
	columns := singleColumns(t.Schema.Columns)
	for _, f := range spec.Fields {
		at := slices.IndexFunc(columns, func(c rows.Column) bool { return c.ID == f.Source })
		if parsed, _ := parseTransform(f.Transform); at >= 0 && parsed.name != "void" {
			terms = append(terms, partitionTerm{columns[at].Name, parsed})
		}
	}
	return terms
}

func (t partitionTerm) String() string {
	switch {
	case t.transform.name == "identity":
		return t.column
	case t.transform.width > 0:
		return fmt.Sprintf("%s(%s,%d)", t.transform.name, t.column, t.transform.width)
	}
	return fmt.Sprintf("%s(%s)", t.transform.name, t.column)
}

// PartitionsByColumn reports whether a text for CheckPartitionBy names a column.
func PartitionsByColumn(text, column string) bool {
	terms, _ := parsePartitionBy(text)
	return slices.ContainsFunc(terms, func(t partitionTerm) bool { return t.column == column })
}

// checkPartitionNames refuses a new column with the name of a partition field, because Java's readers would refuse the table.
func (t *Table) checkPartitionNames(schema *rows.Schema) error {
	spec, _ := t.spec(t.metadata.specID)
	for _, f := range spec.Fields {
		if schema.Index(f.Name) >= 0 && t.Schema.Index(f.Name) < 0 {
			return fmt.Errorf("table %s cannot have a column %q, because its partitions have that name; "+
				"rename the field with the transformation ReplaceField", t.Name, f.Name)
		}
	}
	return nil
}

// boundField is a partition field with its types.
type boundField struct {
	partitionField
	transform      transform
	source, result rows.Type
}

// bind returns the fields of a partition spec.
func (t *Table) bind(specID int) ([]boundField, error) {
	spec, ok := t.spec(specID)
	if !ok {
		return nil, fmt.Errorf("table %s has no partition spec %d", t.Name, specID)
	}
	fields := make([]boundField, len(spec.Fields))
	for i, f := range spec.Fields {
		parsed, isKnown := parseTransform(f.Transform)
		source, hasSource := t.sourceType(f.Source)
		if !isKnown || !hasSource || !parsed.accepts(source.Kind) {
			return nil, fmt.Errorf("cannot compute the partition field %q of table %s, which is %s of column %d",
				f.Name, t.Name, f.Transform, f.Source)
		}
		fields[i] = boundField{f, parsed, source, parsed.result(source)}
	}
	return fields, nil
}

// sourceType returns the latest type of a column, which may have been dropped.
func (t *Table) sourceType(id int) (rows.Type, bool) {
	for _, s := range slices.Backward(append(slices.Clip(t.metadata.schemas), t.schema)) {
		if s == nil {
			continue
		}
		schema, _ := s.parsed() // it is empty after an error
		for _, c := range singleColumns(schema.Columns) {
			if c.ID == id {
				return c.Type, true
			}
		}
	}
	return rows.Type{}, false
}
