package debezium

import (
	"context"
	"maps"
	"reflect"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

// A topic keeps the records from before a migration, and a registry demands that each new schema can read them. So a field follows
// not only its column's definition of today, but also what the source has seen of its past:
//
//   - A field that has been optional stays so.
//   - A column that was added to existing rows has filled them with a value. Frameworks drop that default at once. The field keeps it.
//   - An optional field must not get such a default, because converters would write it for each NULL. It has the value in a
//     parameter, which the JDBC sink and the verification read.
//
// The fields of the key have no past, because another schema would move a row's records to another partition.

// Past is what a source remembers about a column.
type Past struct {
	Optional bool `json:"optional,omitempty"`
	// Filling is the database's text for the value in the rows that are older than the column. It is nil for NULL, or if it is not known.
	Filling *[]byte `json:"filling,omitempty"`
}

// fillingParameter holds the filling of an optional field, as JsonConverter writes it.
const fillingParameter = "gregor.filling"

// CanFill reports whether a schema can carry a filling. That of a struct cannot, because fields share its one definition in Avro.
func CanFill(s *connect.Schema) bool {
	return s.Type != connect.TypeStruct && (s.Items == nil || CanFill(s.Items))
}

// Apply adapts the schema of a column, which must be its own. It returns the filling for Definition.Fillings.
func (p Past) Apply(s *connect.Schema, decode func(text []byte) (any, error)) any {
	s.Optional = s.Optional || p.Optional
	if p.Filling == nil || s.Default != nil {
		return nil
	}
	value, err := decode(*p.Filling)
	if err != nil || value == nil || !CanFill(s) {
		s.Optional = true
		return nil
	}
	if s.Optional {
		return value
	}
	s.Default = value
	return nil
}

// withFilling returns the schema of a column with a filling in its parameters. It masks that like any value.
func (t *Table) withFilling(column int, s *connect.Schema, filling any) (*connect.Schema, error) {
	for _, r := range t.rewrites {
		if r.column == column {
			filling = r.change(filling)
		}
	}
	return fill(s, filling)
}

func fill(s *connect.Schema, filling any) (*connect.Schema, error) {
	text, err := convert.ValueText(s, filling)
	filled := *s
	filled.Parameters = map[string]string{}
	maps.Copy(filled.Parameters, s.Parameters)
	filled.Parameters[fillingParameter] = text
	return &filled, err
}

// Refill is for a transformation that changes the values of a field, and gives it the schema next. If the field belongs to a
// table's row, it changes the filling alike. One that cannot be changed is in no row that has passed the transformation.
func Refill(row *connect.Schema, field int, next *connect.Schema, change func(any) (any, error)) *connect.Schema {
	old := row.Fields[field].Schema
	_, isFilled := old.Parameters[fillingParameter]
	filling, err := Filling(old)
	if err != nil || filling == nil || !isFilled && !strings.HasSuffix(row.Name, ".Value") {
		return next
	}
	if filling, err = change(filling); err != nil || reflect.DeepEqual(filling, next.Default) {
		return next
	}
	if filled, err := fill(next, filling); err == nil {
		return filled
	}
	return next
}

// Filling returns a field's value in the rows whose last record lacks the field.
func Filling(s *connect.Schema) (any, error) {
	text, isFilled := s.Parameters[fillingParameter]
	if !isFilled {
		return s.Default, nil
	}
	return convert.ParseValue(s, text)
}

const (
	// describeTime is how long a stream that has caught up may take to store the description of a new column.
	describeTime  = 10 * time.Second
	describePause = 200 * time.Millisecond
)

// Pacer keeps a ChunkReader from writing a new column before the stream has learned that column's past.
type Pacer struct {
	Horizon *Horizon
	gaveUp  bool // the log does not show the column, as after a statement with sql_log_bin=0
}

// Read repeats read while its chunk is ahead.
func (p *Pacer) Read(ctx context.Context, read func() (*Chunk, error)) (*Chunk, error) {
	chunk, err := read()
	if err != nil {
		return chunk, err
	}
	first := chunk.Mark
	for waited := time.Duration(0); err == nil && chunk.IsAhead && !p.gaveUp; {
		select {
		case <-time.After(describePause):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if reached, _ := p.Horizon.Get(); !reached.Before(first) {
			waited += describePause
			p.gaveUp = waited > describeTime
			chunk, err = read()
		}
	}
	return chunk, err
}
