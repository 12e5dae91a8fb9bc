package rows

import "fmt"

// Misfit is the error for a value that its column cannot hold exactly; see Options.Strict.
type Misfit struct {
	Column Column
	Wanted Type // holds the value, and most others of the column
}

func (m *Misfit) Error() string {
	return fmt.Sprintf("the value of %.300q does not fit its column, which has the type %.300s", m.Column.Name, m.Column.Type)
}

func misfitOf(c Column, value any) *Misfit {
	m := &Misfit{Column: c, Wanted: Type{Kind: String}}
	_, isFloat := exactFloat(value, 64)
	if kind := c.Type.Kind; isFloat && kind >= Int && kind <= Decimal && kind != Double {
		m.Wanted.Kind = Double
	}
	if _, isText := value.(string); isText && c.Type.Kind == String { // it is not UTF-8
		m.Wanted.Kind = Binary
	}
	return m
}
