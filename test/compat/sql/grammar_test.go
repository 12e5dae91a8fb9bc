//go:build integration

package sql

import "github.com/gregorhq/gregor/internal/sql/value"

// sort is a type with a range of values. The ranges keep results within DuckDB's 38 digits, and BIGINTs from overflowing.
type sort struct {
	name     string
	kind     value.Kind
	duckType string
	columns  []string
	forms    []form
}

// form is an expression in both dialects. In Gregor's, {int} stands for any expression of that sort, {int!} for a column or a
// literal, and {a|b} for one of these words. In DuckDB's, #1 stands for the first of those; it is empty if it is the same.
type form struct{ gregor, duck string }

const (
	comparison = "{=|<>|!=|<|<=|>|>=}"
	fixedUnit  = "{MILLISECOND|SECOND|MINUTE|HOUR|DAY|WEEK}"
	monthUnit  = "{MONTH|QUARTER|YEAR}"
	datePart   = "{YEAR|QUARTER|MONTH|WEEK|DOY|DAY|ISODOW}"
	clockPart  = "{HOUR|MINUTE|SECOND}"
)

// generalForms are those of every sort, for which T stands.
var generalForms = []form{
	{"CASE WHEN {bool} THEN {T} ELSE {T} END", ""},
	{"CASE {int} WHEN {int!} THEN {T} WHEN 1 THEN {T!} END", ""},
	{"COALESCE({T}, NULL, {T})", ""},
	{"NULLIF({T}, {T!})", ""},
	{"{GREATEST|LEAST}({T}, {T})", "unless_null(#2, #3, #1(#2, #3))"},
}

// predicates give a BOOLEAN for any sort.
var predicates = []form{
	{"{T} " + comparison + " {T}", ""},
	{"{T} " + comparison + " {T!}", ""},
	{"{T} {IS|IS NOT} NULL", ""},
	{"{T} {IS|IS NOT} DISTINCT FROM {T!}", ""},
	{"{T} {IN|NOT IN} ({T!}, {T!}, {T!})", ""},
	{"{T} {IN|NOT IN} ({T!}, NULL)", ""},
	{"{T} {BETWEEN|NOT BETWEEN} {T!} AND {T!}", ""},
}

var sorts = []*sort{
	{"bool", value.Boolean, "BOOLEAN", []string{"ok"}, []form{
		{"{bool} {AND|OR} {bool}", ""},
		{"NOT {bool}", ""},
		{"{bool} {IS|IS NOT} {TRUE|FALSE}", ""},
		{"{int} " + comparison + " {decimal}", ""},
		{"{large} " + comparison + " {long!}", ""},
		{"{double} " + comparison + " {decimal!}", "#1 #2 nearest(#3)"},
		{"{moment} " + comparison + " '{2026-10-25 02:30|2026-03-29|2026-11-01 01:30:00}'", "#1 #2 moment(TIMESTAMP '#3')"},
		{"{date} " + comparison + " '{2026-03-29|2024-02-29}'", ""},
		{"{moment} < {NOW()|CURRENT_TIMESTAMP|CURRENT_DATE}", ""},
		{"{text} {LIKE|NOT LIKE} '{a%|%a|%a%|_|__|a_b|%|%本_|x_y|é|%,%,%|_a}'", ""},
		{"{text} LIKE '{a!%b|%!_%|a!!}' ESCAPE '!'", ""},
		{`REGEXP({text}, '{^a|b$|^.$|[α-ω]+|(?i)É|\s}')`, "regexp_matches(#1, '#2')"},
		{"TRY_CAST({numeral} AS BOOLEAN)", ""},
		{"{@}{home|tags|attrs} IS NULL", ""},
	}},
	{"int", value.Bigint, "BIGINT", []string{"i", "_partition", "_offset"}, []form{
		{"{int} {+|-} {int}", ""},
		{"{int} * {int!}", ""},
		{"{int!} - {int!} * {int!} + {int!}", ""},
		{"{-|+} {int}", ""},
		{"{int} % NULLIF({int!}, 0)", ""},
		{"MOD({int}, {3|-7})", ""},
		{"{ABS|FLOOR|CEIL}({int})", ""},
		{"ROUND({int}, {0|1|-1})", ""},
		{"CAST({decimal!} AS {BIGINT|INT})", "truncated(#1)"},
		{"CAST({double!} AS BIGINT)", "truncated(#1)"},
		{"CAST({bool} AS BIGINT)", ""},
		{"TRY_CAST({numeral} AS BIGINT)", "truncated(TRY_CAST(#1 AS DECIMAL(38, 6)))"},
		{"CHAR_LENGTH({text})", "LENGTH(#1)"},
		{"POSITION({text!} IN {text})", ""},
		{"CARDINALITY({@}{tags|home.rooms})", "LEN(#1#2)"},
		{"CARDINALITY({@}attrs)", ""},
		{"EXTRACT(" + datePart + " FROM {moment})", ""},
		{"EXTRACT(" + datePart + " FROM {date})", ""},
		{"EXTRACT(" + clockPart + " FROM {moment})", ""},
		{"EXTRACT(" + clockPart + " FROM {wall})", ""},
		{"EXTRACT(" + clockPart + " FROM {clock})", ""},
		{"{YEAR|QUARTER|MONTH|WEEK|DAYOFYEAR|DAYOFMONTH}({moment})", ""},
		{"{HOUR|MINUTE|SECOND}({wall})", ""},
		{"DAYOFWEEK({moment})", "day_of_week(#1)"},
		{"TIMESTAMPDIFF(" + monthUnit + ", {wall}, {wall})", "date_sub('#1', #2, #3)"},
		{"TIMESTAMPDIFF(" + monthUnit + ", {moment}, {moment})", "date_sub('#1', #2::TIMESTAMP, #3::TIMESTAMP)"},
	}},
	{"long", value.Bigint, "BIGINT", []string{"huge"}, []form{
		{"{long} % {10|-4294967296}", ""},
		{"TRY_CAST({large} AS BIGINT)", "TRY_CAST(TRUNC(#1) AS BIGINT)"},
		{"CAST(FLOOR(EXTRACT(EPOCH FROM {moment})) AS BIGINT)", "FLOOR(epoch_us(#1) / 1000000)::BIGINT"},
		{"CAST(FLOOR(EXTRACT(EPOCH FROM {date})) AS BIGINT)", "FLOOR(epoch_us(#1) / 1000000)::BIGINT"},
		{"TIMESTAMPDIFF(" + fixedUnit + ", {moment}, {moment})", "date_sub('#1', elapsed(#2), elapsed(#3))"},
		{"TIMESTAMPDIFF(" + fixedUnit + ", {date}, {date})", "date_sub('#1', #2, #3)"},
	}},
	{"decimal", value.Decimal, "DECIMAL(38, 6)", []string{"amount", "price", "k", "_key", "home.rooms[1].size"}, []form{
		{"{decimal} {+|-} {decimal}", ""},
		{"{decimal} {+|-|*} {int!}", ""},
		{"{decimal!} * {decimal!}", ""},
		{"{decimal} % NULLIF({decimal!}, 0)", ""},
		{"- {decimal}", ""},
		{"{ABS|FLOOR|CEIL|ROUND}({decimal})", ""},
		{"ROUND({decimal}, {-1|1|2|8})", ""},
		{"ROUND({decimal!} / NULLIF({int!}, 0), 4)", "ROUND(quotient(#1, NULLIF(#2, 0)), 4)"},
		{"CAST({decimal} AS DECIMAL(20, {0|1|2}))", ""},
		{"TRY_CAST({decimal} AS DECIMAL(3, 1))", "TRY_CAST(ROUND(#1, 1) AS DECIMAL(3, 1))"},
		{"CAST({int!} AS DECIMAL)", "#1"},
		{"CAST({double!} AS DECIMAL)", "#1"},
		{"TRY_CAST({numeral} AS DECIMAL(10, {1|3}))", ""},
		{"COALESCE({int!}, {decimal})", ""},
		{"{@}home.rooms[{int!} + 0 * {@}_offset].size", "element(#1home.rooms, #2 + 0 * #3_offset).size"},
	}},
	{"large", value.Decimal, "DECIMAL(38, 6)", []string{"big"}, []form{
		{"{large} {+|-} {large}", ""},
		{"{large} {+|-} {long}", ""},
		{"{large!} * {int!}", ""},
		{"{large} % NULLIF({decimal!}, 0)", ""},
		{"- {large}", ""},
		{"{ABS|FLOOR|CEIL|ROUND}({large})", ""},
		{"ROUND({large}, {-10|-1|3})", ""},
		{"CAST({long} AS DECIMAL)", "#1"},
		{"CAST({large} AS DECIMAL(34, 2))", ""},
	}},
	{"ratio", value.Decimal, "DECIMAL(38, 18)", nil, []form{
		{"{decimal} / NULLIF({decimal!}, 0)", "quotient(#1, NULLIF(#2, 0))"},
		{"{int} / NULLIF({int}, 0)", "quotient(#1, NULLIF(#2, 0))"},
		{"{ratio} {+|-} {decimal!}", ""},
	}},
	{"double", value.Double, "DOUBLE", []string{"f"}, []form{
		{"{double} {+|-|*} {double}", ""},
		{"{double} {+|*} {int!}", ""},
		{"{double} {/|%} NULLIF({double!}, 0)", ""},
		{"- {double}", ""},
		{"{ABS|FLOOR|CEIL}({double})", ""},
		{"ROUND({double!}, {0|1|2})", ""},
		{"CAST({large} AS {DOUBLE|FLOAT})", "nearest(#1)"},
		{"CAST({long} AS DOUBLE)", ""},
		{"TRY_CAST({numeral} AS DOUBLE)", ""},
	}},
	{"text", value.String, "VARCHAR", []string{"s", "home.city", "tags[1]", "tags[2]", "attrs['a']", "attrs['é']"}, []form{
		{"{text} || {text}", ""},
		{"CONCAT({text}, '-', {text})", "unless_null(#1, #2, CONCAT(#1, '-', #2))"},
		{"{LOWER|TRIM|SHA256}({text})", ""},
		{"UPPER({text})", "upper_case(#1)"},
		{"TRIM({BOTH|LEADING|TRAILING} '{a|aé| 😀}' FROM {text})", ""},
		{"SUBSTRING({text}, {int!}, {0|1|2|9})", "part(#1, #2, #3)"},
		{"SUBSTRING({text} FROM {1|2|3} FOR {1|2})", ""},
		{"SUBSTRING({text}, {-2|0|2})", "part(#1, #2, 10000)"},
		{"REPLACE({text}, {text!}, {text!})", ""},
		{"SPLIT_INDEX({text}, '{,|a|本}', {-1|0|1|2})", "split_index(#1, '#2', #3)"},
		{`REGEXP_EXTRACT({text}, '{(a+)|.(.)|(\pL)$}', {0|1})`, "extracted(#1, '#2', #3)"},
		{"REGEXP_REPLACE({text}, '{(a)|([^a])|^(.)}', '{|<$1>|é}')", "replaced(#1, '#2', '#3')"},
		{"JSON_VALUE({@}doc, '{$.a|$.b|$.b[0]|$.b[1].c|$.d|$.e}')", "scalar_at(#1doc, '#2')"},
		{"CAST({long} AS {STRING|VARCHAR})", ""},
		{"CAST({bool} AS STRING)", ""},
		{"CAST({date} AS STRING)", ""},
		{"CAST({wall} AS STRING)", "iso_text(#1)"},
		{"CAST({double!} AS STRING)", "double_text(#1)"},
		{"CAST(CAST({large} AS DECIMAL(36, 3)) AS STRING)", ""},
		{"CAST({bytes} AS STRING)", "decode(#1)"},
		{"DATE_FORMAT({moment}, 'yyyy-MM-dd HH:mm:ss.SSS')", "strftime(#1, '%Y-%m-%d %H:%M:%S.%g')"},
		{"DATE_FORMAT({wall}, 'EEE EEEE d MMM MMMM M yy, h hh a ''um'' H')", "strftime(#1, '%a %A %-d %b %B %-m %y, %-I %I %p um %-H')"},
	}},
	{"bytes", value.Bytes, "BLOB", []string{"raw"}, []form{{"CAST({text} AS BYTES)", "encode(#1)"}}},
	{"moment", value.TimestampLTZ, "TIMESTAMPTZ", []string{"made", "seen", "_timestamp"}, []form{
		{"{moment} {+|-} INTERVAL '{1|30|90}' " + fixedUnit, "(elapsed(#1) #2 INTERVAL '#3' #4) AT TIME ZONE 'UTC'"},
		{"{moment} {+|-} INTERVAL '{1|7}' " + monthUnit, "moment(#1::TIMESTAMP #2 INTERVAL '#3' #4)"},
		{"FLOOR({moment} TO {MILLISECOND|SECOND|MINUTE|HOUR})", "floor_within_day('#2', #1)"},
		{"FLOOR({moment} TO {DAY|WEEK|MONTH|QUARTER|YEAR})", "date_trunc('#2', #1)"},
		{"CAST({wall} AS TIMESTAMP_LTZ)", "moment(#1)"},
		{"CAST({date} AS TIMESTAMP_LTZ)", "#1"},
		{"CAST(CAST({moment} AS STRING) AS TIMESTAMP_LTZ)", "#1"},
		{"TO_TIMESTAMP_LTZ({int!} * 900000 + 1792890000000, 3)", "to_timestamp(#1 * 900 + 1792890000)"},
		{"TO_TIMESTAMP_LTZ({decimal!}, 0)", "make_timestamp((#1 * 1000000)::BIGINT) AT TIME ZONE 'UTC'"},
	}},
	{"wall", value.Timestamp, "TIMESTAMP", []string{"wall"}, []form{
		{"{wall} {+|-} INTERVAL '{1|13}' {SECOND|HOUR|DAY|MONTH|YEAR}", ""},
		{"INTERVAL '36' HOUR + {date}", ""},
		{"FLOOR({wall} TO {SECOND|HOUR|DAY|WEEK|MONTH|QUARTER|YEAR})", "date_trunc('#2', #1)"},
		{"CAST({moment} AS TIMESTAMP)", ""},
		{"CAST({date} AS TIMESTAMP)", ""},
	}},
	{"date", value.Date, "DATE", []string{"born"}, []form{
		{"{date} {+|-} INTERVAL '{1|13}' {DAY|WEEK|MONTH|YEAR}", ""},
		{"FLOOR({date} TO {WEEK|MONTH|QUARTER|YEAR})", "date_trunc('#2', #1)"},
		{"CAST({moment} AS DATE)", ""},
		{"CAST({wall} AS DATE)", ""},
		{"TRY_CAST({numeral} AS DATE)", ""},
	}},
	{"clock", value.Time, "TIME", []string{"clock"}, []form{
		{"CAST({wall} AS TIME)", ""},
		{"CAST({moment} AS TIME)", "#1::TIMESTAMP"},
	}},
}

// aggregates has those of single sorts. Every sort also has COUNT, MIN and MAX. ~ stands for a FILTER, or for nothing.
var aggregates = []struct {
	result string
	form
}{
	{"int", form{"COUNT(*)~", ""}},
	{"int", form{"SUM({int})~", ""}},
	{"decimal", form{"SUM({decimal})~", ""}},
	{"large", form{"SUM({large})~", ""}},
	{"double", form{"{SUM|AVG}({double!})~", ""}},
	{"ratio", form{"AVG({int})~", "quotient(SUM(#1)~, COUNT(#1)~)"}},
	{"ratio", form{"AVG({decimal})~", "quotient(SUM(#1)~, COUNT(#1)~)"}},
}

// risks can fail, which they must then do in both systems.
var risks = []struct {
	result string
	form
}{
	{"long", form{"{@}huge {+|-|*} {long!}", ""}},
	{"long", form{"{-|ABS}({@}huge)", ""}},
	{"long", form{"CAST({@}big AS BIGINT)", "truncated(#1big)"}},
	{"int", form{"{@}_offset % {@}i", "#1_offset % divisor(#2i)"}},
	{"ratio", form{"{@}_offset / {@}amount", "quotient(#1_offset, divisor(#2amount))"}},
	{"double", form{"{@}_offset / {@}f", "#1_offset / divisor(#2f)"}},
	{"decimal", form{"CAST({@}numeral AS DECIMAL(4, 2))", ""}},
	{"date", form{"CAST({@}numeral AS DATE)", ""}},
}
