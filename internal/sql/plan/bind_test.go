package plan

import (
	"strings"
	"testing"
)

func checkMistakes(t *testing.T, mistakes map[string]string) {
	t.Helper()
	for script, want := range mistakes {
		if _, err := bindScript(script); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.200s gives %.200v, want %q", script, err, want)
		}
	}
}

func TestLimits(t *testing.T) {
	repeat := strings.Repeat
	nested := func(before, inside, after string, n int) string {
		return "SELECT " + repeat(before, n) + inside + repeat(after, n) + " FROM t"
	}
	checkMistakes(t, map[string]string{
		repeat("SELECT 1;", 120_000):                                                             "longer than 1 MiB",
		"SELECT '" + repeat("a", 300_000) + "'":                                                  "longer than 256 KiB",
		"SELECT 1 IN (" + repeat("1,", 20_000) + "1)":                                            "more than 20000 expressions",
		nested("(", "1", ")", 5000):                                                              "levels deep",
		nested("NOT ", "b", "", 5000):                                                            "levels deep",
		nested("- ", "n", "", 5000):                                                              "levels deep",
		nested("", "n", "+1", 5000):                                                              "levels deep",
		nested("", "a", "[1]", 5000):                                                             "levels deep",
		nested("POSITION(", "s", " IN s)", 5000):                                                 "levels deep",
		"SELECT CAST(1 AS " + repeat("ARRAY<", 5000):                                             "levels deep",
		nested("CASE ", "n", " WHEN 1 THEN 1 WHEN 2 THEN 2 END", 40):                             "too complex",
		nested("(", "b", " BETWEEN FALSE AND TRUE)", 40):                                         "too complex",
		"SELECT 1e999999999":                                                                     "more than 1000 digits",
		"SELECT 1e400":                                                                           "does not fit a DOUBLE",
		"SELECT CAST('1e999' AS DECIMAL) * 10":                                                   "more than 1000 digits",
		"SELECT CAST(1 AS DECIMAL(1001))":                                                        "invalid DECIMAL",
		"SELECT NOW() + INTERVAL '1e30' DAY":                                                     "at most 100 years",
		"SELECT TO_TIMESTAMP_LTZ(1800000000000, 0)":                                              "3 for milliseconds",
		nested("REPLACE(", "'a'", ", 'a', 'aaaaaaaaaa')", 12):                                    "more than 8 MiB of text",
		"SELECT REGEXP(s, '" + repeat("a", 1001) + "') FROM t":                                   "patterns are too large",
		"SELECT REGEXP(s, '" + repeat("a{1000}", 11) + "') FROM t":                               "patterns are too large",
		"SELECT REGEXP('" + repeat("a", 200_000) + "', '.{1000}[bc]')":                           "too many steps for the text",
		"SELECT 1 FROM HOP(TABLE t, DESCRIPTOR(ts), INTERVAL '1' MILLISECOND, INTERVAL '1' DAY)": "86400000 windows",
		"SELECT 1 FROM TUMBLE(TABLE t, DESCRIPTOR(ts), INTERVAL '0' SECOND)":                     "must be positive",
		"SELECT " + repeat("*,", 300) + "* FROM t":                                               "more than 2000 columns",
		"SELECT 1 FROM t" + repeat(" JOIN u ON TRUE", 8):                                         "at most 8 tables",
	})
}

func TestMistakesHaveRemedies(t *testing.T) {
	checkMistakes(t, map[string]string{
		"SELECT n FROM t WHERE n = '7'":                  "remove the quotes",
		"SELECT n FROM t WHERE s = NULL":                 "write IS NULL",
		"SELECT n FROM t WHERE s > '100'":                "compare CAST(s AS DECIMAL) with 100",
		"SELECT n FROM t WHERE ts > 'yesterday'":         "no clear date",
		"SELECT n FROM t WHERE ts > NOW() - 7":           "needs a unit",
		"SELECT n FROM t WHERE COUNT(*) > 1":             "use HAVING",
		"SELECT s, COUNT(*) FROM t":                      "add it to GROUP BY",
		"SELECT a[0] FROM t":                             "arrays count from 1",
		"SELECT LEN(s) FROM t":                           "CHAR_LENGTH(text)",
		"SELECT n FROM t JOIN u ON t.s = u.s":            "write t.n or u.n",
		"SELECT 1 FROM t JOIN u ON t.n < u.n":            "needs an equality",
		"SELECT 1 FROM t JOIN u AS OF t.ts ON t.s = u.s": "PRIMARY KEY (s)",
	})
}

func TestSessionBoundsAreUnknownBeforeTheGrouping(t *testing.T) {
	const want = "known only after GROUP BY"
	query := func(rest string) string {
		return "SELECT COUNT(*) FROM SESSION(TABLE t, DESCRIPTOR(ts), INTERVAL '1' HOUR) " + rest + " GROUP BY window_start, window_end"
	}
	checkMistakes(t, map[string]string{
		query("WHERE window_end > ts"):         want,
		query("JOIN u ON u.ts = window_start"): want,
		query("JOIN u ON u.s = t.s AND u.ts BETWEEN window_start AND window_start + INTERVAL '1' DAY"): want,
	})
}
