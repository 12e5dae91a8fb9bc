//go:build integration

package sql

// differences lists where Gregor means to differ from DuckDB. An entry has a macro that gives DuckDB Gregor's rule, or a setting
// that does so, or a part of the error with which Gregor refuses such a query. All else must be equal.
var differences = []struct{ rule, macro, setting, refusal string }{
	{rule: "NULL sorts first in ascending order, and last in descending order",
		setting: "default_null_order = 'nulls_first_on_asc_last_on_desc'"},
	{rule: "division by zero is an error",
		macro: "divisor(x) AS CASE WHEN x = 0 THEN error('division by zero') ELSE x END"},
	{rule: "/ and AVG of exact numbers are exact, and rounded to 18 places",
		macro: `quotient(a, b) AS (SIGN(a) * SIGN(b) * ((ABS(a::DECIMAL(38, 6) * 1000000)::HUGEINT * 2000000000000000000
			// (ABS(b::DECIMAL(38, 6)) * 1000000)::HUGEINT + 1) // 2))::DECIMAL(38, 0) * 0.000000000000000001`},
	{rule: "a cast to BIGINT truncates", macro: "truncated(x) AS TRUNC(x)::BIGINT"},
	{rule: "a DECIMAL becomes the nearest DOUBLE", macro: "nearest(x) AS x::VARCHAR::DOUBLE"},
	{rule: "a whole DOUBLE has no point as text", macro: `double_text(x) AS regexp_replace(x::VARCHAR, '\.0$', '')`},
	{rule: "CONCAT, GREATEST and LEAST give NULL for any NULL",
		macro: "unless_null(a, b, result) AS CASE WHEN a IS NOT NULL AND b IS NOT NULL THEN result END"},
	{rule: "SUBSTRING reads the start 0 as 1, and gives nothing for a start before the text",
		macro: "part(s, start, n) AS CASE WHEN -start > LENGTH(s) AND n IS NOT NULL THEN '' ELSE SUBSTRING(s, IF(start = 0, 1, start), n) END"},
	{rule: "SPLIT_INDEX counts from 0, and never from the end",
		macro: "split_index(s, separator, i) AS CASE WHEN i >= 0 THEN string_split(s, separator)[i + 1] END"},
	{rule: "an array has no element at a negative index", macro: "element(a, i) AS CASE WHEN i > 0 THEN a[i] END"},
	{rule: "REGEXP_EXTRACT gives NULL without a match",
		macro: "extracted(s, pattern, n) AS CASE WHEN regexp_matches(s, pattern) THEN regexp_extract(s, pattern, n) END"},
	{rule: "REGEXP_REPLACE replaces all matches, and writes a group as $1",
		macro: `replaced(s, pattern, new) AS regexp_replace(s, pattern, REPLACE(new, '$', '\'), 'g')`},
	{rule: "UPPER leaves ß as it is", macro: "upper_case(s) AS REPLACE(UPPER(s), 'ẞ', 'ß')"},
	{rule: "JSON_VALUE gives NULL for an object or an array",
		macro: "scalar_at(j, path) AS CASE WHEN json_type(j, path) NOT IN ('OBJECT', 'ARRAY') THEN json_extract_string(j, path) END"},
	{rule: "DAYOFWEEK counts from 1 for Sunday", macro: "day_of_week(t) AS EXTRACT(DOW FROM t) + 1"},
	{rule: "a day of the week is not compared with 0", refusal: "but is compared with 0"},
	{rule: "a day has 24 hours, in an interval and in TIMESTAMPDIFF",
		macro: "elapsed(t) AS make_timestamp(epoch_us(t))"},
	{rule: "a time that the clocks show twice is the first of them",
		macro: `moment(wall) AS CASE WHEN (wall::TIMESTAMPTZ - INTERVAL 1 HOUR)::TIMESTAMP = wall
			THEN wall::TIMESTAMPTZ - INTERVAL 1 HOUR ELSE wall::TIMESTAMPTZ END`},
	{rule: "FLOOR keeps the two passes of a repeated hour apart, whereas DuckDB moves the first to the second",
		macro: "floor_within_day(unit, t) AS t - (t::TIMESTAMP - date_trunc(unit, t::TIMESTAMP))"},
	{rule: "a timestamp as text has a T, and its fraction has groups of three digits",
		macro: `iso_text(t) AS regexp_replace(strftime(t, '%Y-%m-%dT%H:%M:%S.%f'), '\.000000$|000$', '')`},
	{rule: "text is not ordered against a literal that looks like a number or a date", refusal: "is ordered letter by letter"},
}
