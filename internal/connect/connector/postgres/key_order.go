package postgres

// A chunk has the rows after a cursor in the order of ORDER BY, which is that of the type's operator class. A plain ">" can be another
// order: it is looked up in search_path, and if the type's own is not there, the server casts the key, for example citext to text.
// So the condition names the operators of the key's index.

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// keyPart is a column of a key.
type keyPart struct {
	name           string // quoted
	equal, greater string // operators
	// In some encodings, different bytes become the same UTF-8. The cursor of such a text has the bytes of this encoding.
	encoding string
	textType string // to which these bytes are cast
}

// keyOrder is the columns of a key, in the order of its index.
type keyOrder []keyPart

// uniqueIndexes returns the rows for debezium.ChunkIndex. An index with its own collation or operator class does not count,
// because ORDER BY would have another order.
func (c *catalog) uniqueIndexes(ctx context.Context, table uint32) ([][]string, error) {
	return query(ctx, c.conn, fmt.Sprintf(`SELECT indexrelid, attname FROM (
		SELECT indexrelid, attname, n,
			bool_and(attnotnull AND opcdefault AND attcollation = indcollation[n]) OVER (PARTITION BY indexrelid) AS plain
		FROM pg_index CROSS JOIN generate_series(0, indnkeyatts - 1) n
		JOIN pg_attribute ON (attrelid, attnum) = (indrelid, indkey[n]) JOIN pg_opclass c ON c.oid = indclass[n]
		WHERE indrelid = %d AND indisunique AND indisvalid AND indimmediate AND indpred IS NULL AND indexprs IS NULL
		) parts WHERE plain ORDER BY indexrelid, n`, table))
}

func (c *catalog) orderOf(ctx context.Context, r relation, index debezium.Index) (keyOrder, error) {
	isIndex := c.isKeyIndex()
	if index.ID != "" {
		isIndex = "indexrelid = " + index.ID
	}
	order := make(keyOrder, len(index.Columns))
	for i, name := range index.Columns { // an index that is no B-tree has no operators for an order
		order[i] = keyPart{name: identifier(name), equal: "=", greater: ">"}
	}
	rows, err := query(ctx, c.conn, fmt.Sprintf(`SELECT position, amopstrategy, nspname, oprname, has_schema_privilege(n.oid, 'USAGE'),
		typcategory, format_type(opcintype, -1) FROM pg_index, unnest(indclass::oid[]) WITH ORDINALITY AS k(class, position)
		JOIN pg_opclass c ON c.oid = class JOIN pg_am m ON m.oid = opcmethod JOIN pg_type t ON t.oid = opcintype
		JOIN pg_amop ON (amopfamily, amoplefttype, amoprighttype) = (opcfamily, opcintype, opcintype)
		JOIN pg_operator o ON o.oid = amopopr JOIN pg_namespace n ON n.oid = oprnamespace
		WHERE indrelid = %d AND %s AND amname = 'btree' AND amopstrategy IN (3, 5)`, r.id, isIndex))
	if err != nil {
		return nil, err
	}
	encoding := c.conn.ParameterStatus("server_encoding")
	for _, row := range rows {
		part, schema := &order[number(row[0])-1], identifier(row[2])
		if row[4] != "t" {
			return nil, fmt.Errorf("the connector's user may not use the operators for the key column %s of %s; grant it USAGE on the schema %s",
				part.name, r, schema)
		}
		if operator := "OPERATOR(" + schema + "." + row[3] + ")"; row[1] == "3" {
			part.equal = operator
		} else {
			part.greater = operator
		}
		if row[5] == "S" && strings.HasPrefix(encoding, "EUC_") {
			part.encoding, part.textType = encoding, row[6]
		}
	}
	return order, nil
}

// cursorColumns returns the expressions for the values of a cursor.
func (o keyOrder) cursorColumns() (expressions []string) {
	for _, part := range o {
		if part.encoding == "" {
			expressions = append(expressions, part.name)
		} else {
			expressions = append(expressions, fmt.Sprintf("convert_to(%s::text, %s)", part.name, literal(part.encoding)))
		}
	}
	return expressions
}

// parameter returns the expression for a value of the cursor. The subquery lets the column's collation decide.
func (o keyOrder) parameter(i int) string {
	if o[i].encoding == "" {
		return fmt.Sprint("$", i+1)
	}
	return fmt.Sprintf(`(SELECT convert_from($%d, %s)::%s COLLATE "default")`, i+1, literal(o[i].encoding), o[i].textType)
}

func (o keyOrder) names() (names []string) {
	for _, part := range o {
		names = append(names, part.name)
	}
	return names
}

// after returns conditions of which each row after a cursor meets exactly one. Each is a range of the index. There are several if
// the columns have different operators, because a comparison of rows can name only one.
func (o keyOrder) after() (ranges []string) {
	if !slices.ContainsFunc(o, func(part keyPart) bool { return part.greater != o[0].greater }) {
		var parameters []string
		for i := range o {
			parameters = append(parameters, o.parameter(i))
		}
		return []string{fmt.Sprintf("(%s) %s (%s)", strings.Join(o.names(), ", "), o[0].greater, strings.Join(parameters, ", "))}
	}
	equal := ""
	for i, part := range o {
		ranges = append(ranges, fmt.Sprintf("%s%s %s %s", equal, part.name, part.greater, o.parameter(i)))
		equal += fmt.Sprintf("%s %s %s AND ", part.name, part.equal, o.parameter(i))
	}
	return ranges
}

// query returns the query for a table's next rows. Each has the columns, and then the values of its cursor. If the query continues,
// its parameters are the last cursor.
func (o keyOrder) query(l listed, columns []string, continues bool, limit int) string {
	ranges := []string{"true"}
	if continues {
		ranges = o.after()
	}
	// ORDER BY has positions, because a name can be in the list twice.
	values, positions := slices.Concat(columns, o.cursorColumns()), []string{}
	for _, name := range o.names() {
		positions = append(positions, fmt.Sprint(slices.Index(columns, name)+1))
	}
	first := fmt.Sprintf(" ORDER BY %s LIMIT %d", strings.Join(positions, ", "), limit)
	for i, condition := range ranges {
		ranges[i] = fmt.Sprintf("(SELECT %s FROM %s AND %s%s)", strings.Join(values, ", "), l.publishedRows(), condition, first)
	}
	if len(ranges) == 1 {
		return ranges[0]
	}
	return strings.Join(ranges, " UNION ALL ") + first
}
