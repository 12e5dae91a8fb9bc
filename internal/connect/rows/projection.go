package rows

import (
	"fmt"
	"slices"

	"github.com/parquet-go/parquet-go"
)

// Projection converts rows to another version of their schema. It must not be used concurrently.
type Projection struct {
	leaves []projectedLeaf
	starts []int // where each column begins in the current row
	arena  arena
}

// projectedLeaf says how to fill a leaf column.
//
// A new field is null wherever its struct exists. Any other leaf of that struct shows where that is, so the new column
// copies its levels, apart from those that concern deeper fields.
type projectedLeaf struct {
	source int   // the leaf to read, or -1 for a single null
	levels []int // the new definition level for each old one; the last also stands for all higher ones
	to     *Type // nil for a new field
	lists  int   // values with a higher repetition level are left out
}

// NewProjection matches fields by their ids. It fails if a type has changed in a way that Iceberg does not allow.
func NewProjection(from, to *Schema) (*Projection, error) {
	p := &Projection{}
	return p, p.addFields(layoutOf(from), layoutOf(to), []int{0})
}

// addFields adds the leaves of to. The levels reach up to that of from.
func (p *Projection) addFields(from, to *node, levels []int) error {
	if to.repeats() {
		levels = append(slices.Clip(levels), to.present+1)
	}
	for _, field := range to.children {
		i := slices.IndexFunc(from.children, func(old *node) bool { return old.ID == field.ID })
		if i >= 0 {
			if err := p.add(from.children[i], field, levels); err != nil {
				return err
			}
			continue
		}
		if field.Required || to.repeats() {
			return fmt.Errorf("the rows lack the required field %q with id %d", field.Name, field.ID)
		}
		missing := projectedLeaf{source: from.first, levels: levels, lists: field.lists}
		if from.present == 0 {
			missing.source = -1
		}
		p.leaves = append(p.leaves, slices.Repeat([]projectedLeaf{missing}, field.count)...)
	}
	return nil
}

func (p *Projection) add(from, to *node, outer []int) error {
	if !promotes(from.Type, to.Type) {
		return fmt.Errorf("the field %q cannot change from %s to %s", to.Name, from.Type, to.Type)
	}
	levels := append(slices.Clone(outer[:from.present]), to.present)
	if to.Type.IsNested() {
		return p.addFields(from, to, levels)
	}
	p.leaves = append(p.leaves, projectedLeaf{source: from.first, levels: levels, to: &to.Type, lists: to.lists})
	return nil
}

// promotes reports whether stored values of one type can be read as the other.
func promotes(from, to Type) bool {
	switch from.Kind {
	case Int:
		return to.Kind == Int || to.Kind == Long
	case Float:
		return to.Kind == Float || to.Kind == Double
	case Timestamp, ZonedTimestamp: // not all writers mark the difference
		return to.Kind == Timestamp || to.Kind == ZonedTimestamp
	case Fixed:
		return to.Kind == Fixed && to.Length == from.Length || to.Kind == UUID && from.Length == 16
	}
	return from.Kind == to.Kind && from.Scale == to.Scale && from.Precision <= to.Precision
}

// Apply appends the converted row to buffer[:0], which must not overlap row. The result shares the bytes of row, and is
// valid until the next call.
func (p *Projection) Apply(buffer, row Row) Row {
	buffer, p.starts, p.arena = buffer[:0], p.starts[:0], p.arena[:0]
	for i := range row {
		if row[i].RepetitionLevel() == 0 {
			p.starts = append(p.starts, i)
		}
	}
	p.starts = append(p.starts, len(row))
	for column := range p.leaves {
		leaf := &p.leaves[column]
		if leaf.source < 0 {
			buffer = append(buffer, parquet.Value{}.Level(0, leaf.levels[0], column))
			continue
		}
		for _, old := range row[p.starts[leaf.source]:p.starts[leaf.source+1]] {
			if old.RepetitionLevel() > leaf.lists {
				continue
			}
			var v parquet.Value
			if leaf.to != nil && !old.IsNull() {
				v = p.promote(old, leaf.to)
			}
			definition := leaf.levels[min(old.DefinitionLevel(), len(leaf.levels)-1)]
			buffer = append(buffer, v.Level(old.RepetitionLevel(), definition, column))
		}
	}
	return buffer
}

func (p *Projection) promote(v parquet.Value, to *Type) parquet.Value {
	switch {
	case to.Kind == Long && v.Kind() == parquet.Int32:
		return parquet.Int64Value(int64(v.Int32()))
	case to.Kind == Double && v.Kind() == parquet.Float:
		return parquet.DoubleValue(float64(v.Float()))
	case to.Kind == Decimal:
		return p.arena.decimal(int128Of(v), to.Precision)
	case v.Kind() == parquet.Int32: // the library does not extend the sign of those from a dictionary
		return parquet.Int32Value(v.Int32())
	}
	return v
}

// narrow returns the leaves that the projection reads, and makes it expect rows of only those.
func (p *Projection) narrow() (sources []int) {
	for _, leaf := range p.leaves {
		if leaf.source >= 0 {
			sources = append(sources, leaf.source)
		}
	}
	slices.Sort(sources)
	sources = slices.Compact(sources)
	for i := range p.leaves {
		p.leaves[i].source = slices.Index(sources, p.leaves[i].source)
	}
	return sources
}
