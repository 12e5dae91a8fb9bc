package rows

import (
	"fmt"

	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// Misfit is the error for a value that its column cannot hold exactly; see Options.Strict.
type Misfit struct {
	Column Column
	Wanted Type // holds the value, and most others of the column
}

func (m *Misfit) Error() string {
	return fmt.Sprintf("the value of %.300q does not fit its column, which has the type %.300s", m.Column.Name, m.Column.Type)
}

func misfitOf(c Column, field member) *Misfit {
	m := &Misfit{Column: c, Wanted: Type{Kind: String}}
	_, isFloat := exactFloat(field.value, 64)
	isExact := debezium.Logical(field.schema) != "" // a double would not hold all other values of such a schema
	if kind := c.Type.Kind; isFloat && !isExact && kind >= Int && kind <= Decimal && kind != Double {
		m.Wanted.Kind = Double
	}
	if _, isText := field.value.(string); isText && c.Type.Kind == String { // it is not UTF-8
		m.Wanted.Kind = Binary
	}
	return m
}
