package tables

import (
	"slices"
	"strings"
)

var postgresSetup = []string{
	"CREATE EXTENSION hstore", "CREATE EXTENSION citext", "CREATE EXTENSION ltree",
	"CREATE TYPE mood AS ENUM ('sad', 'so so', 'it''s ok', 'süß', 'NULL')",
	"CREATE TYPE pair AS (a integer, b text)",
	"CREATE DOMAIN positive AS integer CHECK (VALUE > 0)",
	"CREATE DOMAIN price AS numeric(8,3)",
	"CREATE DOMAIN net_price AS price",
	"CREATE DOMAIN code AS varchar(5)",
	"CREATE DOMAIN moment AS timestamp(3)",
}

// noise is 9,600 hexadecimal digits, which PostgreSQL cannot compress enough to keep them in the row.
const noise = "(SELECT string_agg(md5(i::text), '' ORDER BY i) FROM generate_series(1, 300) i)"

// postgresTypes returns the scalar types, and an array type for each family.
func postgresTypes() []Type {
	all := slices.Concat(postgresNumbers(), postgresTimes(), postgresTexts(), postgresOthers())
	seen := map[string]bool{}
	for _, t := range all {
		if !seen[t.Family] {
			seen[t.Family] = true
			all = append(all, arrayOf(t))
		}
	}
	return all
}

func arrayOf(element Type) Type {
	t := Type{SQL: element.SQL + "[]", Family: element.Family, Array: true, Values: literals("{}", "{NULL}")}
	var items []string
	for _, v := range element.Values {
		item := "(" + v.SQL + ")::" + element.SQL
		if len(v.Traits) == 0 {
			items = append(items, item)
		} else if !slices.Contains(v.Traits, Large) {
			t.Values = append(t.Values, Value{"ARRAY[" + item + "]", v.Traits})
		}
	}
	t.Values = append(t.Values,
		Value{SQL: "ARRAY[" + strings.Join(items, ", ") + "]"}, Value{SQL: "ARRAY[NULL, " + items[len(items)-1] + "]"},
		Value{"ARRAY[ARRAY[" + items[0] + "], ARRAY[" + items[0] + "]]", []Trait{Multidimensional}},
		Value{"array_fill(" + items[0] + ", ARRAY[2], ARRAY[0])", []Trait{LowerBound}})
	scrambled := map[string]string{
		"integer": "hashint4(i)", "bigint": "hashint4(i)::bigint * i", "float8": "hashint4(i) / 7.0::float8", "text": "md5(i::text)", "uuid": "md5(i::text)::uuid",
		"bytea": "decode(md5(i::text), 'hex')", "smallint": "(hashint4(i) % 32000)::smallint", "date": "date '2000-01-01' + hashint4(i) % 99999",
	}
	if item := scrambled[element.Family]; item != "" {
		t.Values = append(t.Values, large("(SELECT array_agg("+item+" ORDER BY i) FROM generate_series(1, 1500) i)")...)
	}
	return t
}

func domain(name, family string, all ...[]Value) Type {
	t := keyType(name, all...)
	t.Family = family
	return t
}

func postgresNumbers() []Type {
	nonFinite := with(NonFinite, "NaN", "Infinity", "-Infinity")
	return []Type{
		keyType("boolean", expressions("true", "false")),
		keyType("smallint", integers(0, -1, 32767, -32768)),
		keyType("integer", integers(0, -1, 42, 2147483647, -2147483648)),
		keyType("bigint", literals("0", "-1", "9007199254740993", "9223372036854775807", "-9223372036854775808")),
		keyType("oid", literals("0", "4294967295")),
		newType("real", literals("0", "-1.5", "0.1", "3.4028235e38", "1e-45", "16777216"), nonFinite),
		newType("float8", literals("0", "-1.5", "0.1", "0.30000000000000004", "1.7976931348623157e308", "5e-324"), nonFinite),
		keyType("numeric(10,2)", literals("0", "12.34", "-5", "-0.01", "1.28", "99999999.99", "-99999999.99"), with(NotANumber, "NaN")),
		keyType("numeric(38,0)", literals("0", "-129", strings.Repeat("9", 38))),
		newType("numeric(60,30)", literals("0", "1e-30", "-"+strings.Repeat("9", 30)+"."+strings.Repeat("9", 30))),
		newType("numeric(5,-2)", literals("0", "1200", "-9999900")),
		keyType("numeric", literals("0", "12.345", "-0.000000001", "100", "1.500", "123456789012345678901234567890.123456789"), with(NotANumber, "NaN", "Infinity", "-Infinity")),
		newType("money", literals("0", "1234.56", "-0.01", "92233720368547758.07", "-92233720368547758.08")),
		domain("positive", "integer", integers(1, 2147483647)),
		domain("price", "numeric", literals("0", "-12.345", "99999.999")),
		domain("net_price", "numeric", literals("0.001", "7")),
	}
}

func postgresTimes() []Type {
	infinite, end := with(Infinity, "infinity", "-infinity"), with(EndOfDay, "24:00:00")
	// In Berlin, 02:30 does not exist on March 29, and occurs twice on October 25. Ten days of October 1582 are missing
	// from Java's old calendar.
	timestamps := literals("1970-01-01 00:00:00", "2026-07-01 12:00:00", "2026-03-29 02:30:00", "2026-10-25 02:30:00", "1969-12-31 23:59:59", "0001-01-01 00:00:00", "1582-10-10 00:00:00")
	far := with(FarDate, "0044-03-15 12:00:00 BC", "0001-02-29 00:00:00 BC", "4713-01-01 00:00:00 BC", "10000-01-01 00:00:00")
	zoned := literals("1970-01-01 00:00:00+00", "2026-10-25 00:30:00+00", "2026-10-25 01:30:00+00", "2026-07-01 12:00:00+05:45", "1883-01-01 00:00:00+00", "0001-01-01 00:00:00+00")
	return []Type{
		keyType("date", literals("1970-01-01", "1969-12-31", "2024-02-29", "0001-01-01", "1582-10-10", "9999-12-31"), infinite, with(FarDate, "0044-03-15 BC", "4713-01-01 BC", "10000-01-01", "5874897-12-31")),
		keyType("time", literals("00:00:00", "12:34:56.789012", "23:59:59.999999"), end),
		keyType("time(3)", literals("00:00:00", "23:59:59.999"), end),
		newType("time(0)", literals("00:00:01", "23:59:59"), end),
		newType("timetz", literals("00:00:00+00", "23:59:59.999999+00", "12:34:56.5+00"), with(TimeOffset, "12:00:00+02", "01:00:00+05:45", "23:00:00-15:59", "12:00:00+01:02:03"), with(EndOfDay, "24:00:00+00")),
		keyType("timestamp", timestamps, literals("1969-12-31 23:59:59.999999", "9999-12-31 23:59:59.999999"), infinite, far, values([]Trait{FarDate, LastDate}, "294276-12-31 23:59:59.999999")),
		keyType("timestamp(3)", timestamps, literals("1969-12-31 23:59:59.999"), infinite, far),
		newType("timestamp(0)", timestamps),
		keyType("timestamptz", zoned, literals("1969-12-31 23:59:59.999999+00", "9999-12-31 23:59:59.999999+00"), infinite, with(FarDate, "0044-03-15 12:00:00+00 BC", "10000-01-01 00:00:00+00")),
		newType("timestamptz(3)", zoned, literals("2026-01-02 03:04:05.6+00"), infinite),
		newType("interval", literals("0", "1 day", "-1 day", "00:00:00.000001", "-00:00:00.5", "3 days -04:05:06.789", "1000:00:00", "200000 days 00:00:00.000001"),
			with(Months, "1 month", "-1 year -2 months 3 days 04:05:06.7", "178000000 years")),
		newType("interval day to second(3)", literals("1 day 02:03:04.567", "-00:00:01")),
		domain("moment", "timestamp", timestamps),
	}
}

func postgresTexts() []Type {
	texts := slices.Concat(
		literals("", " ", "plain", "Müller", "it's \"quoted\"", `back\slash`, "NULL", "{a,b}", "a;b", "trailing ", "日本語 🙂", "<&>"),
		expressions(`E'line\nbreak\ttab\r\001'`))
	documents := literals(`{}`, `[]`, `null`, `"text"`, `1.10`, `{"b": [1, 2.5, null], "a": {"ü": "q\"\\"}}`, `12345678901234567890123`, `{"emoji": "🙂"}`)
	return []Type{
		newType("text", texts, large(noise), large("repeat('ü', 5000)")),
		keyType("varchar(40)", texts),
		newType("varchar", texts, large(noise)),
		keyType("char(5)", literals("", "a", "abcde", " ü")),
		newType(`"char"`, literals("a", "Z")),
		newType("name", literals("", "a name", "Müller")),
		keyType("citext", literals("", "Mixed", "MÜLLER")),
		domain("code", "varchar", literals("", "ab'c")),
		keyType("bytea", literals(`\x`, `\x00`, `\x0180`, `\x0181`, `\xff00fe`, `\x5c783431`, "plain")),
		newType("bytea", literals(`\x0a`, `\x27`), large("decode("+noise+", 'hex')")),
		newType("json", documents, literals(` {"a" : 1, "a": 2} `), large("to_json("+noise+")")),
		newType("jsonb", documents, large("to_jsonb("+noise+")")),
		newType("jsonpath", literals("$.a[*]", `$ ? (@.b == "c")`)),
		newType("xml", literals("<a/>", `<a b="ü">&lt;</a>`, "text")),
		newType("hstore", literals("", "a=>1", `"k \"q\""=>NULL, "ü"=>"b\\c", ""=>"<&>"`), expressions(`hstore('k', E'line\nbreak')`), large("hstore('k', "+noise+")")),
		keyType("uuid", literals("00000000-0000-0000-0000-000000000000", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "ffffffff-ffff-ffff-ffff-ffffffffffff")),
		keyType("mood", literals("sad", "so so", "it's ok", "süß", "NULL")),
		newType("ltree", literals("a", "top.science.astronomy")),
		newType("tsvector", literals("", "a:1 fat:2,4B 'it''s'")),
		newType("tsquery", literals("fat & (rat | !cat)")),
	}
}

func postgresOthers() []Type {
	return []Type{
		keyType("bit(3)", literals("000", "001", "100", "111")),
		newType("bit(1)", literals("0", "1")),
		newType("bit(9)", literals("000000000", "000000001", "100000000")),
		newType("bit(70)", literals(strings.Repeat("0", 69)+"1", strings.Repeat("10", 35))),
		newType("varbit(12)", literals("100000000001", "111111111111"), with(VaryingBits, "", "0", "001", "101")),
		newType("varbit", literals("10000001", "1111111100000000"), with(VaryingBits, "", "0010")),
		keyType("inet", literals("1.2.3.4", "10.0.0.1/8", "::1", "::ffff:1.2.3.4")),
		newType("cidr", literals("10.0.0.0/8", "2001:db8::/32")),
		keyType("macaddr", literals("08:00:2b:01:02:03")),
		newType("macaddr8", literals("08:00:2b:01:02:03:04:05")),
		newType("point", literals("(0,0)", "(1.5,-2.25)", "(0.1,1e300)"), with(NonFinite, "(NaN,Infinity)")),
		newType("line", literals("{1,-1,0}", "{0.1,2,3}")),
		newType("lseg", literals("[(0,0),(1,1.5)]")),
		newType("box", literals("(1,1),(0,0)", "(3.5,4),(-1,-2)")),
		newType("path", literals("[(0,0),(1,1),(2,0)]", "((0,0),(1,1),(2,0))")),
		newType("polygon", literals("((0,0),(1,1),(2,0))")),
		newType("circle", literals("<(1,2),3>")),
		newType("int4range", literals("empty", "[1,10)", "(,)", "(,5]")),
		newType("int8range", literals("empty", "[-9223372036854775808,9223372036854775807)")),
		newType("numrange", literals("(1.10,2.5]", "[0,)")),
		newType("daterange", literals("[2026-01-01,2026-02-01)", "[-infinity,infinity]")),
		newType("tsrange", literals(`["2026-01-01 00:00:00","2026-01-02 03:04:05.678")`, "empty")),
		newType("tstzrange", literals(`["2026-10-25 00:30:00+00","2026-10-25 01:30:00+00")`, "(,)")),
		newType("int4multirange", literals("{}", "{[1,3),[5,9)}")),
		newType("pair", literals("(1,a)", "(,)", `(2,"b, ""c""")`)),
		newType("pg_lsn", literals("0/0", "16/B374D848")),
	}
}
