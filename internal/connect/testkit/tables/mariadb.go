package tables

import (
	"slices"
	"strings"
)

// shapes lists the families of geometry types.
var shapes = []string{"geometry", "point", "linestring", "polygon", "multipoint", "multilinestring", "multipolygon", "geometrycollection"}

func mariadbTypes() []Type {
	return slices.Concat(mariadbNumbers(), mariadbTimes(), mariadbTexts(), mariadbOthers())
}

func mariadbNumbers() []Type {
	return []Type{
		keyType("boolean", integers(0, 1, 2, -1)),
		keyType("tinyint", integers(0, 127, -128)),
		keyType("tinyint unsigned", integers(0, 128, 255)),
		keyType("smallint", integers(0, 32767, -32768)),
		keyType("smallint unsigned", integers(0, 32768, 65535)),
		keyType("mediumint", integers(0, -1, 8388607, -8388608)),
		keyType("mediumint unsigned", integers(0, 8388608, 16777215)),
		keyType("int", integers(0, -1, 2147483647, -2147483648)),
		keyType("int unsigned", integers(0, 2147483648, 4294967295)),
		newType("int(6) unsigned zerofill", integers(0, 42, 4294967295)),
		keyType("bigint", integers(0, 9007199254740993, 9223372036854775807, -9223372036854775808)),
		keyType("bigint unsigned", integers(0, 9223372036854775807), []Value{{"9223372036854775808", []Trait{HugeUnsigned}}, {"18446744073709551615", []Trait{HugeUnsigned}}}),
		newType("float", expressions("0", "-1.5", "0.1", "3.40282e38", "1.17549e-38", "16777216")),
		newType("float(7,3)", expressions("0", "1234.567", "-0.001")),
		newType("double", expressions("0", "-1.5", "0.1", "0.30000000000000004", "1.7976931348623157e308", "2.2250738585072014e-308")),
		newType("double unsigned", expressions("0", "2.5")),
		keyType("decimal(10,2)", expressions("0", "12.34", "-5", "-0.01", "1.28", "99999999.99", "-99999999.99")),
		keyType("decimal(38,0)", expressions("0", "-129", strings.Repeat("9", 38))),
		newType("decimal(65,30)", expressions("0", "0."+strings.Repeat("0", 29)+"1", "-"+strings.Repeat("9", 35)+"."+strings.Repeat("9", 30))),
		newType("decimal(6,2) unsigned zerofill", expressions("0", "1.5", "9999.99")),
		newType("bit(1)", expressions("b'0'", "b'1'")),
		keyType("bit(9)", expressions("b'0'", "b'1'", "b'100000000'", "b'111111111'")),
		newType("bit(16)", expressions("0x6227", "0x0001", "0x3030")), // 0x6227 spells b'
		newType("bit(64)", expressions("b'0'", "0x6227000000000001", "0xffffffffffffffff", "0x8000000000000000")),
	}
}

func mariadbTimes() []Type {
	// In Berlin, 02:30 does not exist on March 29, and occurs twice on October 25.
	datetimes := slices.Concat(
		literals("1970-01-01 00:00:00", "2026-07-01 12:00:00", "2026-03-29 02:30:00", "2026-10-25 02:30:00", "1969-12-31 23:59:59", "1000-01-01 00:00:00", "1582-10-10 00:00:00", "9999-12-31 23:59:59"),
		with(ZeroDate, "0000-00-00 00:00:00"), with(PartialDate, "2026-00-00 01:02:03"))
	timestamps := slices.Concat(literals("1970-01-01 00:00:01", "2026-10-25 00:30:00", "2026-10-25 01:30:00", "2038-01-19 03:14:07"), with(ZeroDate, "0000-00-00 00:00:00"))
	times := literals("00:00:00", "12:34:56", "24:00:00", "123:04:05", "-01:00:00", "838:59:59", "-838:59:59")
	return []Type{
		keyType("date", literals("1970-01-01", "1969-12-31", "2024-02-29", "1000-01-01", "0001-01-01", "1582-10-10", "9999-12-31"), with(ZeroDate, "0000-00-00"), with(PartialDate, "2026-05-00")),
		keyType("time", times),
		newType("time(2)", times, literals("-00:00:00.01", "-01:02:03.45")),
		newType("time(3)", times, literals("-00:00:00.001", "23:59:59.999")),
		keyType("time(6)", times, literals("-00:00:00.000001", "838:59:59.999999", "-12:34:56.789012")),
		keyType("datetime", datetimes),
		newType("datetime(3)", datetimes, literals("1969-12-31 23:59:59.999")),
		keyType("datetime(6)", datetimes, literals("1969-12-31 23:59:59.999999", "2026-01-02 03:04:05.000001")),
		keyType("timestamp", timestamps),
		newType("timestamp(3)", timestamps, literals("2026-01-02 03:04:05.6")),
		newType("timestamp(6)", timestamps, literals("2038-01-19 03:14:07.999999", "2026-01-02 03:04:05.000001")),
		keyType("year", integers(1901, 2026, 2155), []Value{{"0", []Trait{ZeroYear}}}),
	}
}

func mariadbTexts() []Type {
	const unicode = " CHARACTER SET utf8mb4"
	latin := literals("", " ", "plain", "Müller", "it's \"quoted\"", `back\\slash`, "NULL", "b'01'", "trailing ", `line\nbreak\ttab\r`, `nul\0byte`)
	texts := slices.Concat(latin, literals("日本語 🙂"))
	binary := expressions("X''", "X'00'", "X'0180'", "X'0181'", "X'ff00fe'", "X'6227'", "X'2700'", "'plain'")
	long := large("repeat('Müller ', 3000)")
	return []Type{
		keyType("varchar(40)"+unicode, texts),
		newType("varchar(300)"+unicode+" COLLATE utf8mb4_bin", texts),
		keyType("varchar(40) CHARACTER SET latin1", latin, literals("€")),
		newType("varchar(40) CHARACTER SET utf8mb3", latin, literals("日本語")),
		newType("varchar(40) CHARACTER SET utf16", texts),
		newType("varchar(40) CHARACTER SET utf32", texts),
		newType("varchar(40) CHARACTER SET ucs2", latin),
		newType("varchar(40) CHARACTER SET ascii", literals("", "plain")),
		newType("varchar(40) CHARACTER SET cp1251", literals("plain", "Привет")),
		newType("varchar(40) CHARACTER SET sjis", literals("plain", "日本語表")),
		newType("varchar(400) COMPRESSED"+unicode, texts, large("repeat('Müller ', 50)")),
		keyType("char(5)"+unicode, literals("", "a", "abcde", " ü", "🙂")),
		newType("char(100)"+unicode, literals("", "Müller")), // longer than 255 bytes, which the binary log describes differently
		newType("char(5) CHARACTER SET utf16", literals("", "a", " ü")),
		newType("tinytext"+unicode, texts),
		newType("text"+unicode, texts, long),
		newType("text CHARACTER SET latin1", latin, long),
		newType("text COMPRESSED"+unicode, texts, long),
		newType("mediumtext"+unicode, texts, large("repeat('Müller ', 10000)")),
		newType("longtext"+unicode, texts, long),
		newType("json", literals(`{}`, `null`, `"text"`, `1.10`, `{"b": [1, 2.5, null], "a": {"ü": "🙂"}}`, ` [ 1 ] `)),
		keyType("binary(5)", binary),
		keyType("varbinary(20)", binary),
		newType("tinyblob", binary),
		newType("blob", binary, large("repeat(X'ff00', 5000)")),
		newType("blob COMPRESSED", binary, large("repeat(X'ff00', 5000)")),
		newType("mediumblob", binary),
		newType("longblob", binary),
		keyType("enum('a','so so','it''s','süß','1')"+unicode, literals("a", "so so", "it's", "süß", "1")),
		newType(`enum('','a,b','ü','back\\slash') CHARACTER SET latin1`, literals("", "a,b", "ü", `back\\slash`)),
		newType("set('a','b c','ü','it''s')"+unicode, literals("", "a", "a,ü", "a,b c,ü,it's")),
	}
}

func mariadbOthers() []Type {
	const line, ring = "(0 0,1 1.5)", "((0 0,4 0,4 4,0 0))"
	shape := func(texts ...string) (all []Value) {
		for _, text := range texts {
			all = append(all, Value{SQL: "ST_GeomFromText('" + text + "')"})
		}
		return all
	}
	return []Type{
		keyType("uuid", literals("00000000-0000-0000-0000-000000000000", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "6ccd780c-baba-1026-9564-5b8c656024db", "018f3c1e-7b2a-7c00-8000-000000000000", "ffffffff-ffff-ffff-ffff-ffffffffffff")),
		keyType("inet4", literals("0.0.0.0", "1.2.3.0", "255.255.255.255")),
		keyType("inet6", literals("::", "::1", "2001:db8::", "::ffff:1.2.3.4", "::1.2.3.4", "1:0:2:3:4:5:6:7")),
		newType("geometry", shape("POINT(1 2)", "LINESTRING"+line, "POLYGON"+ring), expressions("ST_GeomFromText('POINT(13.4 52.5)', 4326)")),
		newType("point", shape("POINT(0 0)", "POINT(1.5 -0.1)"), expressions("ST_GeomFromText('POINT(13.4 52.5)', 4326)")),
		newType("linestring", shape("LINESTRING"+line)),
		newType("polygon", shape("POLYGON"+ring)),
		newType("multipoint", shape("MULTIPOINT"+line)),
		newType("multilinestring", shape("MULTILINESTRING("+line+")")),
		newType("multipolygon", shape("MULTIPOLYGON("+ring+")")),
		newType("geometrycollection", shape("GEOMETRYCOLLECTION(POINT(1 2),LINESTRING"+line+")")),
	}
}
