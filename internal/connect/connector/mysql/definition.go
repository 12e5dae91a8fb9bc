package mysql

import (
	"fmt"
	"regexp"
	"strings"
	"sync"

	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
)

// definition describes a column.
type definition struct {
	name     string
	kind     string // the SQL type name; "text" covers all string types and "blob" most binary types
	unsigned bool
	size     int      // precision of a decimal, fractional digits of a time, or length in bits or bytes
	scale    int      // of a decimal number
	labels   []string // of an enumeration or set

	optional   bool
	ifUnset    string // the column's default value, if it is a constant rather than an expression
	hasDefault bool

	defaultUnread bool // a statement has set a constant that only the catalog can convert
	defaultUnsent bool // the column was added to existing rows, and no record has had it yet

	// The description of a table's rows in the binary log lacks these.
	sqlType    string // as in information_schema, such as "varchar"
	charset    string // of a text; only the catalog has it
	length     int    // the most characters of a string, or 0
	digits     int    // one more than the decimals to which a floating-point type rounds, or 0
	counter    bool   // AUTO_INCREMENT
	endsPeriod bool   // the column says until when a row of a system-versioned table was current

	// Only the binary log provides these.
	collation          uint64 // of the strings
	compressed, hidden bool
	unlisted           bool // the catalog lacks the column, because it is gone or the user may not read it
}

// label matches a value in the definition of an enumeration.
var label = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`'((?:[^']|'')*)'`)
})

// unescape returns the text of a string literal in information_schema.
func unescape(s string) string {
	return strings.NewReplacer("''", "'", `\'`, "'", `\\`, `\`, `\n`, "\n", `\r`, "\r", `\0`, "\x00", `\Z`, "\x1a").Replace(s)
}

// newDefinition returns the definition of a column from the values in information_schema.columns. full is the complete
// type, including its size and other attributes.
func newDefinition(name, kind, full string, size, scale int, charset string) definition {
	d := definition{name: name, kind: kind, sqlType: kind, charset: charset}
	if (kind == "float" || kind == "double") && strings.Contains(full, ",") {
		d.digits = scale + 1
	}
	switch kind {
	case "tinyint", "smallint", "mediumint", "int", "bigint":
		d.unsigned = strings.Contains(full, "unsigned")
	case "decimal":
		d.size, d.scale = size, scale
	case "time", "datetime", "timestamp", "bit", "binary":
		d.size = size
	case "enum", "set":
		for _, m := range label().FindAllStringSubmatch(full, -1) {
			d.labels = append(d.labels, unescape(m[1]))
		}
	case "float":
		if strings.Contains(full, ",") { // like Debezium, treat FLOAT(7,3) as DOUBLE
			d.kind = "float8"
		}
	case "double", "date", "year", "json", "uuid", "inet4", "inet6", "point":
	case "geometry", "linestring", "polygon", "multipoint", "multilinestring", "multipolygon", "geometrycollection", "geomcollection":
		d.kind = "geometry"
	default:
		d.kind = "blob"
		if charset != "" {
			d.kind = "text"
		}
	}
	return d
}

// kinds maps the type codes of the binary log to SQL names. It omits codes that stand for several types.
var kinds = map[byte]string{
	mysql.MYSQL_TYPE_TINY: "tinyint", mysql.MYSQL_TYPE_SHORT: "smallint", mysql.MYSQL_TYPE_INT24: "mediumint", mysql.MYSQL_TYPE_LONG: "int",
	mysql.MYSQL_TYPE_LONGLONG: "bigint", mysql.MYSQL_TYPE_FLOAT: "float", mysql.MYSQL_TYPE_DOUBLE: "double", mysql.MYSQL_TYPE_NEWDECIMAL: "decimal",
	mysql.MYSQL_TYPE_DATE: "date", mysql.MYSQL_TYPE_YEAR: "year", mysql.MYSQL_TYPE_TIME: "time", mysql.MYSQL_TYPE_TIME2: "time",
	mysql.MYSQL_TYPE_DATETIME: "datetime", mysql.MYSQL_TYPE_DATETIME2: "datetime", mysql.MYSQL_TYPE_TIMESTAMP: "timestamp", mysql.MYSQL_TYPE_TIMESTAMP2: "timestamp",
	mysql.MYSQL_TYPE_BIT: "bit", mysql.MYSQL_TYPE_JSON: "json", mysql.MYSQL_TYPE_GEOMETRY: "geometry",
}

// loggedColumns returns the columns of a table as the binary log describes them, and the names of the primary key
// columns.
func loggedColumns(e *replication.TableMapEvent) (all []definition, key []string) {
	unsigned, collations, labelCollations := unsignedColumns(e), e.CollationMap(), e.EnumSetCollationMap()
	enums, sets := e.EnumStrValueMap(), e.SetStrValueMap()
	for i, code := range e.ColumnType {
		meta := int(e.ColumnMeta[i])
		_, optional := e.Nullable(i)
		d := definition{name: string(e.ColumnName[i]), kind: kinds[code], optional: optional, collation: binaryCollation}
		switch {
		case e.IsEnumColumn(i):
			d.kind, d.labels, d.collation = "enum", enums[i], labelCollations[i]
		case e.IsSetColumn(i):
			d.kind, d.labels, d.collation = "set", sets[i], labelCollations[i]
		case d.kind == "decimal":
			d.size, d.scale = meta>>8, meta&0xff
		case d.kind == "bit":
			d.size = meta>>8*8 + meta&0xff
		case d.kind == "time" || d.kind == "datetime" || d.kind == "timestamp":
			d.size = meta
		case d.kind == "":
			d.kind = "text"
			if collation, ok := collations[i]; ok {
				d.collation = collation
			}
			if d.collation == binaryCollation {
				d.kind = "blob"
			}
			if d.kind == "blob" && code == mysql.MYSQL_TYPE_STRING {
				d.kind, d.size = "binary", meta&0xff
			}
		}
		d.unsigned = unsigned[i] && strings.HasSuffix(d.kind, "int")
		all = append(all, d)
	}
	for _, i := range e.PrimaryKey {
		key = append(key, all[i].name)
	}
	return all, key
}

// unsignedColumns reports which columns are UNSIGNED, by index. The event has one signedness bit for each numeric
// column, and YEAR counts as numeric.
func unsignedColumns(e *replication.TableMapEvent) map[int]bool {
	unsigned, bit := map[int]bool{}, 0
	for i, code := range e.ColumnType {
		if e.IsNumericColumn(i) || code == mysql.MYSQL_TYPE_YEAR {
			unsigned[i] = bit/8 < len(e.SignednessBitmap) && e.SignednessBitmap[bit/8]&(0x80>>(bit%8)) != 0
			bit++
		}
	}
	return unsigned
}

// stored returns a fingerprint of the column attributes that appear in both the binary log and the catalog. If the
// column has not changed, both definitions have the same fingerprint.
func (d definition) stored() string {
	kind, size := d.kind, d.size
	switch d.kind {
	case "uuid", "inet6":
		kind, size = "binary", 16
	case "inet4":
		kind, size = "binary", 4
	case "float8":
		kind = "float"
	case "point":
		kind = "geometry"
	}
	return fmt.Sprintf("%q %s %t %d %d %q", d.name, kind, d.unsigned, size, d.scale, d.labels)
}
