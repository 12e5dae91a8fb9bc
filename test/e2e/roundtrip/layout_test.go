//go:build integration

package roundtrip

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// layout is a table, or a family of tables. Each has the key k0 or (k0, k1), a number n that is different for all rows, and a value v.
type layout struct {
	name     string
	create   []string          // for the source and for the copy; @ stands for the schema and the name
	fill     []string          // the same, for the source
	tables   []string          // those that have topics
	copies   map[string]string // the table of the copy, if it has another name
	restrict []string          // take some of the source's privileges; nil if it keeps all
}

// keyType is a type with some values, as SQL.
type keyType struct {
	sql    string
	values []string
}

func quoted(texts ...string) (values []string) {
	for _, text := range texts {
		values = append(values, "'"+text+"'")
	}
	return values
}

// inBytes returns strings of MySQL in a character set.
func inBytes(charset string, hex ...string) (values []string) {
	for _, h := range hex {
		values = append(values, fmt.Sprintf("_%s X'%s'", charset, h))
	}
	return values
}

var (
	words   = quoted("alice", "Bob", "carol", "Dave", "_x", "a b", "ab", "Z", "10", "9", "")
	accents = append(quoted("é", "E", "ß", "Ω", "ñ"), words...)
	numbers = strings.Fields("-2147483648 -10 -9 0 1 9 10 11 2147483647")
	uuids   = quoted("00000001-0000-1000-8000-000000000002", "00000002-0000-1000-8000-000000000001", "ffffffff-0000-4000-8000-000000000000",
		"0000000a-ffff-4000-8000-00000000000f", "00000000-0000-0000-0000-000000000000")
)

var postgresSetup = []string{
	"CREATE SCHEMA ext", "CREATE EXTENSION citext SCHEMA ext", "CREATE EXTENSION ltree SCHEMA ext", "CREATE DOMAIN ext.email AS ext.citext",
	"CREATE TYPE ext.mood AS ENUM ('sad', 'ok', 'happy', 'Angry')", "GRANT USAGE ON SCHEMA ext TO PUBLIC",
	"CREATE COLLATION ext.digits (provider = icu, locale = 'en-u-kn')",
	"CREATE COLLATION ext.loose (provider = icu, locale = 'und-u-ks-level2', deterministic = false)",
}

var postgresKeys = []keyType{
	{"ext.citext", words}, {"ext.email", words}, {"int", numbers}, {`text COLLATE "C"`, accents}, {"text COLLATE ext.digits", accents},
	{"text COLLATE ext.loose", accents}, {"varchar(9) COLLATE ext.digits", words}, {"char(6)", words}, {"uuid", uuids},
	{"ext.ltree", quoted("a", "a.b", "a.b.c", "a_b", "B", "a0", "b.a")}, {"ext.mood", quoted("sad", "ok", "happy", "Angry")},
	{"numeric(30, 10)", quoted("-1.5", "0", "0.0000000001", "9", "10", "12345678901234567890.0123456789")},
	{"float8", quoted("-1e300", "0.1", "0.10000000000000002", "5e-324", "3")},
	{"bytea", quoted(`\x`, `\x00`, `\x0000`, `\xff`, `\x5c`, `\x7f80`)},
	{"timestamptz", quoted("2024-11-03 05:30Z", "2024-11-03 06:30Z", "1969-12-31 23:59:59.999999Z", "2000-01-01 00:00:00.5Z")},
	{"date", quoted("0001-01-01", "1969-12-31", "2024-02-29", "9999-01-01")}, {"inet", quoted("9.0.0.1", "10.0.0.1", "10.0.0.0/8", "::1")},
}

// japaneseKeys are for a database in EUC_JP. Some characters have two codes there, and come back from UTF-8 as the other one.
var japaneseKeys = func() (types []keyType) {
	var values []string
	for _, hex := range strings.Fields("61 42 a4a2 adf0 adf1 a2e3 ada1 b0a1") {
		values = append(values, fmt.Sprintf(`convert_from('\x%s', 'EUC_JP')`, hex))
	}
	return []keyType{{"text", values}, {"varchar(4)", values}, {"ext.citext", values}, {"int", numbers}}
}()

var mysqlKeys = []keyType{
	{"varchar(5) CHARACTER SET cp932", inBytes("cp932", "82A0", "EEE0", "FA5C", "FBB8", "8790", "61", "889F")},
	{"varchar(5) CHARACTER SET cp932 COLLATE cp932_bin", inBytes("cp932", "82A0", "EEE0", "FA5C", "FBB8", "8790", "61", "42")},
	{"char(5) CHARACTER SET eucjpms", inBytes("eucjpms", "A4A2", "ADF0", "ADF1", "A2E3", "B0A1", "61")},
	{"varchar(9) CHARACTER SET latin1 COLLATE latin1_german2_ci", append(quoted("é", "ß", "ñ", "ü"), words...)},
	{"varchar(9) CHARACTER SET utf16", accents}, {"varchar(9) CHARACTER SET ucs2 COLLATE ucs2_bin", accents},
	{"char(9) CHARACTER SET utf8mb4 COLLATE utf8mb4_unicode_ci", accents}, {"varchar(9) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin", accents},
	{"varchar(9) CHARACTER SET gbk", append(inBytes("gbk", "B0A1", "D7F9", "815C"), words...)}, {"int", numbers},
	{"varbinary(4)", inBytes("binary", "", "00", "0000", "FF", "20", "7F80")},
	{"binary(2)", inBytes("binary", "0000", "0020", "FF00", "7F80")},
	{"decimal(30, 10)", strings.Fields("-1.5 0 0.0000000001 9 10 12345678901234567890.0123456789 12345678901234567890.0123456788")},
	{"enum('sad', 'ok', 'happy', '1')", quoted("sad", "ok", "happy", "1")},
	{"bigint", strings.Fields("-1 9007199254740992 9007199254740993 7")},
	{"datetime(6)", quoted("1000-01-01", "1969-12-31 23:59:59.999999", "2024-11-03 01:30:00", "2024-11-03 01:30:00.000001")},
}

// newLayout returns a layout of one of the shapes, in which the user "reader" loses privileges if restricted is set.
func newLayout(name, shape string, key []keyType, restricted bool, random *rand.Rand) *layout {
	var columns, names []string
	for i, k := range key {
		columns, names = append(columns, fmt.Sprintf("k%d %s", i, k.sql)), append(names, fmt.Sprint("k", i))
	}
	list := strings.Join(names, ", ")
	primary := "PRIMARY KEY (" + list + ")"
	table := "CREATE TABLE @ (" + strings.Join(columns, ", ") + ", n int NOT NULL, v int, " + primary + ")"
	l := &layout{name: name, create: []string{table}, tables: []string{name}}
	filled := []string{"@"}
	switch shape {
	case "inherited":
		l.create = append(l.create, "CREATE TABLE @_a ("+primary+") INHERITS (@)", "CREATE TABLE @_b ("+primary+") INHERITS (@_a)")
		l.tables, filled = []string{name, name + "_a", name + "_b"}, []string{"@", "@_a", "@_b"}
	case "root", "partitions", "merged":
		l.create = []string{table + " PARTITION BY LIST (k0)", "CREATE TABLE @_b PARTITION OF @ DEFAULT"}
		l.create = append(l.create, "CREATE TABLE @_a PARTITION OF @ FOR VALUES IN ("+strings.Join(key[0].values[:3], ", ")+")")
		if shape != "root" {
			l.tables = []string{name + "_a", name + "_b"}
		}
		if shape == "merged" {
			l.copies = map[string]string{name + "_a": name, name + "_b": name}
		}
	case "mysql partitions":
		l.create[0] += " PARTITION BY KEY () PARTITIONS 3"
	}
	insert := "INSERT INTO %s VALUES (%s, %d, 0) ON CONFLICT DO NOTHING"
	restrictions := [][]string{
		{"REVOKE SELECT ON $ FROM reader"}, {"REVOKE SELECT ON $ FROM reader", "GRANT SELECT (" + list + ", n) ON $ TO reader"},
		{"ALTER TABLE $ ENABLE ROW LEVEL SECURITY", "CREATE POLICY odd ON $ USING (n % 2 = 1)"},
	}
	if strings.HasPrefix(shape, "mysql") {
		insert, restrictions = "INSERT IGNORE INTO %s VALUES (%s, %d, 0)", restrictions[:2]
	}
	for n := range 12 * len(filled) {
		values := make([]string, len(key))
		for i, k := range key {
			values[i] = k.values[random.IntN(len(k.values))]
		}
		if len(key) == 1 { // each value gets its turn
			values[0] = key[0].values[n/len(filled)%len(key[0].values)]
		}
		l.fill = append(l.fill, fmt.Sprintf(insert, filled[n%len(filled)], strings.Join(values, ", "), n))
	}
	if restricted {
		restriction := strings.Join(restrictions[random.IntN(len(restrictions))], "\n")
		for _, t := range l.tables {
			l.restrict = slices.AppendSeq(l.restrict, strings.SplitSeq(strings.ReplaceAll(restriction, "$", t), "\n"))
		}
	}
	return l
}

// generateLayouts returns layouts with the numbers from first. Shapes and types take turns, so that few layouts have the hardest ones.
func generateLayouts(first, count int, shapes []string, types []keyType) (all []*layout) {
	random := rand.New(rand.NewPCG(*seed, uint64(first)))
	for i := first; i < first+count; i++ {
		key := []keyType{types[i%len(types)]}
		if i >= len(types) && random.IntN(2) == 0 || i%4 == 1 {
			key = slices.Insert(key, random.IntN(2), types[random.IntN(len(types))])
		}
		shape := shapes[(i+i/len(types))%len(shapes)]
		all = append(all, newLayout(fmt.Sprintf("l%03d", i), shape, key, i%4 == 3, random))
	}
	return all
}
