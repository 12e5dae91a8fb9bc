package mysql

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// keyOrder is the columns of a key, in the order of its index.
type keyOrder []definition

// uniqueIndexes returns the rows for debezium.ChunkIndex. An index of a prefix or a hash does not count, because the server
// sorts long values only by their beginning.
func (c *catalog) uniqueIndexes(ctx context.Context, t tableName) ([][]string, error) {
	rows, err := query(ctx, c.db, `SELECT index_name, COALESCE(column_name, ''), nullable = '' AND sub_part IS NULL AND index_type = 'BTREE'
		FROM information_schema.statistics WHERE table_schema = ? AND table_name = ? AND non_unique = 0
		ORDER BY index_name, seq_in_index`, t.database, t.name)
	unsuitable := map[string]bool{}
	for _, row := range rows {
		unsuitable[row[0]] = unsuitable[row[0]] || row[2] != "1"
	}
	return slices.DeleteFunc(rows, func(row []string) bool { return unsuitable[row[0]] }), err
}

func (s *source) orderOf(ctx context.Context, t tableName, columns []definition, primary []string) (order keyOrder, _ error) {
	var names []string
	for _, d := range columns {
		names = append(names, d.name)
	}
	key, err := s.filter.Key(t.database, t.name, names, primary)
	if err != nil {
		return nil, err
	}
	index, err := debezium.ChunkIndex(t.String(), key, primary, func() ([][]string, error) { return s.catalog.uniqueIndexes(ctx, t) })
	if err != nil {
		return nil, err
	}
	for _, name := range index.Columns {
		d := columns[slices.Index(names, name)]
		if slices.Contains([]string{"float", "float8", "double", "point", "geometry"}, d.kind) {
			return nil, fmt.Errorf("the key column %s of %s has no exact text, so a query cannot continue after one of its values", name, t)
		}
		order = append(order, d)
	}
	return order, nil
}

func (o keyOrder) String() (text string) {
	for _, d := range o {
		text += fmt.Sprintf("%q %s %q ", d.name, d.kind, d.labels)
		if d.needsOwnBytes() {
			text += d.charset + " "
		}
	}
	return text
}

// sortsAsNumber includes ENUM and SET, which the server sorts by their numbers but compares with strings by their labels.
func (d definition) sortsAsNumber() bool {
	return strings.HasSuffix(d.kind, "int") || slices.Contains([]string{"decimal", "year", "bit", "enum", "set"}, d.kind)
}

func (d definition) isBinary() bool { return d.kind == "binary" || d.kind == "blob" }

// needsOwnBytes reports whether a cursor must keep a text in the column's character set. On the way through UTF-8, it could come
// back as other bytes, which have another place in the order.
func (d definition) needsOwnBytes() bool {
	return d.kind == "text" && !strings.HasPrefix(d.charset, "utf8")
}

// cursorColumns returns the expressions for the values of a cursor.
func (o keyOrder) cursorColumns() (expressions []string) {
	for _, d := range o {
		form := "CAST(%s AS CHAR)"
		if d.sortsAsNumber() {
			form = "CAST(%s + 0 AS CHAR)"
		} else if d.isBinary() {
			form = "%s"
		} else if d.needsOwnBytes() {
			form = "CAST(%s AS BINARY)"
		}
		expressions = append(expressions, fmt.Sprintf(form, identifier(d.name)))
	}
	return expressions
}

// literal returns a value of a cursor as SQL. A number must not be a string, which the server would round for a comparison.
func (d definition) literal(value []byte) string {
	switch {
	case d.sortsAsNumber() && number().Match(value):
		return string(value)
	case d.isBinary():
		return fmt.Sprintf("_binary X'%x'", value)
	case d.needsOwnBytes():
		return fmt.Sprintf("_%s X'%x'", d.charset, value)
	}
	return fmt.Sprintf("_utf8mb4 X'%x'", value)
}

// after returns the clauses that select the rows after a cursor, or all rows. It spells out the comparison, because the
// server uses no index for that of two rows.
func (o keyOrder) after(cursor [][]byte) string {
	var names, alternatives []string
	equal := ""
	for i, d := range o {
		name := identifier(d.name)
		names = append(names, name)
		if len(cursor) == len(o) {
			alternatives = append(alternatives, equal+name+" > "+d.literal(cursor[i]))
			equal += name + " = " + d.literal(cursor[i]) + " AND "
		}
	}
	order := " ORDER BY " + strings.Join(names, ", ")
	if alternatives == nil {
		return order
	}
	return " WHERE " + strings.Join(alternatives, " OR ") + order
}
